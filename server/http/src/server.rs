//! Accepts connections and serves their requests, with bounds on their number and their waits.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::error::Error;
use std::io;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use futures::FutureExt;
use futures::future::select_all;
use hyper::body::{Body, Incoming};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::{TokioIo, TokioTimer};
use quipu_transport::security::{Acceptor, Socket};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{JoinHandle, LocalSet, spawn_local, yield_now};
use tokio::time::{sleep, timeout};

/// The longest wait for a TLS handshake, and for the head of the next request.
const HEAD_TIMEOUT: Duration = Duration::from_secs(30);
/// The size limit of the head of a request.
const HEAD_BYTES: usize = 64 << 10;
/// The pause after a failed accept. As a rule, the process is out of file descriptors then.
const PAUSE: Duration = Duration::from_millis(100);

/// A server that does not answer yet.
pub struct WebServer {
    /// What it serves, for the log and the name of its thread.
    pub name: &'static str,
    /// Its sockets, which must not block.
    pub listeners: Vec<std::net::TcpListener>,
    /// Its TLS.
    pub tls: Option<Arc<dyn Acceptor>>,
    /// The most open connections. One more closes the oldest, so idle ones lock nobody out.
    pub connections: usize,
    /// The stack of its thread.
    pub stack_bytes: usize,
}

/// What answers requests. Each connection has a clone.
pub trait Service: Clone + 'static {
    /// The body of a response.
    type Body: Body<Error: Into<Box<dyn Error + Send + Sync>>> + 'static;

    /// Answers a request. The future is dropped if the client goes away.
    fn respond(self, request: Request<Incoming>) -> impl Future<Output = Response<Self::Body>>;
}

impl WebServer {
    /// Serves on a thread of its own, until the process ends. That thread calls `begin`.
    pub fn start<S: Service>(
        self,
        begin: impl FnOnce() -> S + Send + 'static,
    ) -> io::Result<thread::JoinHandle<()>> {
        let WebServer { name, listeners, tls, connections, stack_bytes } = self;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let listeners: Vec<TcpListener> = {
            let _entered = runtime.enter();
            listeners.into_iter().map(TcpListener::from_std).collect::<Result<_, _>>()?
        };

        let run = move || {
            LocalSet::new().block_on(&runtime, async {
                let service = begin();
                let serve = |stream| connection(name, stream, tls.clone(), service.clone());

                accept(&listeners, connections, |stream| spawn_local(serve(stream))).await;
            });
        };
        thread::Builder::new().name(format!("quipu-{name}")).stack_size(stack_bytes).spawn(run)
    }
}

async fn accept(
    listeners: &[TcpListener],
    most: usize,
    serve: impl Fn(TcpStream) -> JoinHandle<()>,
) {
    let mut open: VecDeque<JoinHandle<()>> = VecDeque::new();

    loop {
        match select_all(listeners.iter().map(|it| Box::pin(it.accept()))).await.0 {
            Ok((stream, _)) => open.push_back(serve(stream)),
            Err(_) => sleep(PAUSE).await,
        }

        open.retain(|task| !task.is_finished());
        open.drain(..open.len().saturating_sub(most)).for_each(|oldest| oldest.abort());
        yield_now().await;
    }
}

async fn connection(
    name: &str,
    stream: TcpStream,
    tls: Option<Arc<dyn Acceptor>>,
    service: impl Service,
) {
    // Without it, responses are only slower.
    let _ = stream.set_nodelay(true);

    let mut socket: Box<dyn Socket> = Box::new(stream);
    if let Some(tls) = tls {
        match timeout(HEAD_TIMEOUT, tls.accept(socket)).await {
            Ok(Ok((secured, _))) => socket = secured,
            Ok(Err(why)) => {
                return tracing::debug!(error = %why, "refused a connection to the {name}: {why}");
            }
            Err(_) => return,
        }
    }

    let service = service_fn(|request| service.clone().respond(request).map(Ok::<_, Infallible>));
    let mut server = http1::Builder::new();
    server.timer(TokioTimer::new()).header_read_timeout(HEAD_TIMEOUT).max_buf_size(HEAD_BYTES);

    // A client that is slow or sends no HTTP only loses its connection.
    let _ = server.serve_connection(TokioIo::new(socket), service).await;
}
