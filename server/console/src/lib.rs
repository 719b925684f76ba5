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
use std::rc::Rc;
use std::thread::{Builder, JoinHandle};

use hyper::body::Incoming;
use hyper::{Request, StatusCode};
use quipu_http::server::{Limits, Service, WebServer};
use tokio::task::spawn_local;

use crate::http::responses::{self, Body, Response};
use crate::options::ConsoleOptions;
use crate::routes::Console;

/// The most open connections.
const CONNECTIONS: usize = 128;

#[derive(Clone)]
struct ConsoleService(Rc<Console>);

/// Serves the console on a thread of its own, until the process ends. The listeners must not block.
pub fn start(listeners: Vec<TcpListener>, options: ConsoleOptions) -> io::Result<JoinHandle<()>> {
    let port = listeners.first().ok_or(io::ErrorKind::NotConnected)?.local_addr()?.port();
    let server = WebServer {
        name: "console",
        listeners,
        tls: options.tls.clone(),
        limits: Limits::with_keep_alive(CONNECTIONS),
    };
    let thread = Builder::new().name("quipu-console".into()).stack_size(quipu_schemas::STACK_BYTES);

    server.start(thread, move || ConsoleService(Console::new(options, port)))
}

impl Service for ConsoleService {
    type Body = Body;

    /// A request has a task of its own, so that a change is not left half done when the browser
    /// goes away.
    async fn respond(self, request: Request<Incoming>) -> Response {
        spawn_local(self.0.answer(request)).await.unwrap_or_else(|_| {
            let text = "The console has failed on this request. Its log says why.";
            responses::text(StatusCode::INTERNAL_SERVER_ERROR, text)
        })
    }
}
