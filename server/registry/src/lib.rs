//! The shell of the schema registry: HTTP in front of `quipu-registry`, and a Kafka client behind it.
//!
//! Everything runs on one thread, so the state needs no locks.

mod driver;
mod exchange;
mod logins;
mod media_types;
mod options;

use std::io;
use std::net::TcpListener;
use std::rc::Rc;
use std::thread::Builder;

use quipu_http::server::{Limits, WebServer};

use crate::driver::Driver;
use crate::exchange::RegistryService;
use crate::logins::Users;
pub use crate::options::{ClusterLogins, RegistryOptions};

/// The most open connections.
const CONNECTIONS: usize = 512;

/// Serves the registry on a thread of its own, until the process ends. The listeners must not block.
pub fn start(listeners: Vec<TcpListener>, mut options: RegistryOptions) -> io::Result<()> {
    let server = WebServer {
        name: "registry",
        listeners,
        tls: options.tls.take(),
        limits: Limits::with_keep_alive(CONNECTIONS),
    };
    let thread =
        Builder::new().name("quipu-registry".into()).stack_size(quipu_schemas::STACK_BYTES);

    let begin = move || {
        let users = options.logins.take().map(|it| Users::new(it, options.bootstrap.clone()));
        RegistryService { users: users.map(Rc::new), driver: Driver::start(options) }
    };
    server.start(thread, begin).map(drop)
}
