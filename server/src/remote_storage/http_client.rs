//! Lets `object_store` use Quipu's HTTP client. The crate's own would bring a second TLS library, and
//! would not use the resolver of the static binary.

use std::io;
use std::pin::Pin;
use std::sync::Arc;

use http_body_util::BodyExt;
use object_store::ClientOptions;
use object_store::client::{
    HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpRequestBody, HttpResponse,
    HttpResponseBody, HttpService,
};
use quipu_http::client;
use quipu_http::pool::Pool;
use quipu_security::web_client;
use quipu_transport::security::Connector;

/// A client that keeps its connections open. Clones share them.
#[derive(Clone, Debug)]
pub(super) struct HttpClient {
    tls: Option<Arc<dyn Connector>>,
    pool: Arc<Pool<HttpRequestBody>>,
}

impl HttpClient {
    pub(super) fn new(tls: Option<Arc<dyn Connector>>) -> HttpClient {
        HttpClient { tls, pool: Arc::default() }
    }

    async fn send(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let authority = request.uri().authority().map(ToString::to_string).unwrap_or_default();
        let failed = |kind, why: String| {
            HttpError::new(kind, io::Error::other(format!("{authority}: {why}")))
        };

        // The keys for a store without TLS may come from a service that has it.
        let mut tls = self.tls.clone();
        if tls.is_none() && request.uri().scheme_str() == Some("https") {
            let of_system = web_client::trusting(None);
            tls = Some(of_system.map_err(|why| failed(HttpErrorKind::Connect, why.to_string()))?);
        }

        let response = self.pool.send(request, tls.as_deref()).await.map_err(|why| match why {
            client::HttpError::Connect(why) => failed(HttpErrorKind::Connect, why.to_string()),
            client::HttpError::Tls(why) => {
                failed(HttpErrorKind::Connect, format!("{why} (see quipu.remote.s3.ca.file)"))
            }
            why => failed(HttpErrorKind::Request, why.to_string()),
        })?;

        let interrupted = |why| HttpError::new(HttpErrorKind::Interrupted, why);
        Ok(response.map(|body| HttpResponseBody::new(body.map_err(interrupted))))
    }
}

impl HttpService for HttpClient {
    fn call<'client, 'call>(
        &'client self,
        request: HttpRequest,
    ) -> Pin<Box<dyn Future<Output = Result<HttpResponse, HttpError>> + Send + 'call>>
    where
        'client: 'call,
        Self: 'call,
    {
        Box::pin(self.send(request))
    }
}

impl HttpConnector for HttpClient {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<object_store::client::HttpClient> {
        Ok(object_store::client::HttpClient::new(self.clone()))
    }
}
