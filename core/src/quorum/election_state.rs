//! The election state of a node: its epoch, and its vote and leader in that epoch.

use serde::{Deserialize, Serialize};

use crate::ids::{BrokerId, LeaderEpoch};
use crate::quorum::voters::Voter;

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

    /// Decodes the state. The error is a message for an operator.
    pub fn decode(bytes: &[u8]) -> Result<ElectionState, String> {
        match bytes.split_first() {
            Some((&FORMAT, body)) => postcard::from_bytes(body)
                .map_err(|e| format!("the election state cannot be read: {e}")),
            other => Err(format!(
                "the election state has format {:?}, this version reads {FORMAT}",
                other.map(|(format, _)| format)
            )),
        }
    }
}

/// The format of an encoded election state.
const FORMAT: u8 = 1;

/// The number of one write of the election state, counted in this run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct WriteId(pub u64);
