//! One request, on a connection of its own.

use std::io;

use base64ct::{Base64, Encoding};
use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper::client::conn::http1::handshake;
use hyper::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, HOST};
use hyper::{Method, Request};
use hyper_util::rt::TokioIo;
use quipu_transport::security::Socket;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::net::TcpStream;
use tokio::task::spawn_blocking;

use crate::error::RegistryError;
use crate::options::SchemaRegistry;

const MEDIA_TYPE: &str = "application/vnd.schemaregistry.v1+json";
/// The most characters of a registry's message.
const MESSAGE_CHARS: usize = 4_000;

/// Sends a POST if there is a body, and otherwise a GET. The response may have `limit_bytes`.
pub(crate) async fn send<T: DeserializeOwned>(
    registry: &SchemaRegistry,
    path: &str,
    body: Option<&Value>,
    limit_bytes: usize,
) -> Result<T, RegistryError> {
    let request = request(registry, path, body)?;
    let socket = TokioIo::new(connect(registry).await?);
    let (mut sender, connection) = handshake(socket).await.map_err(unreadable)?;

    // The connection ends when its sender is dropped.
    let exchange = async move {
        let (head, body) = sender.send_request(request).await.map_err(unreadable)?.into_parts();
        let body = Limited::new(body, limit_bytes).collect().await.map_err(unreadable)?;
        Ok::<_, RegistryError>((head.status, body.to_bytes()))
    };
    let (status, body) = tokio::join!(exchange, connection).0?;

    if status.is_success() {
        return serde_json::from_slice(&body).map_err(unreadable);
    }
    let error: Value = serde_json::from_slice(&body).unwrap_or_default();
    Err(RegistryError::Refused {
        status,
        code: error["error_code"].as_u64().and_then(|code| code.try_into().ok()),
        message: error["message"]
            .as_str()
            .unwrap_or_default()
            .chars()
            .take(MESSAGE_CHARS)
            .collect(),
    })
}

fn request(
    registry: &SchemaRegistry,
    path: &str,
    body: Option<&Value>,
) -> Result<Request<Full<Bytes>>, RegistryError> {
    let mut request = Request::get(format!("{}/{path}", registry.url.path))
        .header(HOST, registry.url.authority())
        .header(ACCEPT, format!("{MEDIA_TYPE}, application/json"));

    if let Some(token) = &registry.token {
        request = request.header(AUTHORIZATION, format!("Bearer {token}"));
    } else if let Some(login) = &registry.login {
        let encoded = Base64::encode_string(login.as_bytes());
        request = request.header(AUTHORIZATION, format!("Basic {encoded}"));
    }

    if body.is_some() {
        request = request.method(Method::POST).header(CONTENT_TYPE, MEDIA_TYPE);
    }
    request.body(body.map(Value::to_string).unwrap_or_default().into()).map_err(unreadable)
}

async fn connect(registry: &SchemaRegistry) -> Result<Box<dyn Socket>, RegistryError> {
    let host = registry.url.host.trim_matches(['[', ']']);
    let name = host.to_owned();
    let port = registry.url.port;
    let lookup = spawn_blocking(move || quipu_transport::names::addresses_of(&name, port));
    let addresses = lookup.await.map_err(io::Error::other)??;

    let socket = Box::new(TcpStream::connect(&*addresses).await?);
    match &registry.tls {
        Some(tls) => Ok(tls.connect(host, socket).await?),
        None => Ok(socket),
    }
}

fn unreadable(cause: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> RegistryError {
    RegistryError::Response(cause.into())
}
