//! The HTTP client for `object_store`. The crate's own would bring a second TLS library, and would not
//! use the resolver of the static binary.

use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use http_body_util::BodyExt;
use hyper::Uri;
use hyper::client::conn::http1::{Builder, SendRequest};
use hyper::header::{HOST, HeaderValue};
use hyper::http::uri::Authority;
use hyper_util::rt::TokioIo;
use object_store::ClientOptions;
use object_store::client::{
    HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpRequestBody, HttpResponse,
    HttpResponseBody, HttpService,
};
use quipu_security::web_client::WebTls;
use quipu_transport::security::Socket;
use tokio::net::TcpStream;

/// The most connections that are kept open.
const MOST_CONNECTIONS: usize = 64;

/// The largest buffer of a connection, which keeps it while it is idle. hyper's default is 408 KiB.
pub(super) const BUFFER_BYTES: usize = 64 << 10;

/// How long a connection gets requests. So those of a burst end, with their buffers, and the
/// addresses of the store are looked up again.
const LIFETIME: Duration = Duration::from_secs(60);

#[derive(Debug)]
struct Connection {
    to: Authority,
    sender: SendRequest<HttpRequestBody>,
    opened: Instant,
}

/// A client that keeps its connections open. Clones share them.
#[derive(Clone, Debug)]
pub(super) struct HttpClient {
    tls: Option<WebTls>,
    connections: Arc<Mutex<Vec<Connection>>>,
}

impl HttpClient {
    pub(super) fn new(tls: Option<WebTls>) -> HttpClient {
        HttpClient { tls, connections: Arc::default() }
    }

    async fn send(&self, mut request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let uri = request.uri().clone();
        let invalid =
            |why: &str| HttpError::new(HttpErrorKind::InvalidRequest, io::Error::other(why));
        let authority = uri.authority().ok_or_else(|| invalid("the URL has no host"))?;
        let failed = |kind, why: &dyn std::fmt::Display| {
            HttpError::new(kind, io::Error::other(format!("{authority}: {why}")))
        };

        let host = HeaderValue::from_str(authority.as_str()).map_err(|_| invalid("an odd host"))?;
        request.headers_mut().entry(HOST).or_insert(host);
        *request.uri_mut() = uri.path_and_query().cloned().map(Uri::from).unwrap_or_default();

        let mut connection = match self.take_idle(authority, Instant::now()) {
            Some(idle) => idle,
            None => self
                .open(&uri, authority)
                .await
                .map_err(|why| failed(HttpErrorKind::Connect, &why))?,
        };
        let response = connection.sender.send_request(request).await;
        let response = response.map_err(|why| failed(HttpErrorKind::Request, &why))?;

        // It becomes ready again once the body is read.
        let mut connections = self.connections();
        if connections.len() < MOST_CONNECTIONS {
            connections.push(connection);
        }

        let interrupted = |why| HttpError::new(HttpErrorKind::Interrupted, why);
        Ok(response.map(|body| HttpResponseBody::new(body.map_err(interrupted))))
    }

    fn take_idle(&self, authority: &Authority, now: Instant) -> Option<Connection> {
        let mut connections = self.connections();

        // A response that is still being read keeps its connection until its end.
        connections.retain(|it| !it.sender.is_closed() && now < it.opened + LIFETIME);

        let last =
            connections.iter().rposition(|it| it.to == *authority && it.sender.is_ready())?;
        Some(connections.remove(last))
    }

    async fn open(&self, uri: &Uri, authority: &Authority) -> io::Result<Connection> {
        let is_tls = uri.scheme_str() == Some("https");
        let host = authority.host().trim_matches(['[', ']']).to_owned();
        let port = authority.port_u16().unwrap_or(if is_tls { 443 } else { 80 });

        let name = host.clone();
        let look_up =
            tokio::task::spawn_blocking(move || quipu_transport::names::addresses_of(&name, port));
        let stream = TcpStream::connect(&look_up.await??[..]).await?;
        stream.set_nodelay(true)?;

        let mut socket: Box<dyn Socket> = Box::new(stream);
        if is_tls {
            let tls = self.tls.clone().map_or_else(|| WebTls::new(None), Ok);
            socket = tls.map_err(io::Error::other)?.connect(&host, socket).await?;
        }

        let handshake = Builder::new().max_buf_size(BUFFER_BYTES).handshake(TokioIo::new(socket));
        let (sender, connection) = handshake.await.map_err(io::Error::other)?;
        tokio::spawn(connection);
        Ok(Connection { to: authority.clone(), sender, opened: Instant::now() })
    }

    fn connections(&self) -> MutexGuard<'_, Vec<Connection>> {
        self.connections.lock().expect("no panic under this lock")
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

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    use super::*;

    /// Sends a request, and returns its response with the server's end of the connection. Only the
    /// first of the body's two bytes has been sent.
    async fn half_answered(client: &HttpClient) -> (Authority, HttpResponse, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let uri: Uri = format!("http://{}/key", listener.local_addr().unwrap()).parse().unwrap();
        let mut request = HttpRequest::new(HttpRequestBody::empty());
        *request.uri_mut() = uri.clone();

        let server = tokio::spawn(async move {
            let (mut socket, _) = listener.accept().await.unwrap();
            socket.read_u8().await.unwrap();
            socket.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\na").await.unwrap();
            socket
        });
        let response = client.send(request).await.unwrap();

        (uri.authority().unwrap().clone(), response, server.await.unwrap())
    }

    #[test]
    fn old_connection_ends_after_its_response() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();

        runtime.block_on(async {
            let client = HttpClient::new(None);
            let (to, response, mut server) = half_answered(&client).await;
            let opened = client.connections()[0].opened;

            client.take_idle(&to, opened + LIFETIME / 2);
            assert_eq!(client.connections().len(), 1);
            client.take_idle(&to, opened + LIFETIME);
            assert_eq!(client.connections().len(), 0);

            server.write_all(b"b").await.unwrap();
            assert_eq!(response.into_body().bytes().await.unwrap(), "ab");
            server.read_to_end(&mut Vec::new()).await.unwrap();
        });
    }
}
