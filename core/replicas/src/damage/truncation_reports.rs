//! Reports of the records that a start has truncated or missed: a line in the log, and a loss in
//! the ledger unless another replica had them.

use quipu_base::topic_names::CLUSTER_METADATA;
use quipu_log::log::Log;
use quipu_metadata::cluster::partition::PartitionState;
use quipu_protocol::ids::{BrokerId, LeaderEpoch, LogId, Offset};
use quipu_step::step_context::StepContext;
use quipu_storage::ops::{RecoveredLog, TailKind, TruncatedTail};

use crate::damage::loss_ledger::{Loss, LossLedger};
use crate::found_at_start::FoundAtStart;

/// What follows the description of a loss in the log.
const REMEDY: &str =
    "Records that another replica has are copied from there. Check the disk of this broker";

/// What the start has truncated from a log, until the replica leads.
#[derive(Debug, Default)]
pub(crate) struct StartTruncation {
    missing: Option<Missing>,
    /// The offset at which `--salvage` has truncated the log.
    pub(crate) salvaged_at: Option<Offset>,
}

/// Records that a log lacks. They are lost unless another replica has them.
#[derive(Debug)]
struct Missing {
    /// The offset at which the log has ended since.
    from: Offset,
    /// The stored high watermark.
    committed: Offset,
    /// The leader epoch in which the partition was last seen without a leader.
    leaderless_in: Option<LeaderEpoch>,
    loss: Loss,
}

impl Missing {
    fn new(from: Offset, committed: Offset, loss: Loss) -> Missing {
        Missing { from, committed, leaderless_in: None, loss }
    }
}

impl StartTruncation {
    /// Notes that this broker leads a log that ends at this offset. If the log has not grown since
    /// its truncation, no other replica had the records.
    pub(crate) fn leads(&mut self, ledger: &mut LossLedger, log: LogId, end: Offset) {
        if let Some(missing) = self.missing.take().filter(|missing| missing.from == end) {
            ledger.note_short_log(log, end, missing.loss);
        }
    }

    /// Follows a change of the partition. Once the log is in sync again after an election, it shows
    /// whether the winner had the committed records.
    pub(crate) fn partition_changed(
        &mut self,
        ledger: &mut LossLedger,
        me: BrokerId,
        state: &PartitionState,
        log: &Log,
    ) {
        let Some(missing) = &mut self.missing else { return };
        if state.leader.is_none() {
            missing.leaderless_in = Some(state.leader_epoch);
            return;
        }

        let Some(epoch) = missing.leaderless_in.take_if(|_| state.isr.contains(&me)) else {
            return;
        };
        let later = log.epochs().newest(usize::MAX).iter().find(|it| it.epoch > epoch);
        let kept = later.map_or(log.end(), |it| it.start);

        if let Some(Missing { from, mut loss, .. }) = self.missing.take_if(|it| kept < it.committed)
        {
            loss.description += &format!(". The partition went on from offset {kept}");
            loss.offsets = loss.offsets.saturating_add_signed(from.0 - kept.0);
            ledger.note_short_log(log.id(), from, loss);
        }
    }
}

impl FoundAtStart {
    /// Logs what recovery has found in the append journal and at the end of the metadata log.
    pub(crate) fn report_metadata_losses(
        &self,
        step: &mut StepContext,
        found: &RecoveredLog,
    ) -> StartTruncation {
        if let Some(file) = &self.damaged_journal {
            step.warn(format!("{}. {REMEDY}", journal_report(file)));
        }

        let mut truncation = StartTruncation::default();
        self.report_truncation(step, &mut truncation, CLUSTER_METADATA, found, Offset(0));
        truncation
    }

    /// Logs what recovery has truncated from a log, or what the log lacks below its stored high
    /// watermark or its synced end. Returns whether there is any such sign of a loss.
    pub(crate) fn report_truncation(
        &self,
        step: &mut StepContext,
        truncation: &mut StartTruncation,
        topic: &str,
        log: &RecoveredLog,
        high: Offset,
    ) -> bool {
        truncation.salvaged_at = log.is_salvaged.then_some(log.end);

        let name = format!("{topic}-{}", log.log.partition);
        let had =
            self.known_end(log.log, high).filter(|(end, _)| *end > log.end && log.damage.is_none());

        let description = match (&log.truncated, had) {
            (Some(tail), Some((end, state))) if end > tail.to => format!(
                "{name} is damaged at offset {}, and its records up to offset {} were {state}: {}",
                tail.from,
                end.0 - 1,
                truncated(tail)
            ),
            (Some(tail), _) if tail.kind != TailKind::Torn || had.is_some() => {
                format!("{name} is damaged at offset {}: {}", tail.from, truncated(tail))
            }
            (Some(tail), _) => {
                step.info(format!("{name} ends with an unfinished write: {}", truncated(tail)));
                return true;
            }
            (None, Some((end, state))) => {
                format!(
                    "{name} is too short: {} {state}, and lost by the disk",
                    offsets_were(log.end, end)
                )
            }
            (None, None) => return false,
        };

        step.warn(format!("{description}. {REMEDY}"));

        // Any power loss can leave a hole among unsynced batches. Health has a note about their file.
        if had.is_none() && log.truncated.as_ref().is_some_and(|it| it.kind == TailKind::Holed) {
            return true;
        }

        let description = description + &open_transactions(topic, log);
        let to = log.truncated.as_ref().map(|tail| tail.to).max(had.map(|(end, _)| end));
        let loss = Loss::new(log.log, topic, log.end..to.unwrap_or_default(), description);
        truncation.missing = Some(Missing::new(log.end, high, loss));

        true
    }

