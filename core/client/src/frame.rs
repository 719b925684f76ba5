//! Encodes requests and decodes responses for the client.

use bytes::Bytes;

use quipu_protocol::wire::frame::{RequestHeader, decode_response, encode_request};
use quipu_protocol::wire::{ApiKey, ErrorCode, Out, Request, Response, WireError};

/// Encodes a request as a length-prefixed frame.
pub(crate) fn encode(
    request: &Request,
    version: i16,
    correlation_id: i32,
    client_id: &str,
) -> Result<Vec<Bytes>, WireError> {
    let client_id = Some(client_id.to_string());
    let header = RequestHeader { api_key: request.key(), version, correlation_id, client_id };
    let mut out = Out::new();
    let mut chunks = Vec::new();
    encode_request(&mut out, &header, request)?;
    out.take(&mut chunks);
    Ok(chunks)
}

/// Decodes a response from a frame without its length prefix.
pub(crate) fn decode(key: ApiKey, version: i16, frame: &Bytes) -> Result<Response, WireError> {
    decode_response(key, version, frame).map(|(_, response)| response)
}

/// Returns true if an ApiVersions response carries UNSUPPORTED_VERSION. Such a response is in
/// version 0 (KIP-511).
pub(crate) fn is_unsupported(frame: &[u8]) -> bool {
    frame.get(4..6) == Some(&ErrorCode::UNSUPPORTED_VERSION.0.to_be_bytes()[..])
}
