//! The one record of the losses that this broker has found. Health reports them until an operator
//! acknowledges them, so the record is stored: neither a restart nor an append ends a report.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use quipu_base::health::losses::{LOSSES_DESCRIBED, Losses, PARTITIONS_LISTED};
use quipu_base::health::problem::NamedPartition;
use quipu_protocol::ids::{LogId, Offset};
use serde::{Deserialize, Serialize};

/// Records that may have been acknowledged, and that their partition lacks now.
#[derive(Debug)]
pub(crate) struct Loss {
    /// The partition, unless the metadata or any log is concerned.
    pub(crate) partition: Option<NamedPartition>,
    /// The number of lost offsets, or 0 if it is not known.
    pub(crate) offsets: u64,
    pub(crate) description: String,
}

/// The contents of the file `losses`. The order of the fields is its format.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LossLedger {
    /// The number of losses that were ever noted.
    noted: u64,
    unacknowledged: Unacknowledged,

    // Later starts find the signs of a loss again. These fields say which signs were counted.
    /// The offset at which a start has found each log too short, until the log grows.
    short_logs: BTreeMap<LogId, Offset>,
    /// The end of the metadata at the last crash that has left a damaged journal.
    damaged_journal: Option<Offset>,
    /// The end of the last decision that has forced an election.
    forced_elections_to: Offset,

    #[serde(skip)]
    has_changed: bool,
}

#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Unacknowledged {
    count: u64,
    offsets: u64,
    of_unknown_extent: u64,
    partitions: BTreeSet<NamedPartition>,
    descriptions: Vec<(Option<String>, String)>,
}

impl Loss {
    /// Returns the loss of a partition's offsets `from..to`. If there are none, its extent is unknown.
    pub(crate) fn new(
        log: LogId,
        topic: &str,
        offsets: std::ops::Range<Offset>,
        description: String,
    ) -> Loss {
        Loss {
            partition: (log != LogId::METADATA).then(|| (topic.to_owned(), log.partition)),
            offsets: u64::try_from(offsets.end.0 - offsets.start.0).unwrap_or(0),
            description,
        }
    }

    fn of_broker(description: String) -> Loss {
        Loss { partition: None, offsets: 0, description }
    }
}

impl LossLedger {
    /// Reads the stored ledger. A damaged one may have had any loss.
    pub(crate) fn load(stored: Option<&Bytes>) -> LossLedger {
        let Some(stored) = stored else { return LossLedger::default() };

        postcard::from_bytes(stored).unwrap_or_else(|_| {
            let why = "Its file `losses` is damaged, so only its log says what it has lost before";
            let mut ledger = LossLedger::default();
            ledger.note(Loss::of_broker(why.to_owned()));
            ledger
        })
    }

    /// Returns the contents of the file, once after each change.
    #[inline]
    pub(crate) fn take_changed(&mut self) -> Option<Bytes> {
        std::mem::take(&mut self.has_changed).then(|| self.encode())
    }

    pub(crate) fn encode(&self) -> Bytes {
        postcard::to_stdvec(self).expect("plain values always encode").into()
    }

    pub(crate) fn note(&mut self, loss: Loss) {
        let all = &mut self.unacknowledged;
        all.count += 1;
        all.offsets = all.offsets.saturating_add(loss.offsets);
        all.of_unknown_extent += u64::from(loss.offsets == 0);

        if all.descriptions.len() < LOSSES_DESCRIBED {
            let topic = loss.partition.as_ref().map(|(topic, _)| topic.clone());
            all.descriptions.push((topic, loss.description));
        }
        all.partitions.extend(loss.partition);

        self.noted += 1;
        self.has_changed = true;
    }

    /// Notes what a start has found missing after the `end` of a log, unless an earlier one has.
    pub(crate) fn note_short_log(&mut self, log: LogId, end: Offset, loss: Loss) {
        if self.short_logs.insert(log, end) != Some(end) {
            self.note(loss);
        }
    }

    /// Notes that a log is on disk up to an offset. If it is found too short again, that is a new loss.
    #[inline]
    pub(crate) fn log_flushed(&mut self, log: LogId, end: Offset) {
        if self.short_logs.get(&log).is_some_and(|short| *short < end) {
            self.forget_log(log);
        }
    }

