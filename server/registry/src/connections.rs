//! Accepts connections, with bounds on their number and on the wait for a request.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::rc::Rc;
use std::time::Duration;

use futures::future::select_all;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{JoinHandle, spawn_local, yield_now};
use tokio::time::sleep;

use crate::driver::Driver;
use crate::exchange;

/// The most open connections. One more closes the oldest, so idle ones lock nobody out.
const CONNECTIONS: usize = 256;
/// The longest wait for the head of the next request, and its size limit.
const HEAD_TIMEOUT: Duration = Duration::from_secs(30);
const HEAD_BYTES: usize = 64 << 10;
/// The pause after a failed accept. As a rule, the process is out of file descriptors then.
const PAUSE: Duration = Duration::from_millis(100);

/// Serves the registry until the process ends.
pub(crate) async fn serve(listeners: Vec<TcpListener>, driver: Rc<Driver>) {
    let mut open: VecDeque<JoinHandle<()>> = VecDeque::new();

    loop {
        match select_all(listeners.iter().map(|it| Box::pin(it.accept()))).await.0 {
            Ok((stream, _)) => open.push_back(spawn_local(connection(stream, Rc::clone(&driver)))),
            Err(_) => sleep(PAUSE).await,
        }

        open.retain(|task| !task.is_finished());
        open.drain(..open.len().saturating_sub(CONNECTIONS)).for_each(|oldest| oldest.abort());
        yield_now().await;
    }
}

async fn connection(stream: TcpStream, driver: Rc<Driver>) {
    // Without it, responses are only slower.
    let _ = stream.set_nodelay(true);

    let driver = &driver;
    let service = service_fn(|request| async move {
        Ok::<_, Infallible>(exchange::respond(driver, request).await)
    });

    let mut server = http1::Builder::new();
    server.timer(TokioTimer::new()).header_read_timeout(HEAD_TIMEOUT).max_buf_size(HEAD_BYTES);

    // A client that is slow or sends no HTTP only loses its connection.
    let _ = server.serve_connection(TokioIo::new(stream), service).await;
}
