//! Reads the body of a request, with bounds on its size and its time.

use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, LengthLimitError, Limited};
use hyper::body::Incoming;
use tokio::time::timeout;

/// The reason why a body has not been read.
#[derive(Debug, PartialEq, Eq)]
pub enum BodyError {
    /// It has more bytes than the limit.
    TooLarge,
    /// The time is over, or the connection has broken.
    Incomplete,
}

/// Returns a whole body.
pub async fn read(body: Incoming, limit_bytes: usize, time: Duration) -> Result<Bytes, BodyError> {
    match timeout(time, Limited::new(body, limit_bytes).collect()).await {
        Ok(Ok(whole)) => Ok(whole.to_bytes()),
        Ok(Err(error)) if error.is::<LengthLimitError>() => Err(BodyError::TooLarge),
        Ok(Err(_)) | Err(_) => Err(BodyError::Incomplete),
    }
}
