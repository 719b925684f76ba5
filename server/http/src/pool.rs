//! Keeps a client's connections open between requests.

use std::error::Error;
use std::sync::{Mutex, MutexGuard};
use std::time::{Duration, Instant};

use hyper::body::{Body, Incoming};
use hyper::client::conn::http1::SendRequest;
use hyper::http::uri::Authority;
use hyper::{Request, Response};
use quipu_transport::security::Connector;

use crate::client::{self, HttpError, Server};

/// The most connections that are kept open.
const MOST_CONNECTIONS: usize = 64;

/// How long a connection gets requests. So those of a burst end, with their buffers, and the
/// addresses of the server are looked up again.
const LIFETIME: Duration = Duration::from_secs(60);

/// The open connections for requests with bodies of type `B`.
#[derive(Debug)]
pub struct Pool<B>(Mutex<Vec<Connection<B>>>);

#[derive(Debug)]
struct Connection<B> {
    to: Authority,
    sender: SendRequest<B>,
    opened: Instant,
}

impl<B> Default for Pool<B> {
    fn default() -> Pool<B> {
        Pool(Mutex::default())
    }
}

impl<B: Body<Data: Send, Error: Into<Box<dyn Error + Send + Sync>>> + Send + 'static> Pool<B> {
    /// Sends a request with an absolute URL, and returns the response before its body has arrived.
    /// `tls` is needed if the URL is `https`. The caller limits the time.
    pub async fn send(
        &self,
        request: Request<B>,
        tls: Option<&dyn Connector>,
    ) -> Result<Response<Incoming>, HttpError> {
        let to = client::authority_of(request.uri())?.clone();
        let mut connection = match self.take_idle(&to, Instant::now()) {
            Some(idle) => idle,
            None => {
                let sender = Server::look_up(request.uri()).await?.connect(tls).await?;
                Connection { to, sender, opened: Instant::now() }
            }
        };
        let response = client::send(&mut connection.sender, request).await?;

        // It becomes ready again once the body is read.
        let mut connections = self.connections();
        if connections.len() < MOST_CONNECTIONS {
            connections.push(connection);
        }
        Ok(response)
    }

    fn take_idle(&self, to: &Authority, now: Instant) -> Option<Connection<B>> {
        let mut connections = self.connections();

        // A response that is still being read keeps its connection until its end.
        connections.retain(|it| !it.sender.is_closed() && now < it.opened + LIFETIME);

        let last = connections.iter().rposition(|it| it.to == *to && it.sender.is_ready())?;
        Some(connections.remove(last))
    }

    fn connections(&self) -> MutexGuard<'_, Vec<Connection<B>>> {
        self.0.lock().expect("no panic under this lock")
    }
}

#[cfg(test)]
mod tests {
    use http_body_util::BodyExt;
    use hyper::Uri;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::{TcpListener, TcpStream};

    use super::*;

    /// Sends a request, and returns its response with the server's end of the connection. Only the
    /// first of the body's two bytes has been sent.
    async fn half_answered(pool: &Pool<String>) -> (Authority, Response<Incoming>, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let uri: Uri = format!("http://{}/key", listener.local_addr().unwrap()).parse().unwrap();

        let server = tokio::spawn(async move {
            let (mut socket, _) = listener.accept().await.unwrap();
            socket.read_u8().await.unwrap();
            socket.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\na").await.unwrap();
            socket
        });
        let request = Request::get(&uri).body(String::new()).unwrap();
        let response = pool.send(request, None).await.unwrap();

        (uri.authority().unwrap().clone(), response, server.await.unwrap())
    }

    #[test]
    fn old_connection_ends_after_its_response() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();

        runtime.block_on(async {
            let pool = Pool::default();
            let (to, response, mut server) = half_answered(&pool).await;
            let opened = pool.connections()[0].opened;

            pool.take_idle(&to, opened + LIFETIME / 2);
            assert_eq!(pool.connections().len(), 1);
            pool.take_idle(&to, opened + LIFETIME);
            assert_eq!(pool.connections().len(), 0);

            server.write_all(b"b").await.unwrap();
            assert_eq!(response.into_body().collect().await.unwrap().to_bytes(), "ab");
            server.read_to_end(&mut Vec::new()).await.unwrap();
        });
    }
}
