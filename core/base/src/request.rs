//! What a connection does with a request both before and after its login.

use quipu_protocol::record::check::Rules;
use quipu_protocol::time::Instant;
use quipu_protocol::wire::messages::api_versions::ApiVersionsRequest;
use quipu_protocol::wire::{self, ApiKey, RequestHeader, Response, api_versions};

/// The data of a request that is needed to write its response.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OpenRequest {
    /// The version of the response.
    pub version: i16,
    /// The correlation id.
    pub correlation: i32,
    /// The size of the request, which was taken from the shell's budget.
    pub bytes: usize,
    /// Whether the request is a fetch, whose response keeps records in memory.
    pub fetch: bool,
    /// Whether the request gets no response: a produce request with acks=0.
    pub silent: bool,
    /// When the request arrived, if the shell measures that.
    pub arrived: Option<Instant>,
}

impl OpenRequest {
    /// Returns the data of a decoded request, which has taken `bytes` from the shell's budget.
    pub fn new(header: &RequestHeader, request: &wire::Request, bytes: usize) -> OpenRequest {
        OpenRequest {
            version: header.version,
            correlation: header.correlation_id,
            bytes,
            fetch: matches!(header.api_key, ApiKey::Fetch | ApiKey::ShareFetch),
            silent: matches!(request, wire::Request::Produce(produce) if produce.acks == 0),
            arrived: None,
        }
    }

    /// Returns the data of an ApiVersions request that is too new. It is answered in version 0.
    pub fn of_unsupported_version(correlation: i32, bytes: usize) -> OpenRequest {
        OpenRequest { version: 0, correlation, bytes, ..OpenRequest::default() }
    }
}

/// Returns the response to ApiVersions, and the name and version of the client's software.
pub fn answer_versions(
    ask: &OpenRequest,
    request: &ApiVersionsRequest,
    rules: &Rules,
) -> (Response, String) {
    let response = rules
        .identity
        .as_ref()
        .and_then(|own| api_versions::misrouted(request, own))
        .unwrap_or_else(|| api_versions::answer(ask.version, request, &rules.itself))
        .into();

    let software = format!("{} {}", request.client_software_name, request.client_software_version);
    (response, software)
}
