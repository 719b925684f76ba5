//! Fuzzes response frames, as our client decodes them: a frame is refused, or its response is
//! unchanged after it was encoded and decoded again.

use bytes::Bytes;
use quipu_protocol::wire::{ApiKey, Out, Response, decode_response, encode_response};

use crate::round_trip::assert_same;

/// The size of the length prefix of a frame in bytes.
const LENGTH_BYTES: usize = 4;

/// Splits an input into an API, a version, and a response without its length prefix. The first byte
/// is Kafka's number of the API, and the second selects the version.
pub fn split(data: &[u8]) -> Option<(ApiKey, i16, &[u8])> {
    let [number, version, frame @ ..] = data else { return None };
    let key = ApiKey::from_number(i16::from(*number))?;
    let versions = key.accepted();
    let version = versions.start() + i16::from(*version) % (versions.end() - versions.start() + 1);
    Some((key, version, frame))
}

/// Runs one input, as [`split`] reads it.
pub fn run(data: &[u8]) {
    let Some((key, version, rest)) = split(data) else { return };
    let frame = Bytes::copy_from_slice(rest);
    let (id, mut response) = match decode_response(key, version, &frame) {
        Ok(decoded) => decoded,
        Err(error) => {
            let _ = error.to_string();
            return;
        }
    };
    let mut out = Out::new();
    encode_response(&mut out, id, version, &response)
        .expect("what was read can be written in the same version");
    let written = out.take_joined().slice(LENGTH_BYTES..);
    let again = decode_response(key, version, &written).expect("what was written can be read");
    fill_records(&mut response);
    assert_same(&again, &(id, response));
    encode_response(&mut out, again.0, version, &again.1)
        .expect("what was read can be written in the same version");
    assert_eq!(out.take_joined().slice(LENGTH_BYTES..), written, "the written form is settled");
}

/// Replaces null records with empty ones, because empty records may be decoded as null but are
/// never encoded that way.
fn fill_records(response: &mut Response) {
    let Response::Fetch(fetched) = response else { return };
    for partition in fetched.responses.iter_mut().flat_map(|topic| &mut topic.partitions) {
        partition.records.get_or_insert_default();
    }
}
