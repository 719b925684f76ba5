//! The responses to a Kafka client at the port for other brokers, as with `--bootstrap-controller`
//! (KIP-919).
//!
//! That port knows no users, so it serves no request and reveals nothing about the cluster. But a
//! client that is only disconnected retries until its timeout. So it gets an error that it does
//! not retry, with the remedy.

use bytes::Bytes;
use quipu_protocol::wire;
use quipu_protocol::wire::messages::api_versions::{ApiVersion, ApiVersionsResponse};
use quipu_protocol::wire::messages::describe_cluster::DescribeClusterResponse;
use quipu_protocol::wire::messages::sasl_authenticate::SaslAuthenticateResponse;
use quipu_protocol::wire::messages::sasl_handshake::SaslHandshakeResponse;
use quipu_protocol::wire::{ApiKey, ErrorCode, Out, Request, Response, Unreadable};

/// The size of the largest request that is read. A login with a signed token has some KiB.
pub const MAX_REQUEST_BYTES: usize = 16 << 10;

/// The most requests that a client needs to reach its error.
pub const MAX_REQUESTS: usize = 5;

const REMEDY: &str = "this port is only for the other nodes of the cluster; use --bootstrap-server \
                      (bootstrap.servers) with a broker's listener, which also takes the requests \
                      for the controller";

/// The requests that lead to the error. Clients that need Metadata notice that it is missing.
const ANSWERED: [ApiKey; 4] =
    [ApiKey::SaslHandshake, ApiKey::ApiVersions, ApiKey::SaslAuthenticate, ApiKey::DescribeCluster];

/// Returns the response to a request, with its length prefix. Returns `None` if the connection must
/// be closed.
pub fn respond(frame: &Bytes) -> Option<Bytes> {
    let mut out = Out::new();

    let encoded = match wire::decode_request(frame) {
        Ok((header, request)) => {
            let response = response_to(request)?;
            wire::encode_response(&mut out, header.correlation_id, header.version, &response)
        }
        Err(Unreadable::ApiVersions { correlation_id, .. }) => {
            let response = api_versions(ErrorCode::UNSUPPORTED_VERSION);
            wire::encode_response(&mut out, correlation_id, 0, &response)
        }
        Err(_) => return None,
    };

    encoded.ok().map(|()| out.take_joined())
}

fn response_to(request: Request) -> Option<Response> {
    let response = match request {
        Request::ApiVersions(_) => api_versions(ErrorCode::NONE),
        Request::DescribeCluster(request) => DescribeClusterResponse {
            error_code: ErrorCode::UNSUPPORTED_ENDPOINT_TYPE,
            error_message: Some(REMEDY.into()),
            endpoint_type: request.endpoint_type,
            ..Default::default()
        }
        .into(),
        // Only the response to the next request has room for a message.
        Request::SaslHandshake(request) => {
            SaslHandshakeResponse { mechanisms: vec![request.mechanism], ..Default::default() }
                .into()
        }
        Request::SaslAuthenticate(_) => SaslAuthenticateResponse {
            error_code: ErrorCode::SASL_AUTHENTICATION_FAILED,
            error_message: Some(REMEDY.into()),
            ..Default::default()
        }
        .into(),
        _ => return None,
    };

    Some(response)
}

fn api_versions(error_code: ErrorCode) -> Response {
    let entry = |key: ApiKey| ApiVersion {
        api_key: key.number(),
        min_version: *key.advertised().start(),
        max_version: *key.advertised().end(),
    };

    ApiVersionsResponse { error_code, api_keys: ANSWERED.map(entry).into(), ..Default::default() }
        .into()
}
