//! A shard: one partition of `__transaction_state`, with the transactional ids that are stored
//! there.

use std::collections::BTreeMap;

use quipu_log::replica::divergence::OffsetAndEpoch;
use quipu_protocol::ids::{Offset, ProducerId};

use super::records;
use super::records::Id;
use super::state::{Partitions, Producer, Transaction, Verdict};
use crate::coordinator::timers::Alarms;
use crate::coordinator::uncommitted::Uncommitted;
use crate::coordinator::{CoordinatorRecord, Replicated, Unreadable};

/// A timer of a shard.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Alarm {
    /// The next ids of a loaded shard continue where the previous coordinator stopped.
    Resume,
    /// What comes next for this id, depending on its state: the transaction times out, markers are
    /// sent again, or the id expires.
    Id(Id),
}

/// Markers of one transaction, to be written by the leaders of these partitions.
///
/// The caller may split them by leader. Each part is reported back once, with the partitions that
/// failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Markers {
    /// The partition of `__transaction_state` that stores the transaction. Its leader epoch is the
    /// coordinator epoch of the markers.
    pub shard: i32,
    /// The transactional id.
    pub transactional_id: Id,
    /// A number that tells this transaction apart from others of the same id.
    pub number: u64,
    /// The producer in whose name the markers are written.
    pub producer: Producer,
    /// How the transaction ends.
    pub verdict: Verdict,
    /// The transaction version. From 2 on, a partition accepts a marker only if its epoch is later
    /// than that of the records (KIP-1228).
    pub transaction_version: i16,
    /// The partitions that need the marker.
    pub partitions: Partitions,
}

/// The markers of a transaction that are not confirmed yet.
#[derive(Debug)]
pub(crate) struct Ending {
    pub number: u64,
    /// The partitions that have not confirmed their marker.
    pub unwritten: Partitions,
    /// Those that could not write it. They are tried again when the timer of the id expires.
    pub failed: Partitions,
}

/// Where a transaction begins in its partitions, as their newest leaders have reported it.
pub(crate) type Begins = BTreeMap<(String, i32), OffsetAndEpoch>;

/// The state of one shard. `transactions` is hard state: only records change it.
#[derive(Debug, Default)]
pub(crate) struct Shard {
    pub transactions: BTreeMap<Id, Transaction>,
    /// The committed states of the ids whose newest state is not committed yet.
    pub uncommitted: Uncommitted<Id, Option<Transaction>>,
    pub alarms: Alarms<Alarm>,
    /// The markers of the transactions that are ending.
    pub endings: BTreeMap<Id, Ending>,
    /// The reports about ongoing transactions. Only a decision stores them.
    pub begins: BTreeMap<Id, Begins>,
    /// The last id that was resumed after loading.
    pub resumed: Option<Id>,
}

impl Replicated for Shard {
    fn apply(
        &mut self,
        record: &CoordinatorRecord,
        _transaction: Option<ProducerId>,
    ) -> Result<(), Unreadable> {
        let id = Id::from(records::read_key(&record.key)?);
        let before = match &record.value {
            Some(value) => self.transactions.insert(id.clone(), records::read(value)?),
            None => self.transactions.remove(&id),
        };

        self.uncommitted.change(id, || before);
        Ok(())
    }

    /// Does nothing: no transaction writes to `__transaction_state`.
    fn end_transaction(&mut self, _producer: ProducerId, _is_committed: bool) {}

    fn appended(&mut self, end: Offset) {
        self.uncommitted.appended(end);
    }

    fn committed(&mut self, high_watermark: Offset) {
        self.uncommitted.committed(high_watermark);
    }
}
