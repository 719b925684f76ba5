//! One request, on a connection of its own.

use std::time::Duration;

use base64ct::{Base64, Encoding};
use hyper::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE};
use hyper::{Method, Request};
use quipu_http::client::{HttpError, fetch};
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::error::RegistryError;
use crate::options::SchemaRegistry;

const MEDIA_TYPE: &str = "application/vnd.schemaregistry.v1+json";
/// The most characters of a registry's message.
const MESSAGE_CHARS: usize = 4_000;

/// Sends a POST if there is a body, and otherwise a GET. The response may have `limit_bytes`. The
/// caller limits the time.
pub(crate) async fn send<T: DeserializeOwned>(
    registry: &SchemaRegistry,
    path: &str,
    body: Option<&Value>,
    limit_bytes: usize,
) -> Result<T, RegistryError> {
    let request = request(registry, path, body)?;
    let response = fetch(request, registry.tls.as_deref(), limit_bytes, Duration::MAX).await?;
    let status = response.status();
    let body = response.into_body();

    if status.is_success() {
        return serde_json::from_slice(&body).map_err(|why| HttpError::exchange(why).into());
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
) -> Result<Request<String>, HttpError> {
    let mut request = Request::get(format!("{}/{path}", registry.url))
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
    request.body(body.map(Value::to_string).unwrap_or_default()).map_err(HttpError::exchange)
}
