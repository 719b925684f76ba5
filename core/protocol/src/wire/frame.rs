//! Encodes and decodes whole frames: the header and the body of requests and responses.

use bytes::Bytes;

use crate::wire::api::{ApiKey, Request, Response};
use crate::wire::fault::WireError;
use crate::wire::field::Field;
use crate::wire::field_context::At;
use crate::wire::messages::header as table;
use crate::wire::older;
use crate::wire::out::Out;
use crate::wire::reader::Reader;

/// The header of a request whose key and version are accepted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RequestHeader {
    /// The kind of request.
    pub api_key: ApiKey,
    /// The version of the request.
    pub version: i16,
    /// The number that the response repeats.
    pub correlation_id: i32,
    /// `client.id`, or `None` if the client sends none.
    pub client_id: Option<String>,
}

/// Why a frame cannot be served as a request.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unreadable {
    /// The frame is shorter than key, version and correlation id. The connection must be closed.
    #[error("a frame of {length} bytes is too short for a request")]
    TooShort {
        /// Length of the frame.
        length: usize,
    },
    /// The key is unknown. The connection must be closed, as in Kafka.
    #[error("unknown request: API key {key}, version {version}")]
    UnknownKey {
        /// The key in the frame.
        key: i16,
        /// The version in the frame.
        version: i16,
    },
    /// The version is not accepted. The connection must be closed, as in Kafka.
    #[error(
        "{key} version {version}: versions {} to {} are accepted",
        .key.accepted().start(),
        .key.accepted().end()
    )]
    UnsupportedVersion {
        /// The kind of request.
        key: ApiKey,
        /// The version in the frame.
        version: i16,
    },
    /// An ApiVersions request of an unsupported version. The connection stays open, and the client
    /// gets the response [`unsupported`](crate::wire::api_versions::unsupported) in version 0
    /// (KIP-511).
    #[error("ApiVersions version {version} is newer than this broker")]
    ApiVersions {
        /// The requested version.
        version: i16,
        /// The request's correlation id.
        correlation_id: i32,
    },
    /// The header or the body does not match the version. The connection must be closed.
    #[error("malformed {key} request of version {version}: {error}")]
    Malformed {
        /// The kind of request.
        key: ApiKey,
        /// The version in the frame.
        version: i16,
        /// The error and its place.
        error: WireError,
    },
}

/// Decodes a request from a frame without its length prefix. Byte fields share the frame's memory.
/// Requests of older versions are converted to the newest form, for instance one group to a list of
/// groups.
pub fn decode_request(frame: &Bytes) -> Result<(RequestHeader, Request), Unreadable> {
    let (key, version, correlation_id) = first_eight(frame)?;
    let Some(key) = ApiKey::from_number(key) else {
        return Err(Unreadable::UnknownKey { key, version });
    };

    if !key.accepted().contains(&version) {
        return Err(match key {
            ApiKey::ApiVersions => Unreadable::ApiVersions { version, correlation_id },
            _ => Unreadable::UnsupportedVersion { key, version },
        });
    }

    let (client_id, mut request) = read_request(frame, key, version)
        .map_err(|error| Unreadable::Malformed { key, version, error })?;
    older::raise_request(&mut request, version);
    Ok((RequestHeader { api_key: key, version, correlation_id, client_id }, request))
}

fn first_eight(frame: &Bytes) -> Result<(i16, i16, i32), Unreadable> {
    match *frame.as_ref() {
        [k0, k1, v0, v1, c0, c1, c2, c3, ..] => Ok((
            i16::from_be_bytes([k0, k1]),
            i16::from_be_bytes([v0, v1]),
            i32::from_be_bytes([c0, c1, c2, c3]),
        )),
        _ => Err(Unreadable::TooShort { length: frame.len() }),
    }
}

