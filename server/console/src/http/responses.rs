//! Responses. Each has the headers that keep a browser from running, framing or guessing anything.

use std::io;

use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt};
use http_body_util::{Either, Full, StreamBody};
use hyper::StatusCode;
use hyper::body::Frame;
use hyper::header::{self, HeaderName, HeaderValue};
use tokio::sync::mpsc;

pub(crate) type Response = hyper::Response<Body>;
pub(crate) type Body = Either<Full<Bytes>, StreamBody<BoxStream<'static, Chunk>>>;

/// A piece of a file. An error breaks the connection, so that no browser takes the file for whole.
type Chunk = io::Result<Frame<Bytes>>;
pub(crate) type Chunks = mpsc::Sender<Chunk>;

const POLICY: &str = "default-src 'self'; base-uri 'none'; form-action 'self'; \
                      frame-ancestors 'none'; object-src 'none'";

/// The files that pages load: name, type, content. No path from a request reaches the disk.
const ASSETS: [(&str, &str, &str); 4] = [
    ("picture.css", "text/css; charset=utf-8", quipu_picture::STYLE),
    ("console.css", "text/css; charset=utf-8", include_str!("../../assets/console.css")),
    ("console.js", "text/javascript; charset=utf-8", include_str!("../../assets/console.js")),
    ("icon.svg", "image/svg+xml", include_str!("../../assets/icon.svg")),
];

pub(crate) fn html(status: StatusCode, page: String) -> Response {
    response(status, "text/html; charset=utf-8", page.into())
}

pub(crate) fn text(status: StatusCode, text: impl ToString) -> Response {
    response(status, "text/plain; charset=utf-8", (text.to_string() + "\n").into())
}

pub(crate) fn asset(route: &str) -> Option<Response> {
    let (_, kind, content) = ASSETS.into_iter().find(|(name, ..)| *name == route)?;
    let found = response(StatusCode::OK, kind, content.into());

    Some(with(found, header::CACHE_CONTROL, "max-age=60"))
}

/// Returns a file that the browser saves and never shows.
pub(crate) fn download(name: &str, content: Bytes) -> Response {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
    let name = name.replace(|c| !is_plain(c), "_");
    let file = response(StatusCode::OK, "application/octet-stream", content);

    with(file, header::CONTENT_DISPOSITION, &format!("attachment; filename=\"{name}\""))
}

/// Returns such a file before its content is known, and where that goes.
pub(crate) fn streamed_download(name: &str) -> (Response, Chunks) {
    let (sender, mut receiver) = mpsc::channel(1);
    let chunks = stream::poll_fn(move |context| receiver.poll_recv(context)).boxed();

    (download(name, Bytes::new()).map(|_| Either::Right(StreamBody::new(chunks))), sender)
}

pub(crate) fn chunk(bytes: Bytes) -> Chunk {
    Ok(Frame::data(bytes))
}

pub(crate) fn broken() -> Chunk {
    Err(io::ErrorKind::ConnectionAborted.into())
}

pub(crate) fn redirect(to: &str) -> Response {
    with(text(StatusCode::SEE_OTHER, "See Other"), header::LOCATION, to)
}

/// Sets a header. Its value must be the console's own text, or encoded.
pub(crate) fn with(mut response: Response, name: HeaderName, value: &str) -> Response {
    let value = HeaderValue::from_str(value).expect("the value has no control characters");
    response.headers_mut().insert(name, value);
    response
}

fn response(status: StatusCode, kind: &'static str, body: Bytes) -> Response {
    hyper::Response::builder()
        .status(status)
        .header(header::CONTENT_TYPE, kind)
        .header(header::CONTENT_SECURITY_POLICY, POLICY)
        .header(header::X_CONTENT_TYPE_OPTIONS, "nosniff")
        .header(header::X_FRAME_OPTIONS, "DENY")
        .header(header::REFERRER_POLICY, "same-origin")
        .header(header::CACHE_CONTROL, "no-store")
        .header("cross-origin-resource-policy", "same-origin")
        .body(Either::Left(Full::new(body)))
        .expect("the headers are valid")
}
