//! The HTTP interface for faults: on loopback, and only for callers that have its token.

use std::convert::Infallible;
use std::net::{Ipv4Addr, SocketAddr};
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use hyper::header::{AUTHORIZATION, CONTENT_TYPE};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::{TokioIo, TokioTimer};
use quipu_cli::entropy::entropy;
use ring::digest::{SHA256, digest};
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::task::{JoinSet, spawn_local};
use tokio::time::{sleep, timeout};

use super::error::FaultError;
use super::fault::Fault;
use super::injector::Injector;

/// The most open connections. Further ones wait to be accepted.
const CONNECTIONS: usize = 64;
const REQUEST_BYTES: usize = 16 << 10;
/// How long the head of a request, and then its body, may take.
const READ_TIMEOUT: Duration = Duration::from_secs(5);
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

type Refusal = (StatusCode, String);

/// The open port.
pub(in crate::dev) struct Interface {
    listener: TcpListener,
    pub(in crate::dev) url: String,
    pub(in crate::dev) token: String,
}

impl Interface {
    pub(in crate::dev) async fn bind() -> Result<Interface, FaultError> {
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        let failed = |cause| FaultError::Listen { address, cause };
        let listener = TcpListener::bind(address).await.map_err(failed)?;

        let url = format!("http://{}", listener.local_addr().map_err(failed)?);
        let random = entropy().map_err(|why| FaultError::NotNow(why.to_string()))?;
        Ok(Interface { listener, url, token: format!("{:032x}", u128::from_le_bytes(random)) })
    }

    /// Answers until it is dropped.
    pub(in crate::dev) async fn serve(&self, injector: Rc<Injector>) {
        let routes = Rc::new(Routes { injector, authorization: format!("Bearer {}", self.token) });
        let mut connections = JoinSet::new();

        loop {
            while connections.try_join_next().is_some() {}
            if connections.len() >= CONNECTIONS {
                connections.join_next().await;
            }

            let Ok((stream, _)) = self.listener.accept().await else {
                sleep(ACCEPT_PAUSE).await;
                continue;
            };

            let routes = routes.clone();
            connections.spawn_local(async move {
                let mut server = http1::Builder::new();
                server.timer(TokioTimer::new()).header_read_timeout(READ_TIMEOUT);
                server.keep_alive(false).half_close(true).max_buf_size(REQUEST_BYTES);

                let service = service_fn(|request| routes.answer(request));
                let _ = server.serve_connection(TokioIo::new(stream), service).await;
            });
        }
    }
}

struct Routes {
    injector: Rc<Injector>,
    authorization: String,
}

impl Routes {
    async fn answer(
        &self,
        request: Request<Incoming>,
    ) -> Result<Response<Full<Bytes>>, Infallible> {
        let (status, body) = match self.route(request).await {
            Ok(body) => (StatusCode::OK, body),
            Err((status, why)) => (status, json!({"error": why})),
        };

        let response = Response::builder().status(status).header(CONTENT_TYPE, "application/json");
        Ok(response.body(Full::new(format!("{body}\n").into())).expect("the header is valid"))
    }

    async fn route(&self, request: Request<Incoming>) -> Result<Value, Refusal> {
        // The time that a comparison of hashes takes says nothing about the token.
        let given = request.headers().get(AUTHORIZATION).map_or(&[][..], |value| value.as_bytes());
        if digest(&SHA256, given).as_ref()
            != digest(&SHA256, self.authorization.as_bytes()).as_ref()
        {
            let why = "the token is wrong; send `Authorization: Bearer TOKEN` with the one that `quipu dev` has printed";
            return Err((StatusCode::UNAUTHORIZED, why.into()));
        }

        match (request.method(), request.uri().path()) {
            (&Method::POST, "/faults") => self.cause(request.into_body()).await,
            (&Method::GET, "/faults") => Ok(self.report()),
            _ => Err((StatusCode::NOT_FOUND, "use POST /faults or GET /faults".into())),
        }
    }

    async fn cause(&self, body: Incoming) -> Result<Value, Refusal> {
        let invalid = |why: String| (StatusCode::BAD_REQUEST, why);
        let Ok(Ok(body)) = timeout(READ_TIMEOUT, Limited::new(body, REQUEST_BYTES).collect()).await
        else {
            return Err(invalid(format!("send at most {REQUEST_BYTES} bytes, within 5 s")));
        };

        let fault: Fault = serde_json::from_slice(&body.to_bytes()).map_err(|why| {
            let why = why.to_string().replace("unknown variant", "unknown fault");
            invalid(format!(r#"{why}; a fault looks like {{"fault": "kill", "broker": 1}}"#))
        })?;

        // A caller that hangs up must not leave half a fault.
        let injector = self.injector.clone();
        match spawn_local(async move { injector.cause(fault).await }).await {
            Ok(Ok(done)) => Ok(json!({"done": done})),
            Ok(Err(FaultError::Invalid(why))) => Err(invalid(why)),
            Ok(Err(why)) => Err((StatusCode::CONFLICT, why.to_string())),
            Err(why) => Err((StatusCode::INTERNAL_SERVER_ERROR, why.to_string())),
        }
    }

    fn report(&self) -> Value {
        let Injector { journal, traffic, .. } = &*self.injector;
        let history = journal.faults();
        let waiting = traffic.rules.waiting();
        let never_struck = traffic.never_struck();

        let section = |title: &str, lines: &[String]| match lines {
            [] => format!("{title}: none\n"),
            _ => format!("{title}:\n  {}\n", lines.join("\n  ")),
        };
        let text = section("The last lines of the brokers' log", &journal.lines())
            + &section("Faults", &history)
            + &section("Faults that wait for requests", &waiting)
            + &section("Faults that have never struck", &never_struck);
        json!({"history": history, "waiting": waiting, "never_struck": never_struck, "report": text})
    }
}
