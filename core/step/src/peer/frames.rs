//! Kafka's requests and responses as frames inside messages between brokers.

use quipu_protocol::wire::frame::{RequestHeader, encode_request};
use quipu_protocol::wire::{ApiKey, Out, Request as Api, Response, WireError, encode_response};

/// The versions of the requests. They belong to the brokers' protocol, whatever
/// clients use by now. Dead letters are answered like Produce.
const VERSIONS: [(ApiKey, i16); 4] = [
    (ApiKey::Produce, 9),
    (ApiKey::ListOffsets, 7),
    (ApiKey::AddPartitionsToTxn, 5),
    (ApiKey::WriteTxnMarkers, 2),
];

/// The size in bytes of a frame's length field.
const LENGTH_BYTES: usize = 4;

/// Returns the version in which brokers send their own requests.
pub fn version(key: ApiKey) -> i16 {
    let known = VERSIONS.iter().find(|(known, _)| *known == key);
    known.map(|(_, version)| *version).expect("brokers send only the requests that are listed")
}

/// Encodes a request in its newest version.
pub fn framed(api: &Api, client_id: &str) -> Result<Vec<u8>, WireError> {
    let key = api.key();
    let header = RequestHeader {
        api_key: key,
        version: newest(key),
        correlation_id: 0,
        client_id: Some(client_id.into()),
    };

    let mut out = Out::new();
    encode_request(&mut out, &header, api)?;
    Ok(joined(out))
}

/// Returns the version in which a client's request is forwarded.
pub fn newest(key: ApiKey) -> i16 {
    *key.accepted().end()
}

/// Returns a frame in one piece, without its length field.
pub fn joined(mut out: Out) -> Vec<u8> {
    out.take_joined()[LENGTH_BYTES..].to_vec()
}

/// Encodes a response in a version of its API.
pub(crate) fn encode(response: &Response, version: i16) -> Result<Vec<u8>, WireError> {
    let mut out = Out::new();
    encode_response(&mut out, 0, version, response)?;

    Ok(joined(out))
}
