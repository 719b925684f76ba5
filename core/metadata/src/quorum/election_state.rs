//! The election state of a node: its epoch, and its vote and leader in that epoch.

use quipu_protocol::ids::{BrokerId, LeaderEpoch};
use serde::{Deserialize, Serialize};

use crate::quorum::voter_set::Voter;

/// The election state (Kafka: `quorum-state`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ElectionState {
    /// The newest epoch that this node knows.
    pub epoch: LeaderEpoch,
    /// The candidate that it has voted for in this epoch.
    pub voted: Option<Voter>,
    /// The leader of this epoch.
    pub leader: Option<BrokerId>,
}

impl ElectionState {
    /// Encodes the state for the disk.
    pub fn encode(&self) -> Vec<u8> {
        postcard::to_extend(self, vec![FORMAT]).expect("plain values always encode")
    }

    /// Decodes the state.
    pub fn decode(bytes: &[u8]) -> Result<ElectionState, ElectionStateError> {
        match bytes.split_first() {
            Some((&FORMAT, body)) => {
                postcard::from_bytes(body).map_err(ElectionStateError::Malformed)
            }
            other => Err(ElectionStateError::UnknownFormat(other.map(|(format, _)| *format))),
        }
    }
}

/// The reason why bytes are not an election state.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ElectionStateError {
    /// The state has this unknown format, or is empty.
    #[error("the election state has format {0:?}, this version reads {FORMAT}")]
    UnknownFormat(Option<u8>),
    /// The bytes do not fit their format.
    #[error("the election state cannot be read: {0}")]
    Malformed(postcard::Error),
}

/// The format of an encoded election state.
const FORMAT: u8 = 1;

/// The number of one write of the election state, counted in this run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct WriteId(pub u64);
