//! The HTTP interface for faults: on loopback, and only for callers that have its token.

use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener};
use std::rc::Rc;
use std::time::Duration;

use hyper::body::Incoming;
use hyper::header::AUTHORIZATION;
use hyper::{Method, Request, Response, StatusCode};
use quipu_cli::entropy::entropy;
use quipu_http::body;
use quipu_http::server::{Limits, Service, WebServer, response};
use ring::digest::{SHA256, digest};
use serde_json::{Value, json};
use tokio::task::spawn_local;

use super::error::FaultError;
use super::fault::Fault;
use super::injector::Injector;

const REQUEST_BYTES: usize = 16 << 10;
/// How long the head of a request, and then its body, may take.
const READ_TIMEOUT: Duration = Duration::from_secs(5);
const LIMITS: Limits = Limits {
    connections: 64,
    keep_alive: false,
    life: Duration::MAX,
    head_timeout: READ_TIMEOUT,
    head_bytes: REQUEST_BYTES,
};
const ADDRESS: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 0);

type Refusal = (StatusCode, String);

/// The open port.
pub(in crate::dev) struct Interface {
    listener: TcpListener,
    pub(in crate::dev) url: String,
    pub(in crate::dev) token: String,
}

impl Interface {
    pub(in crate::dev) fn bind() -> Result<Interface, FaultError> {
        let failed = |cause| FaultError::Listen { address: ADDRESS, cause };
        let listener = quipu_net::listen(ADDRESS).map_err(failed)?;

        let url = format!("http://{}", listener.local_addr().map_err(failed)?);
        let random = entropy().map_err(|why| FaultError::NotNow(why.to_string()))?;
        Ok(Interface { listener, url, token: format!("{:032x}", u128::from_le_bytes(random)) })
    }

    /// Answers until it is dropped.
    pub(in crate::dev) async fn serve(self, injector: Rc<Injector>) -> Result<(), FaultError> {
        let routes = Routes { injector, authorization: format!("Bearer {}", self.token) };
        let server = WebServer {
            name: "interface for faults",
            listeners: vec![self.listener],
            tls: None,
            limits: LIMITS,
        };

        server.serve(routes).await.map_err(|cause| FaultError::Listen { address: ADDRESS, cause })
    }
}

#[derive(Clone)]
struct Routes {
    injector: Rc<Injector>,
    authorization: String,
}

impl Service for Routes {
    type Body = String;

    async fn respond(self, request: Request<Incoming>) -> Response<String> {
        let (status, body) = match self.route(request).await {
            Ok(body) => (StatusCode::OK, body),
            Err((status, why)) => (status, json!({"error": why})),
        };

        response(status, "application/json", format!("{body}\n"))
    }
}

impl Routes {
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
        let Ok(body) = body::read(body, REQUEST_BYTES, READ_TIMEOUT).await else {
            return Err(invalid(format!("send at most {REQUEST_BYTES} bytes, within 5 s")));
        };

        let fault: Fault = serde_json::from_slice(&body).map_err(|why| {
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
