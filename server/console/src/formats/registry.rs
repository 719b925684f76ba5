//! Requests schemas from the registry that was named at the start. It follows no redirect.

use std::io;
use std::time::Duration;

use base64ct::{Base64, Encoding};
use bytes::Bytes;
use http_body_util::{BodyExt, Empty, Limited};
use hyper::header::{ACCEPT, AUTHORIZATION, HOST};
use hyper::{Request, StatusCode};
use hyper_util::rt::TokioIo;
use quipu_transport::security::{HandshakeFailure, Socket};
use serde::Deserialize;
use tokio::net::TcpStream;
use tokio::task::{spawn_blocking, spawn_local};
use tokio::time::timeout;

use crate::options::SchemaRegistry;

/// The time limit for a schema with all that it refers to.
const TIMEOUT: Duration = Duration::from_secs(3);
/// The size limit of a response.
const RESPONSE_BYTES: usize = 1 << 20;
/// The most schemas that one may refer to, directly or not.
const REFERENCES: usize = 64;

/// A schema, as the registry has it.
#[derive(Deserialize)]
pub(super) struct Registered {
    pub(super) schema: String,
    /// `PROTOBUF`, `JSON` or `AVRO`, which is the default.
    #[serde(rename = "schemaType")]
    pub(super) kind: Option<String>,
    references: Option<Vec<Reference>>,
}

#[derive(Deserialize)]
struct Reference {
    name: String,
    subject: String,
    version: i32,
}

/// The reason why the registry has not sent a schema.
#[derive(Debug, thiserror::Error)]
pub(super) enum RegistryError {
    #[error("the schema registry does not have it")]
    NotFound,
    #[error("the schema registry answers {0}")]
    Status(StatusCode),
    #[error("the schema registry does not answer within {} s", TIMEOUT.as_secs())]
    TimedOut,
    #[error("the schema registry cannot be reached: {0}")]
    Io(#[from] io::Error),
    #[error("no TLS with the schema registry: {0}")]
    Tls(#[from] HandshakeFailure),
    #[error("the response of the schema registry cannot be read: {0}")]
    Response(Box<dyn std::error::Error + Send + Sync>),
    #[error("it refers to more than {REFERENCES} schemas")]
    TooManyReferences,
}

/// Returns the schema with this id, and the names and texts of all that it refers to.
pub(super) async fn schema(
    registry: &SchemaRegistry,
    id: u32,
) -> Result<(Registered, Vec<(String, String)>), RegistryError> {
    let all = async {
        let mut main = get(registry, &format!("schemas/ids/{id}")).await?;
        let mut pending = main.references.take().unwrap_or_default();
        let mut references: Vec<(String, String)> = Vec::new();

        while let Some(Reference { name, subject, version }) = pending.pop() {
            if references.iter().any(|(known, _)| *known == name) {
                continue;
            }
            if references.len() == REFERENCES {
                return Err(RegistryError::TooManyReferences);
            }

            let subject: String = form_urlencoded::byte_serialize(subject.as_bytes()).collect();
            let path = format!("subjects/{}/versions/{version}", subject.replace('+', "%20"));
            let found = get(registry, &path).await?;
            pending.extend(found.references.unwrap_or_default());
            references.push((name, found.schema));
        }

        Ok((main, references))
    };

    timeout(TIMEOUT, all).await.unwrap_or(Err(RegistryError::TimedOut))
}

async fn get(registry: &SchemaRegistry, path: &str) -> Result<Registered, RegistryError> {
    let mut request = Request::get(format!("{}/{path}", registry.url.path))
        .header(HOST, registry.url.authority())
        .header(ACCEPT, "application/vnd.schemaregistry.v1+json, application/json");
    if let Some(login) = &registry.login {
        let encoded = Base64::encode_string(login.as_bytes());
        request = request.header(AUTHORIZATION, format!("Basic {encoded}"));
    }
    let request = request.body(Empty::<Bytes>::new()).map_err(unreadable)?;

    let socket = TokioIo::new(connect(registry).await?);
    let (mut sender, connection) =
        hyper::client::conn::http1::handshake(socket).await.map_err(unreadable)?;
    spawn_local(timeout(TIMEOUT, connection));

    let response = sender.send_request(request).await.map_err(unreadable)?;
    match response.status() {
        StatusCode::OK => {}
        StatusCode::NOT_FOUND => return Err(RegistryError::NotFound),
        other => return Err(RegistryError::Status(other)),
    }

    let body = Limited::new(response.into_body(), RESPONSE_BYTES).collect().await;
    serde_json::from_slice(&body.map_err(unreadable)?.to_bytes()).map_err(unreadable)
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
