//! Fuzzes request frames: a frame is refused, or its request is unchanged after it was encoded and
//! decoded again.
//!
//! Some old versions are decoded into the form of newer ones and cannot be encoded from it. Such
//! requests are encoded in the newest version that can carry them instead, and must be unchanged
//! there.

use bytes::Bytes;
use quipu_protocol::wire::by_id::newest_version;
use quipu_protocol::wire::{
    ApiKey, Out, Request, RequestHeader, decode_request, encode_request, otlp,
};

use crate::round_trip::assert_same;

/// The size of the length prefix of a frame in bytes.
const LENGTH_BYTES: usize = 4;

/// Runs one input, which is a frame without its length prefix.
pub fn run(data: &[u8]) {
    let frame = Bytes::copy_from_slice(data);
    let (mut header, request) = match decode_request(&frame) {
        Ok(decoded) => decoded,
        Err(unreadable) => {
            // The error message must exist for every frame.
            let _ = unreadable.to_string();
            return;
        }
    };
    if let Request::PushTelemetry(push) = &request
        && let Ok(metrics) = otlp::decode(&push.metrics)
    {
        assert!(metrics.bytes < 2 * otlp::MAX_BYTES, "the metrics of a client are bounded");
    }
    if is_raised(&header) {
        header.version = newest_version(&request);
    }
    let mut out = Out::new();
    encode_request(&mut out, &header, &request).expect("what was read can be written");
    let written = out.take_joined().slice(LENGTH_BYTES..);
    let again = decode_request(&written).expect("what was written can be read");
    assert_same(&again, &(header, request));
    encode_request(&mut out, &again.0, &again.1).expect("what was read can be written again");
    assert_eq!(out.take_joined().slice(LENGTH_BYTES..), written, "the written form is settled");
}

/// Returns whether a request of this version is decoded into the form of a newer one.
fn is_raised(header: &RequestHeader) -> bool {
    match header.api_key {
        ApiKey::LeaveGroup => header.version <= 2,
        ApiKey::FindCoordinator => header.version <= 3,
        ApiKey::DeleteTopics => header.version <= 5,
        ApiKey::OffsetFetch => header.version <= 7,
        _ => false,
    }
}
