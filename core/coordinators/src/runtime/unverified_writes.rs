//! Writes of transactions that wait until the transaction's coordinator confirms that their
//! partitions belong to it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use quipu_protocol::ids::{ConnId, Offset, ProducerId};
use quipu_protocol::time::Instant;
use quipu_protocol::wire::messages::txn_offset_commit::TxnOffsetCommitRequest;
use quipu_step::interface::Produce;

use crate::runtime::node::Requester;

/// A partition, by topic name and index.
pub(crate) type TopicPartition = (String, i32);

/// A request that writes in a transaction.
#[derive(Debug)]
pub(crate) enum TxnWrite {
    /// Records.
    Produce(Requester, Produce),
    /// Offsets of a group.
    Offsets(Requester, TxnOffsetCommitRequest),
}

impl TxnWrite {
    /// Returns the transactional id.
    pub(crate) fn transactional_id(&self) -> &str {
        match self {
            TxnWrite::Produce(_, produce) => produce.transactional_id.as_deref().unwrap_or(""),
            TxnWrite::Offsets(_, request) => &request.transactional_id,
        }
    }

    pub(crate) fn requester(&self) -> &Requester {
        match self {
            TxnWrite::Produce(from, _) | TxnWrite::Offsets(from, _) => from,
        }
    }
}

/// What the coordinator is asked to confirm.
#[derive(Debug)]
pub(crate) struct TransactionCheck {
    /// The producer id and epoch of the writes.
    pub(crate) producer: (ProducerId, i16),
    /// The partitions. Each has the offset of the producer's last marker there: if another one
    /// arrives before the response, the transaction that was confirmed is over.
    pub(crate) partitions: BTreeMap<TopicPartition, Option<Offset>>,
}

/// A write that waits for the coordinator, and the writes of the same transactional id that arrived
/// since. These wait too, so that the batches of a producer stay in order. The limits of their
/// connections bound their number.
#[derive(Debug)]
pub(crate) struct Verification {
    pub(crate) question: TransactionCheck,
    /// How often the coordinator was asked before.
    pub(crate) attempts: u32,
    /// The write, or `None` if its connection is closed.
    pub(crate) write: Option<TxnWrite>,
    pub(crate) behind: VecDeque<TxnWrite>,
}

/// The writes that wait, by transactional id.
#[derive(Debug, Default)]
pub(crate) struct UnverifiedWrites {
    by_id: BTreeMap<String, Verification>,
    /// The times at which coordinators are asked again.
    postponed: BTreeSet<(Instant, String)>,
}

impl UnverifiedWrites {
    /// Lets a write wait behind another one of the same transactional id. Returns it if there is
    /// none.
    pub(crate) fn queue(&mut self, write: TxnWrite) -> Option<TxnWrite> {
        match self.by_id.get_mut(write.transactional_id()) {
            Some(first) => {
                first.behind.push_back(write);
                None
            }
            None => Some(write),
        }
    }

    /// Lets a write wait for the coordinator.
    pub(crate) fn wait(&mut self, write: TxnWrite, question: TransactionCheck, attempts: u32) {
        let id = write.transactional_id().to_owned();
        let write = Some(write);
        let behind = VecDeque::new();
        self.by_id.insert(id, Verification { question, attempts, write, behind });
    }

    /// Lets a write wait until its coordinator is asked again.
    pub(crate) fn postpone(&mut self, id: &str, verification: Verification, until: Instant) {
        self.by_id.insert(id.to_owned(), verification);
        self.postponed.insert((until, id.to_owned()));
    }

    /// Returns when a coordinator is asked again.
    pub(crate) fn next_retry(&self) -> Option<Instant> {
        self.postponed.first().map(|(at, _)| *at)
    }

    /// Removes and returns a write whose coordinator is asked again now.
    pub(crate) fn next_due(&mut self, now: Instant) -> Option<Verification> {
        while self.next_retry().is_some_and(|at| at <= now) {
            let (_, id) = self.postponed.pop_first()?;
            if let Some(verification) = self.take(&id) {
                return Some(verification);
            }
        }
        None
    }

    /// Removes and returns the write that waits for the coordinator, with those behind it.
    pub(crate) fn take(&mut self, transactional_id: &str) -> Option<Verification> {
        self.by_id.remove(transactional_id)
    }

    /// Forgets the writes of a closed connection.
    pub(crate) fn gone(&mut self, conn: ConnId) {
        for verification in self.by_id.values_mut() {
            verification.write.take_if(|write| write.requester().to.is_on(conn));
            verification.behind.retain(|write| !write.requester().to.is_on(conn));
        }
    }
}