    /// Logs a partition that has no files, if it is known to have had records. Returns whether it
    /// is.
    pub(crate) fn report_missing(
        &self,
        step: &mut StepContext,
        truncation: &mut StartTruncation,
        topic: &str,
        log: LogId,
        high: Offset,
    ) -> bool {
        let Some((end, state)) = self.known_end(log, high) else { return false };

        let description = format!(
            "{topic}-{} has no files, but its records up to offset {} were {state}",
            log.partition,
            end.0 - 1
        );
        step.warn(format!("{description}. {REMEDY}"));
        let loss = Loss::new(log, topic, Offset(0)..end, description);
        truncation.missing = Some(Missing::new(Offset(0), high, loss));

        true
    }

    /// Returns the greatest end offset that a log is known to have had, and a word for the state of
    /// its records.
    fn known_end(&self, log: LogId, high: Offset) -> Option<(Offset, &'static str)> {
        match self.lost_end(log) {
            Some(synced) if synced.end > high => Some((synced.end, "synced")),
            _ => (high > Offset(0)).then_some((high, "committed")),
        }
    }

    /// Returns the end of the synced records that a log has lost for certain, given what recovery
    /// has truncated.
    pub(crate) fn synced_to(&self, log: LogId, tail: Option<&TruncatedTail>) -> Option<Offset> {
        // A batch whose header cannot be read had at least one record.
        let damaged = tail.filter(|tail| tail.kind == TailKind::Damaged);
        let damaged_to = damaged.map(|tail| tail.to.max(Offset(tail.from.0 + 1)));

        damaged_to.max(self.lost_end(log).map(|synced| synced.end))
    }

    /// Warns if the end of the metadata log was damaged, because elections then wait for all voters.
    pub(crate) fn warn_of_lost_metadata(&self, step: &mut StepContext) {
        if let Some(TruncatedTail { kind: TailKind::Damaged, file, .. }) = &self.metadata_tail {
            step.warn(format!(
                "this broker may have lost committed metadata, so it votes for no controller \
                 before it has heard from all other voters. If one of them is gone for good, \
                 remove {} and start this broker again",
                file.as_deref().unwrap_or("some files from its disk")
            ));
        }
    }
}

pub(crate) fn journal_report(file: &str) -> String {
    format!(
        "the append journal is damaged, so any partition on this broker may lack its newest \
         records: the journal is kept in {file}"
    )
}

/// Names a range of offsets as the subject of a sentence, with its verb.
pub(crate) fn offsets_were(from: Offset, to: Offset) -> String {
    match to.0 - from.0 {
        ..=0 => format!("everything from offset {from} on was"),
        1 => format!("offset {from} was"),
        _ => format!("offsets {from} to {} were", to.0 - 1),
    }
}

/// Returns a further sentence about a loss if it may include markers, or nothing.
fn open_transactions(topic: &str, log: &RecoveredLog) -> String {
    if log.producers.transactions().open().next().is_none() {
        return String::new();
    }
    if log.is_salvaged {
        return ". The transactions that were open there are aborted".to_owned();
    }

    format!(
        ". Transactions were open there, and their markers may be lost. Before their producers \
         run again, end them with `quipu txn abort --topic {topic} --partition {}`, or their next \
         commit includes aborted records",
        log.log.partition
    )
}

/// Describes which offsets were truncated, and where their bytes are.
fn truncated(tail: &TruncatedTail) -> String {
    let offsets = offsets_were(tail.from, tail.to);

    match &tail.file {
        Some(file) => format!("{offsets} truncated, and the bytes are kept in {file}"),
        None => format!("{offsets} truncated, and the disk had no room to keep the bytes"),
    }
}