fn read_request(
    frame: &Bytes,
    key: ApiKey,
    version: i16,
) -> Result<(Option<String>, Request), WireError> {
    let mut input = Reader::of_request(frame);
    let header_version = key.request_header_version(version);

    // The client id has a two-byte length in every version, so the header is never read as
    // flexible.
    let header = table::RequestHeader::read(&mut input, At::new(header_version, false))?;

    if header_version >= 2 {
        input.tags(&mut |_, _| Ok(false)).map_err(|e| e.at("RequestHeader", "tagged fields"))?;
    }

    // Bytes after the body are ignored, as in Kafka: librdkafka 2.16 sends a flag of Metadata 10 in
    // version 13, too.
    let request = Request::read(key, version, &mut input)?;
    Ok((header.client_id, request))
}

/// Encodes a request as a length-prefixed frame, for clients. The request must have the form of its
/// version. Fails if a field is set that the version lacks, or if a value is too long for the
/// protocol. Nothing is written then.
pub fn encode_request(
    out: &mut Out,
    header: &RequestHeader,
    request: &Request,
) -> Result<(), WireError> {
    assert_eq!(header.api_key, request.key(), "the header must name the request's key");
    let key = header.api_key;
    let version = header.version;
    frame(out, |out| {
        let header_version = key.request_header_version(version);
        let fields = table::RequestHeader {
            request_api_key: key.number(),
            request_api_version: version,
            correlation_id: header.correlation_id,
            client_id: header.client_id.clone(),
        };

        fields.write(out, At::new(header_version, false))?;
        if header_version >= 2 {
            out.uvarint(0);
        }
        request.write(version, out)
    })
}

/// Encodes a response as a length-prefixed frame, in the version of the request. The response is
/// converted from the newest form to the form of that version. Record bytes are not copied.
///
/// Fails if a field is set that the version lacks and that must not be dropped, or if a value is
/// too long for the protocol. Nothing is written then.
///
/// # Panics
/// Panics if a fetch response still has records on disk: they must be read first.
pub fn encode_response(
    out: &mut Out,
    correlation_id: i32,
    version: i16,
    response: &Response,
) -> Result<(), WireError> {
    let lowered = older::lower_response(response, version);
    frame(out, |out| {
        out.put(&correlation_id.to_be_bytes());
        if response.key().response_header_version(version) >= 1 {
            out.uvarint(0);
        }
        lowered.as_ref().unwrap_or(response).write(version, out)
    })
}

fn frame(
    out: &mut Out,
    write: impl FnOnce(&mut Out) -> Result<(), WireError>,
) -> Result<(), WireError> {
    let start = out.begin_frame();
    let written = write(out).and_then(|()| out.end_frame(start).map_err(WireError::from));
    if written.is_err() {
        out.drop_frame(start);
    }
    written
}

/// Returns the correlation id of a response frame without its length prefix, or `None` if the frame
/// is too short.
pub fn response_correlation_id(frame: &Bytes) -> Option<i32> {
    frame.first_chunk().map(|bytes| i32::from_be_bytes(*bytes))
}

/// Decodes the response to a request of this key and version from a frame without its length
/// prefix, for clients. The response keeps the form of its version: only the sender of the request
/// knows which group or key an old form is about.
///
/// A broker that does not support the version of an ApiVersions request answers in version 0
/// (KIP-511). Such a response is decoded as well.
pub fn decode_response(
    key: ApiKey,
    version: i16,
    frame: &Bytes,
) -> Result<(i32, Response), WireError> {
    let decoded = read_response(key, version, frame);
    if key == ApiKey::ApiVersions && version > 0 && decoded.is_err() {
        return read_response(key, 0, frame).or(decoded);
    }
    decoded
}

fn read_response(key: ApiKey, version: i16, frame: &Bytes) -> Result<(i32, Response), WireError> {
    let mut input = Reader::new(frame);
    let header_version = key.response_header_version(version);
    let header =
        table::ResponseHeader::read(&mut input, At::new(header_version, header_version >= 1))?;
    let response = Response::read(key, version, &mut input)?;
    input.end().map_err(|fault| WireError::from(fault).at(key.name(), "response"))?;
    Ok((header.correlation_id, response))
}
