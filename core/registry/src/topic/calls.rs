//! Requests to the brokers, and what their failures mean for a change.

use quipu_client::{CallError, Target, TopicPartition};
use quipu_protocol::time::Now;
use quipu_protocol::wire::{self, ErrorCode};

use crate::error::ApiError;
use crate::interface::{Effect, RegistrySettings};

/// The time limit of a request to a broker.
pub(crate) const CALL_MS: i64 = 4_000;

pub(crate) type Called = Result<wire::Response, CallError>;

/// What one step of the machine has at hand.
pub(crate) struct Step<'a> {
    pub(crate) now: Now,
    pub(crate) settings: &'a RegistrySettings,
    pub(crate) last_tag: &'a mut u64,
    pub(crate) out: &'a mut Vec<Effect>,
}

/// The topics of the registry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Topic {
    Schemas,
    /// The one with a copy of the highest id.
    Ids,
}

/// The reason why an attempt has failed.
#[derive(Debug)]
pub(crate) enum Failure {
    /// Another attempt may succeed.
    Passing(String),
    /// The registry's user lacks an ACL.
    Denied(String),
    Final(ApiError),
}

impl Step<'_> {
    /// Sends a request. Returns the tag of its result.
    pub(crate) fn call(&mut self, target: Target, request: impl Into<wire::Request>) -> u64 {
        *self.last_tag += 1;
        let tag = *self.last_tag;

        self.out.push(Effect::Call { tag, target, request: request.into(), timeout_ms: CALL_MS });
        tag
    }

    /// Returns the name of a topic.
    pub(crate) fn name(&self, topic: Topic) -> String {
        match topic {
            Topic::Schemas => self.settings.topic.clone(),
            Topic::Ids => self.settings.ids_topic(),
        }
    }

    /// Returns the leader of a topic's first partition, which has all records.
    pub(crate) fn leader(&self, topic: Topic) -> Target {
        Target::Leader(TopicPartition::new(self.name(topic), 0))
    }
}

impl Failure {
    pub(crate) fn incomplete() -> Failure {
        Failure::Passing("a broker's response lacks what was asked for".into())
    }

    pub(crate) fn into_text(self) -> String {
        match self {
            Failure::Passing(why) | Failure::Denied(why) => why,
            Failure::Final(error) => error.message,
        }
    }
}

/// Returns the response of a call that was to do something, as in "describe group g".
pub(crate) fn response(called: Called, doing: &str) -> Result<wire::Response, Failure> {
    called.map_err(|error| match &error {
        CallError::Unsupported(_) => {
            Failure::Final(ApiError::store(format!("cannot {doing}: {error}")))
        }
        CallError::Failed(failure) if failure.code.is_denial() => denied(doing),
        CallError::Failed(failure) if failure.connection.is_some() => Failure::Passing(format!(
            "cannot {doing}: {error}. If the listener needs TLS or SASL, check the registry's \
             --command-config, or quipu.schema.registry.client.config"
        )),
        CallError::Failed(_) | CallError::Unknown(_) => {
            Failure::Passing(format!("cannot {doing}: {error}"))
        }
    })
}

/// Checks the error code in such a response.
pub(crate) fn check(code: ErrorCode, doing: &str) -> Result<(), Failure> {
    let is_fenced = matches!(
        code,
        ErrorCode::PRODUCER_FENCED
            | ErrorCode::INVALID_PRODUCER_EPOCH
            | ErrorCode::INVALID_PRODUCER_ID_MAPPING
            | ErrorCode::INVALID_TXN_STATE
    );
    let why = || format!("cannot {doing}: {code}");

    match code {
        ErrorCode::NONE => Ok(()),
        _ if is_fenced => {
            Err(Failure::Passing("other instances keep writing at the same time".into()))
        }
        _ if code.is_denial() => Err(denied(doing)),
        ErrorCode::COORDINATOR_NOT_AVAILABLE => Err(Failure::Passing(format!(
            "{}. If that lasts, the cluster may have fewer brokers than \
             transaction.state.log.replication.factor or offsets.topic.replication.factor",
            why()
        ))),
        _ if code.retriable() => Err(Failure::Passing(why())),
        _ => Err(Failure::Final(ApiError::store(why()))),
    }
}

fn denied(doing: &str) -> Failure {
    Failure::Denied(format!("the registry's user may not {doing}; add an ACL for that"))
}