    /// Forgets the signs in a log that is removed. Its losses stay.
    pub(crate) fn forget_log(&mut self, log: LogId) {
        self.has_changed |= self.short_logs.remove(&log).is_some();
    }

    /// Notes the damaged journal of the crash at an offset of the metadata, unless a start has.
    pub(crate) fn note_damaged_journal(&mut self, crashed_at: Offset, description: String) {
        if self.damaged_journal.replace(crashed_at) != Some(crashed_at) {
            self.note(Loss::of_broker(description));
        }
    }

    /// Returns whether the forced elections of the decision that ends at an offset were noted.
    pub(crate) fn has_elections_to(&self, end: Offset) -> bool {
        end <= self.forced_elections_to
    }

    /// Notes the losses of a decision that forces elections.
    pub(crate) fn note_elections(&mut self, end: Offset, losses: impl Iterator<Item = Loss>) {
        self.forced_elections_to = end;
        losses.for_each(|loss| self.note(loss));
    }

    /// Returns the losses that no operator has acknowledged.
    pub(crate) fn report(&self) -> Option<Losses> {
        let all = &self.unacknowledged;

        (all.count > 0).then(|| Losses {
            newest: self.noted,
            count: all.count,
            offsets: all.offsets,
            of_unknown_extent: all.of_unknown_extent,
            partition_count: all.partitions.len() as u64,
            partitions: all.partitions.iter().take(PARTITIONS_LISTED).cloned().collect(),
            descriptions: all.descriptions.clone(),
        })
    }

    /// Returns the number of the newest loss.
    pub(crate) fn newest(&self) -> u64 {
        self.noted
    }

    /// Ends the report of all losses so far.
    pub(crate) fn acknowledge(&mut self) {
        self.unacknowledged = Unacknowledged::default();
    }
}

#[cfg(test)]
mod tests {
    use quipu_protocol::ids::TopicId;

    use super::*;

    fn log(partition: i32) -> LogId {
        LogId { topic: TopicId([1; 16]), partition }
    }

    fn find_short(ledger: &mut LossLedger, partition: i32) {
        let loss = Loss::new(log(partition), "t", Offset(1)..Offset(5), "short".into());
        ledger.note_short_log(log(partition), Offset(1), loss);
    }

    fn restarted(ledger: &LossLedger) -> LossLedger {
        LossLedger::load(Some(&ledger.encode()))
    }

    #[test]
    fn report_is_bounded_and_counts_all() {
        let mut ledger = LossLedger::default();
        (0..1_500).for_each(|partition| find_short(&mut ledger, partition));

        let report = restarted(&ledger).report().unwrap();
        assert_eq!((report.count, report.partition_count, report.offsets), (1_500, 1_500, 6_000));
        assert_eq!(report.partitions.len(), PARTITIONS_LISTED);
        assert_eq!(report.descriptions.len(), LOSSES_DESCRIBED);
    }

    #[test]
    fn signs_of_an_acknowledged_loss_count_again_only_after_the_log_has_grown() {
        let mut ledger = LossLedger::default();
        find_short(&mut ledger, 0);
        ledger.acknowledge();

        let mut ledger = restarted(&ledger);
        find_short(&mut ledger, 0);
        assert_eq!(ledger.report(), None);

        ledger.log_flushed(log(0), Offset(2));
        find_short(&mut ledger, 0);
        assert_eq!(ledger.report().map(|report| (report.newest, report.count)), Some((2, 1)));
    }

    #[test]
    fn damaged_file_is_reported() {
        assert_eq!(LossLedger::load(None).report(), None);
        assert!(LossLedger::load(Some(&Bytes::new())).report().is_some());
    }

    #[test]
    fn format_1_is_frozen() {
        let mut ledger = LossLedger::default();
        find_short(&mut ledger, 3);

        let expected = [
            &b"\x01\x01\x04\x00\x01\x01t\x06\x01\x01\x01t\x05short\x01"[..],
            &[1; 16],
            b"\x06\x02\x00\x00",
        ];
        assert_eq!(ledger.encode(), expected.concat());
    }
}
