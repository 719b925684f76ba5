//! The transactions that hold back the last stable offset, and the aborted ones that consumers of
//! the tail must skip.
//!
//! Transactions concern several modules:
//!
//! | where | what |
//! |---|---|
//! | [`record::control`](quipu_protocol::record::control) | the format of markers |
//! | [`producer_state::transactions`](quipu_protocol::producer_state::transactions) | the open transaction of each producer; which epochs markers have fenced |
//! | here | the last stable offset; the aborted transactions in memory |
//! | [`Reader::aborted`](quipu_storage::Reader::aborted) | the aborted transactions on disk, with an index for each segment |
//!
//! To end a transaction, the broker checks the marker with [`ProducerTable::check_marker`], builds
//! it with [`Log::marker`](super::Log::marker), and appends it like any other batch. Storage
//! updates its index when it writes the batch, so there is no other operation to send.
//!
//! A fetch with `read_committed` reads up to the [last stable offset](super::Log::last_stable_offset). If
//! its records are held in the tail, the machine adds the aborted transactions from
//! [`Log::aborted`](super::Log::aborted). If they are on disk, the thread that reads them asks
//! `Reader::aborted` for the same range.

use std::collections::{BTreeSet, VecDeque};

use quipu_protocol::capacity;
use quipu_protocol::ids::Offset;
use quipu_protocol::producer_state::ProducerTable;
use quipu_protocol::record::control::AbortedTransaction;

/// The transactions of a log that matter now. Those that have ended on disk are found by
/// [`Reader::aborted`](quipu_storage::Reader::aborted).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Transactions {
    /// The first offsets of the transactions that are open, or whose marker is not committed yet
    /// (Kafka: `ongoingTxns` and `unreplicatedTxns`).
    pub(super) undecided: BTreeSet<Offset>,
    /// The markers that are not committed yet, each with the first offset of its transaction.
    pub(super) markers: VecDeque<(Offset, Offset)>,
    /// The aborted transactions whose marker is in the tail. The tail's limit bounds their number.
    pub(super) aborted: VecDeque<AbortedTransaction>,
}

impl Transactions {
    /// Returns the transactions of a recovered log, whose tail is empty.
    pub(super) fn recovered(producers: &ProducerTable) -> Transactions {
        let mut out = Transactions::default();
        out.learn(producers);
        out
    }

    /// Returns the first offset of the oldest transaction that holds back the last stable offset.
    pub(super) fn first_undecided(&self) -> Option<Offset> {
        self.undecided.first().copied()
    }

    fn learn(&mut self, producers: &ProducerTable) {
        let mut markers = Vec::new();
        for (first, marker) in producers.transactions().spans() {
            self.undecided.insert(first);
            markers.extend(marker.map(|marker| (marker, first)));
        }
        markers.sort_unstable();
        self.markers = markers.into();
    }

    /// Notes that everything below `high` is committed.
    pub(super) fn committed(&mut self, high: Offset) {
        while let Some((_, first)) = self.markers.pop_front_if(|(marker, _)| *marker < high) {
            self.undecided.remove(&first);
        }
        capacity::shrink(&mut self.markers);
    }

    /// Restores the state before the offset `to`. `producers` and the high watermark are already
    /// those of that state.
    pub(super) fn truncate(&mut self, to: Offset, producers: &ProducerTable, high: Offset) {
        self.undecided.clear();
        self.learn(producers);
        self.committed(high);
        while self.aborted.pop_back_if(|aborted| aborted.last_offset >= to).is_some() {}
    }

    /// Forgets the aborted transactions that no reader of the tail needs, now that the tail begins
    /// at `start`.
    pub(super) fn evict(&mut self, start: Offset) {
        while self.aborted.pop_front_if(|aborted| aborted.last_offset < start).is_some() {}
        capacity::shrink(&mut self.aborted);
    }
}
