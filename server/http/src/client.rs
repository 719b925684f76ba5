//! Opens connections to web servers, and sends requests on them.

use std::error::Error;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Limited};
use hyper::body::{Body, Incoming};
use hyper::client::conn::http1::{Builder, SendRequest};
use hyper::header::{HOST, HeaderValue};
use hyper::http::uri::Authority;
use hyper::{Request, Response, Uri};
use hyper_util::rt::TokioIo;
use quipu_transport::rt;
use quipu_transport::security::{Connector, HandshakeFailure, Socket};
use tokio::net::TcpStream;
use tokio::time::timeout;

/// The largest buffer of a connection, which keeps it while it is idle. hyper's default is 408 KiB.
pub const BUFFER_BYTES: usize = 64 << 10;

/// The reason why a request has no response.
#[derive(Debug, thiserror::Error)]
pub enum HttpError {
    /// The name is unknown, or no address accepts the connection.
    #[error(transparent)]
    Connect(#[from] io::Error),
    /// The handshake has failed.
    #[error(transparent)]
    Tls(#[from] HandshakeFailure),
    /// The request is invalid, or the response is no HTTP, incomplete, or too large.
    #[error("{0}{cause}", cause = .0.source().map(|it| format!(": {it}")).unwrap_or_default())]
    Exchange(Box<dyn Error + Send + Sync>),
    /// The time is over.
    #[error("no response within {} s", .0.as_secs_f64())]
    TimedOut(Duration),
}

impl HttpError {
    /// Returns the error for a request or a response that cannot be used.
    pub fn exchange(cause: impl Into<Box<dyn Error + Send + Sync>>) -> HttpError {
        HttpError::Exchange(cause.into())
    }
}

/// Sends a request on a connection of its own, and returns the whole response. The request has an
/// absolute URL, and `tls` is needed if that is `https`.
///
/// The time limit begins after the lookup of the host, which is slow while a name server is down.
pub async fn fetch(
    request: Request<String>,
    tls: Option<&dyn Connector>,
    limit_bytes: usize,
    time: Duration,
) -> Result<Response<Bytes>, HttpError> {
    let server = Server::look_up(request.uri()).await?;

    let exchange = async {
        let mut connection = server.connect(tls).await?;
        let (head, body) = send(&mut connection, request).await?.into_parts();
        let body = Limited::new(body, limit_bytes).collect().await.map_err(HttpError::Exchange)?;

        Ok(Response::from_parts(head, body.to_bytes()))
    };
    timeout(time, exchange).await.unwrap_or(Err(HttpError::TimedOut(time)))
}

/// The server that a URL names.
pub(crate) struct Server {
    host: String,
    addresses: Vec<SocketAddr>,
    is_https: bool,
}

impl Server {
    pub(crate) async fn look_up(url: &Uri) -> Result<Server, HttpError> {
        let is_https = url.scheme_str() == Some("https");
        let host = authority_of(url)?.host().trim_matches(['[', ']']);
        let port = url.port_u16().unwrap_or(if is_https { 443 } else { 80 });

        let addresses = rt::addresses_of(host, port).await?;
        Ok(Server { host: host.to_owned(), addresses, is_https })
    }

    /// Opens a connection, which ends once its sender and its last response are dropped.
    pub(crate) async fn connect<B>(
        &self,
        tls: Option<&dyn Connector>,
    ) -> Result<SendRequest<B>, HttpError>
    where
        B: Body<Data: Send, Error: Into<Box<dyn Error + Send + Sync>>> + Send + 'static,
    {
        let stream = TcpStream::connect(&self.addresses[..]).await?;
        stream.set_nodelay(true)?;

        let mut socket: Box<dyn Socket> = Box::new(stream);
        if self.is_https {
            let tls = tls.ok_or_else(|| HttpError::exchange("an https URL needs TLS settings"))?;
            socket = tls.connect(&self.host, socket).await?;
        }

        let handshake = Builder::new().max_buf_size(BUFFER_BYTES).handshake(TokioIo::new(socket));
        let (sender, connection) = handshake.await.map_err(HttpError::exchange)?;
        tokio::spawn(connection);
        Ok(sender)
    }
}

/// Sends a request with an absolute URL, whose host goes into a header.
pub(crate) async fn send<B: Body + 'static>(
    connection: &mut SendRequest<B>,
    mut request: Request<B>,
) -> Result<Response<Incoming>, HttpError> {
    let url = std::mem::take(request.uri_mut());
    let host = HeaderValue::from_str(authority_of(&url)?.as_str()).map_err(HttpError::exchange)?;

    request.headers_mut().entry(HOST).or_insert(host);
    *request.uri_mut() = url.path_and_query().cloned().map(Uri::from).unwrap_or_default();
    connection.send_request(request).await.map_err(HttpError::exchange)
}

pub(crate) fn authority_of(url: &Uri) -> Result<&Authority, HttpError> {
    url.authority().ok_or_else(|| HttpError::exchange("the URL has no host"))
}
