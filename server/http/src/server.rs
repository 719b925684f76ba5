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
use hyper::header::CONTENT_TYPE;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::{TokioIo, TokioTimer};
use quipu_transport::security::{Acceptor, Socket};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{JoinSet, LocalSet, yield_now};
use tokio::time::{sleep, timeout};

/// The pause after a failed accept. As a rule, the process is out of file descriptors then.
const PAUSE: Duration = Duration::from_millis(100);

/// A server that does not answer yet.
pub struct WebServer {
    /// What it serves, for the log.
    pub name: &'static str,
    /// Its sockets, which must not block.
    pub listeners: Vec<std::net::TcpListener>,
    /// Its TLS.
    pub tls: Option<Arc<dyn Acceptor>>,
    /// Its bounds.
    pub limits: Limits,
}

/// The bounds on the connections of a server.
#[derive(Clone, Copy)]
pub struct Limits {
    /// The most open connections. One more closes the oldest, so idle ones lock nobody out.
    pub connections: usize,
    /// Whether a connection takes more than one request.
    pub keep_alive: bool,
    /// The longest life of a connection.
    pub life: Duration,
    /// The longest wait for a TLS handshake, and for the head of the next request.
    pub head_timeout: Duration,
    /// The size limit of the head of a request.
    pub head_bytes: usize,
}

impl Limits {
    /// Returns the bounds for clients that keep their connections, as browsers do.
    pub const fn with_keep_alive(connections: usize) -> Limits {
        Limits {
            connections,
            keep_alive: true,
            life: Duration::MAX,
            head_timeout: Duration::from_secs(30),
            head_bytes: 64 << 10,
        }
    }
}

/// What answers requests. Each connection has a clone.
pub trait Service: Clone + 'static {
    /// The body of a response.
    type Body: Body<Error: Into<Box<dyn Error + Send + Sync>>> + 'static;

    /// Answers a request. The future is dropped if the connection ends.
    fn respond(self, request: Request<Incoming>) -> impl Future<Output = Response<Self::Body>>;
}

/// Returns a response whose body has this media type.
pub fn response<B>(status: StatusCode, media_type: &'static str, body: B) -> Response<B> {
    let response = Response::builder().status(status).header(CONTENT_TYPE, media_type);

    response.body(body).expect("the header is valid")
}

impl WebServer {
    /// Serves on a thread of its own, until the process ends. That thread calls `begin`.
    pub fn start<S: Service>(
        mut self,
        thread: thread::Builder,
        begin: impl FnOnce() -> S + Send + 'static,
    ) -> io::Result<thread::JoinHandle<()>> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let listeners = {
            let _entered = runtime.enter();
            self.register()?
        };

        thread.spawn(move || {
            LocalSet::new().block_on(&runtime, async { self.accept(&listeners, begin()).await });
        })
    }

    /// Serves in the caller's `LocalSet`. Dropping the future closes all connections.
    pub async fn serve(mut self, service: impl Service) -> io::Result<()> {
        let listeners = self.register()?;

        self.accept(&listeners, service).await;
        Ok(())
    }

    /// Moves the listeners to the current runtime.
    fn register(&mut self) -> io::Result<Vec<TcpListener>> {
        self.listeners.drain(..).map(TcpListener::from_std).collect()
    }

    async fn accept(&self, listeners: &[TcpListener], service: impl Service) {
        let WebServer { name, limits, ref tls, .. } = *self;
        let mut tasks = JoinSet::new();
        let mut open = VecDeque::new();

        loop {
            match select_all(listeners.iter().map(|it| Box::pin(it.accept()))).await.0 {
                Ok((stream, _)) => {
                    let served = connection(name, limits, stream, tls.clone(), service.clone());
                    open.push_back(tasks.spawn_local(timeout(limits.life, served)));
                }
                Err(_) => sleep(PAUSE).await,
            }

            while tasks.try_join_next().is_some() {}
            open.retain(|task| !task.is_finished());

            let surplus = open.len().saturating_sub(limits.connections);
            open.drain(..surplus).for_each(|oldest| oldest.abort());
            yield_now().await;
        }
    }
}

async fn connection(
    name: &str,
    limits: Limits,
    stream: TcpStream,
    tls: Option<Arc<dyn Acceptor>>,
    service: impl Service,
) {
    // Without it, responses are only slower.
    let _ = stream.set_nodelay(true);

    let mut socket: Box<dyn Socket> = Box::new(stream);
    if let Some(tls) = tls {
        match timeout(limits.head_timeout, tls.accept(socket)).await {
            Ok(Ok((secured, _))) => socket = secured,
            Ok(Err(why)) => {
                return tracing::debug!(error = %why, "refused a connection to the {name}: {why}");
            }
            Err(_) => return,
        }
    }

    let service = service_fn(|request| service.clone().respond(request).map(Ok::<_, Infallible>));
    let mut server = http1::Builder::new();
    server.timer(TokioTimer::new()).header_read_timeout(limits.head_timeout);
    server.max_buf_size(limits.head_bytes);

    // A client such as `nc` closes its half after its only request, and still reads the response.
    server.keep_alive(limits.keep_alive).half_close(!limits.keep_alive);

    // A client that is slow or sends no HTTP only loses its connection.
    let _ = server.serve_connection(TokioIo::new(socket), service).await;
}
