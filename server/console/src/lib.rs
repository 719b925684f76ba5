//! A web console for a cluster of Quipu or of any other Kafka.
//!
//! It is an ordinary Kafka client, with the login of the person who uses it: it has no way into a
//! broker that other clients lack. It never connects to an address from a request, runs no script
//! of a user, and changes nothing on a GET.
//!
//! ```text
//! browser ─► http ─► routes ─► pages, actions ─► cluster ─► quipu-admin ─► brokers
//!                                  │  └─► records, formats ─► schema registry
//!                                  └─► view ─► templates
//! ```
//!
//! Everything runs on one thread, so the state needs no locks.

mod actions;
mod cluster;
mod error;
mod formats;
mod http;
pub mod options;
mod pages;
pub mod processes;
mod records;
mod routes;
mod sessions;
mod view;
mod visit;

use std::io;
use std::net::TcpListener;
use std::thread::JoinHandle;

use tokio::task::LocalSet;

use crate::options::ConsoleOptions;
use crate::routes::Console;

/// The stack of the console's thread. Protobuf's parser and decoder are recursive.
const STACK_BYTES: usize = 64 << 20;

/// Serves the console on a thread of its own, until the process ends. The listeners must not block.
pub fn start(listeners: Vec<TcpListener>, options: ConsoleOptions) -> io::Result<JoinHandle<()>> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let port = listeners.first().ok_or(io::ErrorKind::NotConnected)?.local_addr()?.port();
    let listeners: Vec<tokio::net::TcpListener> = {
        let _entered = runtime.enter();
        listeners.into_iter().map(tokio::net::TcpListener::from_std).collect::<Result<_, _>>()?
    };

    let serve = move || {
        LocalSet::new().block_on(&runtime, async {
            let tls = options.tls.clone();
            http::connections::serve(listeners, tls, Console::new(options, port)).await;
        });
    };
    std::thread::Builder::new().name("quipu-console".into()).stack_size(STACK_BYTES).spawn(serve)
}
