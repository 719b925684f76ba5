//! Traffic for the tests of the claims about connections.

use bytes::Bytes;
use quipu_base::caller::Client;
use quipu_base::request::OpenRequest;
use quipu_base::sasl::FrameAction;
use quipu_base::security::quotas::{Entity, Name, QuotaType, Rate};
use quipu_base::security::state::{SecurityRecord, SecurityState};
use quipu_protocol::ids::ConnId;
use quipu_protocol::time::Instant;
use quipu_protocol::wire::messages::fetch::{FetchResponse, FetchableTopicResponse, PartitionData};
use quipu_protocol::wire::messages::sasl_authenticate::{
    SaslAuthenticateRequest, SaslAuthenticateResponse,
};
use quipu_protocol::wire::messages::sasl_handshake::SaslHandshakeRequest;
use quipu_protocol::wire::{Records, Response};

use super::{ConnectionClaim, Finding, Spot, Traffic};
use crate::world::logins::encode;

/// A claim that watches one connection of a ready broker.
pub(super) struct Bench<C> {
    claim: C,
    pub(super) now_ms: u64,
    pub(super) security: SecurityState,
}

impl<C: ConnectionClaim> Bench<C> {
    pub(super) fn new(claim: C) -> Bench<C> {
        Bench { claim, now_ms: 0, security: SecurityState::default() }
    }

    /// Sets or removes a quota of the user alice.
    pub(super) fn set_quota(&mut self, kind: QuotaType, rate: Option<f64>) {
        let alice = Entity([Name::Exact("alice".into()), Name::Absent, Name::Absent]);
        self.security.apply(&SecurityRecord::QuotaSet(alice, kind, rate.map(Rate)));
    }

    pub(super) fn see(&mut self, traffic: &Traffic<'_>) -> Result<Finding, String> {
        let now = Instant(self.now_ms * 1_000);
        self.claim.check(
            &Spot { conn: ConnId(1), now, security: &self.security, is_ready: true },
            traffic,
        )
    }

    pub(super) fn checked(&mut self, frame: &Bytes, step: &FrameAction) -> Result<Finding, String> {
        self.see(&Traffic::Checked { frame, step })
    }

    pub(super) fn read(
        &mut self,
        user: &str,
        frame: &Bytes,
        wait_ms: i32,
    ) -> Result<Finding, String> {
        self.see(&Traffic::Read { client: &client(user), frame, wait_ms })
    }

    /// Reads a request, and admits it after its wait.
    pub(super) fn request(
        &mut self,
        user: &str,
        frame: &Bytes,
        wait_ms: i32,
    ) -> Result<Finding, String> {
        self.read(user, frame, wait_ms)?;
        self.now_ms += wait_ms as u64;
        self.see(&Traffic::Admitted)
    }

    pub(super) fn sent(
        &mut self,
        user: &str,
        response: &Response,
        throttle_ms: i32,
    ) -> Result<Finding, String> {
        self.see(&Traffic::Sent { client: &client(user), response, throttle_ms })
    }
}

fn client(user: &str) -> Client {
    Client { user: Some(user.into()), ..Client::default() }
}

pub(super) fn handshake(mechanism: &str) -> Bytes {
    encode(&SaslHandshakeRequest { mechanism: mechanism.into() }.into())
}

pub(super) fn message(text: &'static str) -> Bytes {
    encode(&SaslAuthenticateRequest { auth_bytes: text.into() }.into())
}

pub(super) fn accepted() -> FrameAction {
    FrameAction::Reply(OpenRequest::default(), SaslAuthenticateResponse::default().into())
}

pub(super) fn refused() -> FrameAction {
    FrameAction::Fail(String::new(), None)
}

/// Returns a frame of this size with the API key of Produce.
pub(super) fn produce(bytes: usize) -> Bytes {
    vec![0; bytes].into()
}

/// Returns a frame with the API key of Fetch.
pub(super) fn fetch() -> Bytes {
    vec![0, 1].into()
}

/// Returns a fetch response with so many bytes of records.
pub(super) fn fetched(bytes: usize) -> Response {
    let records = Some(Records::Held(vec![vec![0; bytes].into()]));
    let partitions = vec![PartitionData { records, ..Default::default() }];
    let responses = vec![FetchableTopicResponse { partitions, ..Default::default() }];

    FetchResponse { responses, ..Default::default() }.into()
}
