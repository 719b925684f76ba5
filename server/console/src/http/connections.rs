//! Accepts connections and serves their requests, with bounds on their number and their waits.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures::future::select_all;
use hyper::StatusCode;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use quipu_transport::security::{Acceptor, Socket};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{JoinHandle, spawn_local};
use tokio::time::{sleep, timeout};

use crate::http::responses;
use crate::routes::Console;

/// The most open connections. One more closes the oldest, so idle ones lock nobody out.
const CONNECTIONS: usize = 128;
/// The longest wait for a TLS handshake, and for the head of the next request.
const HEAD_TIMEOUT: Duration = Duration::from_secs(30);
/// The size limit of the head of a request.
const HEAD_BYTES: usize = 64 << 10;
/// The pause after a failed accept. As a rule, the process is out of file descriptors then.
const PAUSE: Duration = Duration::from_millis(100);

/// Serves the console until the process ends.
pub(crate) async fn serve(
    listeners: Vec<TcpListener>,
    tls: Option<Arc<dyn Acceptor>>,
    console: Rc<Console>,
) {
    let mut open: VecDeque<JoinHandle<()>> = VecDeque::new();
    loop {
        let (accepted, ..) = select_all(listeners.iter().map(|it| Box::pin(it.accept()))).await;
        match accepted {
            Ok((stream, _)) => {
                open.push_back(spawn_local(connection(stream, tls.clone(), console.clone())));
            }
            Err(_) => sleep(PAUSE).await,
        }

        open.retain(|task| !task.is_finished());
        open.drain(..open.len().saturating_sub(CONNECTIONS)).for_each(|oldest| oldest.abort());
        tokio::task::yield_now().await;
    }
}

async fn connection(stream: TcpStream, tls: Option<Arc<dyn Acceptor>>, console: Rc<Console>) {
    // Without it, responses are only slower.
    let _ = stream.set_nodelay(true);

    let mut socket: Box<dyn Socket> = Box::new(stream);
    if let Some(tls) = tls {
        match timeout(HEAD_TIMEOUT, tls.accept(socket)).await {
            Ok(Ok((secured, _))) => socket = secured,
            Ok(Err(why)) => {
                return tracing::debug!(error = %why, "refused a connection to the console: {why}");
            }
            Err(_) => return,
        }
    }

    // A request has a task of its own, so that a change is not left half done when the browser
    // goes away.
    let service = service_fn(|request| {
        let answer = spawn_local(console.clone().answer(request));
        async move {
            let failed = |_| {
                let text = "The console has failed on this request. Its log says why.";
                responses::text(StatusCode::INTERNAL_SERVER_ERROR, text)
            };
            Ok::<_, Infallible>(answer.await.unwrap_or_else(failed))
        }
    });

    let mut server = http1::Builder::new();
    server.timer(TokioTimer::new()).header_read_timeout(HEAD_TIMEOUT).max_buf_size(HEAD_BYTES);

    // A client that is slow or sends no HTTP only loses its connection.
    let _ = server.serve_connection(TokioIo::new(socket), service).await;
}
