//! Serves the paths of the HTTP endpoint, one request for each connection.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::{Method, Request, Response, StatusCode};
use quipu_http::server::{Limits, Service, response};
use serde_json::json;
use tokio::sync::{mpsc, oneshot};

use super::health::Health;
use super::sampler::Scrape;

/// The longest life of a connection.
const LIFE: Duration = Duration::from_secs(15);
pub(super) const LIMITS: Limits = Limits {
    connections: 32,
    keep_alive: false,
    life: LIFE,
    head_timeout: LIFE,
    head_bytes: 16 << 10,
};
const TEXT: &str = "text/plain; version=0.0.4; charset=utf-8";

/// The sources of the answers.
#[derive(Clone)]
pub(super) struct Routes {
    pub(super) health: Arc<Health>,
    pub(super) scrapes: mpsc::Sender<Scrape>,
}

impl Service for Routes {
    type Body = Full<Bytes>;

    async fn respond(self, request: Request<Incoming>) -> Response<Full<Bytes>> {
        let refusal = |status, why: &'static str| response(status, TEXT, why.into());

        match request.uri().path() {
            _ if ![Method::GET, Method::HEAD].contains(request.method()) => {
                refusal(StatusCode::METHOD_NOT_ALLOWED, "use GET\n")
            }
            "/health/live" => verdict(&self.health.why_not_live(), &[]),
            "/health/ready" => {
                verdict(&self.health.why_not_ready(), &self.health.certificate_status.warnings())
            }
            "/metrics" => match self.metrics().await {
                Some(page) => response(StatusCode::OK, TEXT, page.into()),
                None => refusal(
                    StatusCode::SERVICE_UNAVAILABLE,
                    "no metrics now: /health/ready says why\n",
                ),
            },
            _ => refusal(
                StatusCode::NOT_FOUND,
                "the paths are /metrics, /health/live and /health/ready\n",
            ),
        }
    }
}

impl Routes {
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
    response(status, "application/json", format!("{body}\n").into())
}
