//! The shell of the schema registry: HTTP in front of `quipu-registry`, and a Kafka client behind it.
//!
//! Everything runs on one thread, so the state needs no locks.

mod connections;
mod driver;
mod exchange;
mod media_types;
mod options;

use std::io;
use std::net::TcpListener;

pub use quipu_registry::interface::{Level, RegistrySettings};
use tokio::task::LocalSet;

use crate::driver::Driver;
pub use crate::options::RegistryOptions;

/// Serves the registry on a thread of its own, until the process ends. The listeners must not block.
pub fn start(listeners: Vec<TcpListener>, options: RegistryOptions) -> io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let listeners: Vec<tokio::net::TcpListener> = {
        let _entered = runtime.enter();
        listeners.into_iter().map(tokio::net::TcpListener::from_std).collect::<Result<_, _>>()?
    };

    let serve = move || {
        LocalSet::new().block_on(&runtime, async {
            connections::serve(listeners, Driver::start(options)).await
        });
    };
    let thread = std::thread::Builder::new().name("quipu-registry".into());
    thread.stack_size(quipu_schemas::STACK_BYTES).spawn(serve).map(drop)
}
