//! A read-only view of transactional ids for checkers in tests. Requests are not answered from it.

use super::state::{Partitions, Producer};
use super::{Transactions, Verdict};
use crate::transaction::state::Status;

/// The current state of a transactional id in its coordinator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransactionView {
    /// The transactional id.
    pub id: String,
    /// Its state, named as in Kafka.
    pub state: &'static str,
    /// The producer in whose name markers are written.
    pub producer: Producer,
    /// How its last transaction ends or has ended, if it does.
    pub verdict: Option<Verdict>,
    /// The partitions of the transaction. It is empty once all have their markers.
    pub partitions: Partitions,
}

impl Transactions {
    /// Returns the transactional ids of all shards that are led here, ordered by shard and id.
    pub fn view(&self) -> Vec<TransactionView> {
        let all = self.shards.led().flat_map(|shard| &self.shards.state(shard).transactions);
        let view = all.map(|(id, known)| TransactionView {
            id: id.to_string(),
            state: known.status.name(),
            producer: known.producer,
            verdict: match known.status {
                Status::Prepared(verdict) | Status::Complete(verdict) => Some(verdict),
                Status::Empty | Status::Ongoing => None,
            },
            partitions: known.partitions.clone(),
        });

        view.collect()
    }
}
