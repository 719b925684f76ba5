//! Requests that may have to wait for a producer id.

use quipu_base::caller::ReplyTo;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::end_txn::EndTxnRequest;
use quipu_protocol::wire::messages::init_producer_id::InitProducerIdRequest;
use quipu_protocol::wire::version_flags::VersionFlags;

use super::error_responses::{end_failed, init_failed};
use crate::coordinator::Answer;

/// A request that may have to wait for a producer id.
#[derive(Debug)]
pub(crate) struct WaitingRequest {
    pub to: ReplyTo,
    pub version_flags: VersionFlags,
    pub request: Request,
}

/// The request.
#[derive(Debug)]
pub(crate) enum Request {
    Init(InitProducerIdRequest),
    End(EndTxnRequest),
}

impl WaitingRequest {
    /// Returns the transactional id in the request.
    pub(crate) fn transactional_id(&self) -> &str {
        match &self.request {
            Request::Init(request) => request.transactional_id.as_deref().unwrap_or(""),
            Request::End(request) => &request.transactional_id,
        }
    }

    /// Returns the answer that refuses the request.
    pub(crate) fn refused(self, error: ErrorCode) -> Answer {
        let response = match self.request {
            Request::Init(_) => init_failed(self.version_flags.txn_error(error)).into(),
            Request::End(_) => end_failed(self.version_flags.txn_error(error)).into(),
        };
        Answer { to: self.to, response, after: Vec::new() }
    }
}
