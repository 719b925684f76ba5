//! An operator's slip after the load: the registry's topic is deleted, and a running instance writes
//! it back. Claim H19 then expects every answered schema in it. In between, an instance that
//! remembers nothing may give out an id, which must be a new one.

use quipu_client::{Command, Target};
use quipu_protocol::wire::messages::delete_topics::{DeleteTopicState, DeleteTopicsRequest};

use super::Env;
use super::registry_instance::Answered;
use crate::history::schemas::SCHEMAS_TOPIC;

/// The tag of the call that deletes the topic.
pub(super) const DELETION: u64 = 1;

/// How far the operator has come.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum WriteBack {
    /// The instance reads what the others have written.
    CatchUp,
    Deleting,
    /// A new instance registers a schema.
    Newcomer {
        is_in_doubt: bool,
    },
    /// A request that has failed may have written all.
    Writing {
        is_in_doubt: bool,
    },
    Done,
}

impl WriteBack {
    /// Returns the request that the instance gets next.
    pub(super) fn request(self) -> Option<&'static str> {
        match self {
            WriteBack::CatchUp => Some("GET /health/ready"),
            WriteBack::Writing { .. } => Some("POST /write-back"),
            WriteBack::Deleting | WriteBack::Newcomer { .. } | WriteBack::Done => None,
        }
    }

    /// Returns the stage after the instance's answer.
    pub(super) fn after(self, env: &mut Env<'_>, answer: Answered) -> WriteBack {
        match (self, answer) {
            (WriteBack::CatchUp, Ok(_)) => {
                delete_topic(env);
                WriteBack::Deleting
            }
            (WriteBack::Writing { is_in_doubt }, Ok(json))
                if json["left"] == 0 && (json["written"] != 0 || is_in_doubt) =>
            {
                WriteBack::Done
            }
            (WriteBack::Writing { .. }, Err(_)) => WriteBack::Writing { is_in_doubt: true },
            _ => self,
        }
    }
}

fn delete_topic(env: &mut Env<'_>) {
    let topics = vec![DeleteTopicState { name: Some(SCHEMAS_TOPIC.into()), ..Default::default() }];
    let request = DeleteTopicsRequest { topics, timeout_ms: 5_000, ..Default::default() }.into();

    env.history.schemas.is_topic_deleted = true;
    env.commands.push(Command::Call {
        tag: DELETION,
        target: Target::Controller,
        request,
        timeout_ms: 10_000,
    });
}
