//! One HTTP request: its headers, its body, its user, and the response with the machine's answer.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use hyper::body::Incoming;
use hyper::header::{
    ACCEPT, AUTHORIZATION, CONTENT_TYPE, HeaderName, ORIGIN, WWW_AUTHENTICATE,
    X_CONTENT_TYPE_OPTIONS,
};
use hyper::http::request::Parts;
use hyper::{Method, Response, StatusCode};
use quipu_http::body::{self, BodyError};
use quipu_http::server::Service;
use quipu_registry::error::ApiError;
use quipu_registry::interface::Answer;
use quipu_registry::request::Request;

use crate::driver::Driver;
use crate::logins::Users;
use crate::media_types;

/// The size limit of a body, and the time in which it must arrive.
const BODY_BYTES: usize = 1 << 20;
const BODY_TIMEOUT: Duration = Duration::from_secs(30);

/// The registry, as its connections use it.
#[derive(Clone)]
pub(crate) struct RegistryService {
    pub(crate) driver: Rc<Driver>,
    /// `None` if clients do not log in.
    pub(crate) users: Option<Rc<Users>>,
}

impl Service for RegistryService {
    type Body = String;

    async fn respond(self, request: hyper::Request<Incoming>) -> Response<String> {
        let (head, body) = request.into_parts();
        let media_type = media_types::negotiate(header(&head, ACCEPT));

        let answer = match media_type {
            Some(_) => self.answer(&head, body).await,
            None => Err(ApiError::new(406, "HTTP 406 Not Acceptable")),
        };
        let (status, body) =
            answer.map_or_else(|error| (error.status(), error.body()), |json| (200, json));

        let mut response = Response::builder()
            .status(status)
            .header(CONTENT_TYPE, media_type.unwrap_or(media_types::DEFAULT))
            .header(X_CONTENT_TYPE_OPTIONS, "nosniff");
        if status == StatusCode::UNAUTHORIZED {
            response = response.header(WWW_AUTHENTICATE, r#"Basic realm="schema registry""#);
        }
        response.body(body).expect("the status and the headers are valid")
    }
}

impl RegistryService {
    async fn answer(&self, head: &Parts, body: Incoming) -> Answer {
        let request = parse(head, body).await?;
        let Some(users) = self.users.as_ref().filter(|_| !request.is_health_check()) else {
            return self.driver.answer(request).await;
        };

        let authorization = header(head, AUTHORIZATION);
        let rights = match users.known_rights(authorization) {
            Some(rights) => rights,
            None => users.ask(authorization, Arc::default(), &[]).await?,
        };

        match self.driver.answer(request.clone().with_known_rights(rights.clone())).await {
            Err(lack) if !lack.unknown_topics.is_empty() => {
                let rights = users.ask(authorization, rights, &lack.unknown_topics).await?;
                self.driver.answer(request.with_all_rights(rights)).await
            }
            answer => answer,
        }
    }
}

async fn parse(head: &Parts, body: Incoming) -> Result<Request, ApiError> {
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

    let body = quipu_text::decode(&body)
        .map_err(|why| ApiError::new(400, format!("The body is not text: {why}")))?;

    let query = head.uri.query().unwrap_or_default();
    Request::parse(head.method.as_str(), head.uri.path(), query, body.as_bytes())
}

async fn read(body: Incoming) -> Result<Bytes, ApiError> {
    body::read(body, BODY_BYTES, BODY_TIMEOUT).await.map_err(|why| match why {
        BodyError::TooLarge => ApiError::new(
            42209,
            format!(
                "The request has more than {BODY_BYTES} bytes; split the schema with references"
            ),
        ),
        BodyError::Incomplete => ApiError::new(408, "The body of the request has not arrived"),
    })
}

fn header(head: &Parts, name: HeaderName) -> &str {
    head.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
}
