//! One HTTP request: its headers, its body, and the response with the machine's answer.

use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use hyper::body::Incoming;
use hyper::header::{ACCEPT, CONTENT_TYPE, HeaderName, ORIGIN, X_CONTENT_TYPE_OPTIONS};
use hyper::http::request::Parts;
use hyper::{Method, Response};
use quipu_registry::error::ApiError;
use quipu_registry::interface::Answer;
use quipu_registry::request::Request;
use tokio::time::timeout;

use crate::driver::Driver;
use crate::media_types;

/// The size limit of a body, and the time in which it must arrive.
const BODY_BYTES: usize = 1 << 20;
const BODY_TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) async fn respond(
    driver: &Rc<Driver>,
    request: hyper::Request<Incoming>,
) -> Response<Full<Bytes>> {
    let (head, body) = request.into_parts();
    let media_type = media_types::negotiate(header(&head, ACCEPT));

    let answer = match media_type {
        Some(_) => answer(driver, &head, body).await,
        None => Err(ApiError::new(406, "HTTP 406 Not Acceptable")),
    };
    let (status, body) =
        answer.map_or_else(|error| (error.status(), error.body()), |json| (200, json));

    Response::builder()
        .status(status)
        .header(CONTENT_TYPE, media_type.unwrap_or(media_types::DEFAULT))
        .header(X_CONTENT_TYPE_OPTIONS, "nosniff")
        .body(Full::new(body.into()))
        .expect("the status and the headers are valid")
}

async fn answer(driver: &Rc<Driver>, head: &Parts, body: Incoming) -> Answer {
    let body = match head.method {
        Method::GET | Method::HEAD => Bytes::new(),
        // Otherwise any site that an operator visits could change a registry on loopback.
        _ if head.headers.contains_key(ORIGIN) => {
            return Err(ApiError::new(
                403,
                "A web page may only read; send this without the header Origin",
            ));
        }
        _ => read(body).await?,
    };
    if !body.is_empty() && !media_types::is_json(header(head, CONTENT_TYPE)) {
        return Err(ApiError::new(415, "HTTP 415 Unsupported Media Type"));
    }

    let query = head.uri.query().unwrap_or_default();
    driver.answer(Request::parse(head.method.as_str(), head.uri.path(), query, &body)?).await
}

async fn read(body: Incoming) -> Result<Bytes, ApiError> {
    match timeout(BODY_TIMEOUT, Limited::new(body, BODY_BYTES).collect()).await {
        Ok(Ok(whole)) => Ok(whole.to_bytes()),
        Ok(Err(error)) if error.is::<LengthLimitError>() => Err(ApiError::new(
            42209,
            format!(
                "The request has more than {BODY_BYTES} bytes; split the schema with references"
            ),
        )),
        Ok(Err(_)) | Err(_) => Err(ApiError::new(408, "The body of the request has not arrived")),
    }
}

fn header(head: &Parts, name: HeaderName) -> &str {
    head.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
}
