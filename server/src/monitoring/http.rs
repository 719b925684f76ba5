//! Serves the paths of the HTTP endpoint, one request for each connection.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::header::CONTENT_TYPE;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use quipu_transport::security::{Acceptor, Socket};
use serde_json::json;
use tokio::net::TcpListener;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use super::health::Health;
use super::sampler::Scrape;

/// The most open connections. One more closes the oldest, so idle ones cannot lock out a health
/// check.
pub(super) const CONNECTIONS: usize = 32;
/// The longest life of a connection.
const LIFE: Duration = Duration::from_secs(15);
/// The size of the largest request.
const REQUEST_BYTES: usize = 16 << 10;
/// The pause after a failed accept. As a rule, the process is out of file descriptors then.
const PAUSE: Duration = Duration::from_millis(100);
const TEXT: &str = "text/plain; version=0.0.4; charset=utf-8";

/// The sources of the answers.
#[derive(Clone)]
pub(super) struct Routes {
    pub(super) health: Arc<Health>,
    pub(super) scrapes: mpsc::Sender<Scrape>,
}

/// Accepts connections until the process ends.
pub(super) async fn serve(
    listener: std::net::TcpListener,
    tls: Option<Arc<dyn Acceptor>>,
    routes: Routes,
) {
    let listener = match TcpListener::from_std(listener) {
        Ok(listener) => listener,
        Err(e) => return tracing::error!(error = %e, "cannot serve HTTP: {e}"),
    };
    let mut open: VecDeque<JoinHandle<()>> = VecDeque::new();

    loop {
        match listener.accept().await {
            Ok((stream, _)) => {
                let served = routes.clone().connection(Box::new(stream), tls.clone());

                // A client that is slow or sends no HTTP only loses its connection.
                open.push_back(tokio::spawn(async { _ = timeout(LIFE, served).await }));
            }
            Err(_) => sleep(PAUSE).await,
        }

        open.retain(|task| !task.is_finished());
        open.drain(..open.len().saturating_sub(CONNECTIONS)).for_each(|oldest| oldest.abort());
        tokio::task::yield_now().await;
    }
}

impl Routes {
    async fn connection(self, mut socket: Box<dyn Socket>, tls: Option<Arc<dyn Acceptor>>) {
        if let Some(tls) = tls {
            match tls.accept(socket).await {
                Ok((secured, _)) => socket = secured,
                Err(why) => {
                    return tracing::debug!(
                        error = %why,
                        "refused a connection to the HTTP endpoint: {why}"
                    );
                }
            }
        }

        let service = service_fn(|request| self.answer(request));
        let mut server = http1::Builder::new();
        server.keep_alive(false).half_close(true).max_buf_size(REQUEST_BYTES);
        let _ = server.serve_connection(TokioIo::new(socket), service).await;
    }

    async fn answer(
        &self,
        request: Request<Incoming>,
    ) -> Result<Response<Full<Bytes>>, Infallible> {
        Ok(match request.uri().path() {
            _ if ![Method::GET, Method::HEAD].contains(request.method()) => {
                response(StatusCode::METHOD_NOT_ALLOWED, TEXT, "use GET\n")
            }
            "/health/live" => verdict(&self.health.why_not_live(), &[]),
            "/health/ready" => {
                verdict(&self.health.why_not_ready(), &self.health.certificate_status.warnings())
            }
            "/metrics" => match self.metrics().await {
                Some(page) => response(StatusCode::OK, TEXT, page),
                None => response(
                    StatusCode::SERVICE_UNAVAILABLE,
                    TEXT,
                    "no metrics now: /health/ready says why\n",
                ),
            },
            _ => response(
                StatusCode::NOT_FOUND,
                TEXT,
                "the paths are /metrics, /health/live and /health/ready\n",
            ),
        })
    }

    async fn metrics(&self) -> Option<Bytes> {
        self.health.phase()?;
        let (answer, answered) = oneshot::channel();
        self.scrapes.try_send(answer).ok()?;
        answered.await.ok()
    }
}

/// Returns the answer of a health check. Warnings do not fail it.
fn verdict(reasons: &[String], warnings: &[String]) -> Response<Full<Bytes>> {
    let status = if reasons.is_empty() { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };

    let mut body = json!({"ok": reasons.is_empty(), "reasons": reasons});
    if !warnings.is_empty() {
        body["warnings"] = json!(warnings);
    }
    response(status, "application/json", format!("{body}\n"))
}

fn response(
    status: StatusCode,
    kind: &'static str,
    body: impl Into<Bytes>,
) -> Response<Full<Bytes>> {
    Response::builder()
        .status(status)
        .header(CONTENT_TYPE, kind)
        .body(Full::new(body.into()))
        .expect("the header is valid")
}
