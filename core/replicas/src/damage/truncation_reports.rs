//! Reports of truncated records that may have been acknowledged: a line in the log, and a finding
//! of the health check unless another replica had them.

use quipu_base::health::problem::Problem;
use quipu_base::topic_names::CLUSTER_METADATA;
use quipu_log::log::Log;
use quipu_metadata::Metadata;
use quipu_metadata::cluster::partition::PartitionState;
use quipu_protocol::ids::{BrokerId, LeaderEpoch, LogId, Offset};
use quipu_step::step_context::StepContext;
use quipu_storage::ops::{RecoveredLog, TailKind, TruncatedTail};

use crate::Replicas;
use crate::condition::Condition;
use crate::replica::Replica;
use crate::startup::FoundAtStart;

/// The most losses that the health check names.
const SHOWN: usize = 20;

/// What follows the description of a loss in the log.
const REMEDY: &str =
    "Records that another replica has are copied from there. Check the disk of this broker";

/// The signs that one log has lost records in this run.
#[derive(Debug, Default)]
pub(crate) struct Losses {
    /// What the start has truncated, until the replica leads.
    at_start: Option<Loss>,
    /// The description of records that no other replica had.
    pub(crate) lost: Option<String>,
    /// The description of the records that were last taken out because the cluster lacked them.
    pub(crate) diverged: Option<String>,
    /// The offset at which `--salvage` has truncated the log, until it leads.
    pub(crate) salvaged_at: Option<Offset>,
}

/// Records that a log may have lost.
#[derive(Debug)]
struct Loss {
    /// The offset at which the log has ended since.
    from: Offset,
    /// The stored high watermark.
    committed: Offset,
    /// The leader epoch in which the partition was last seen without a leader.
    leaderless_in: Option<LeaderEpoch>,
    description: String,
}

impl Loss {
    fn new(from: Offset, committed: Offset, description: String) -> Loss {
        Loss { from, committed, leaderless_in: None, description }
    }
}

impl Losses {
    /// Notes that this broker leads a log that ends at this offset. If the log has not grown since
    /// its truncation, no other replica had the records.
    pub(crate) fn leads(&mut self, end: Offset) {
        if let Some(loss) = self.at_start.take().filter(|loss| loss.from == end) {
            self.lost = Some(loss.description);
        }
    }

    /// Follows a change of the partition. Once the log is in sync again after an election, it shows
    /// whether the winner had the committed records.
    pub(crate) fn partition_changed(&mut self, me: BrokerId, state: &PartitionState, log: &Log) {
        let Some(loss) = &mut self.at_start else { return };
        if state.leader.is_none() {
            loss.leaderless_in = Some(state.leader_epoch);
            return;
        }

        let Some(epoch) = loss.leaderless_in.take_if(|_| state.isr.contains(&me)) else { return };
        let later = log.epochs().newest(usize::MAX).iter().find(|it| it.epoch > epoch);
        let kept = later.map_or(log.end(), |it| it.start);

        if kept < loss.committed {
            self.lost =
                Some(format!("{}. The partition went on from offset {kept}", loss.description));
        }
    }
}

impl Replicas {
    /// Returns the losses that no other replica has made up for, and the logs that are ahead of their leaders.
    pub(crate) fn loss_problems(&self, metadata: &Metadata) -> Vec<Problem> {
        let is_only_copy = |it: &Replica| {
            metadata.image().partition(it.log.id()).is_some_and(|state| state.replicas.len() == 1)
        };
        let journal = self.found.journal_report().filter(|_| self.iter().any(is_only_copy));

        let name = |it: &Replica| Some((it.topic.clone(), it.log.id().partition));
        let all = || {
            let of_metadata = self.metadata_replica.iter().map(|it| (None, &it.losses));
            of_metadata.chain(self.partitions.values().map(|it| (Some(it), &it.losses)))
        };

        let lost = all()
            .filter_map(|(replica, losses)| Some((losses.lost.clone()?, replica.and_then(name))));
        let lost = journal.map(|report| (report, None)).into_iter().chain(lost);
        let lost = lost.map(|(report, partition)| Problem::RecordsLost { partition, report });

        let ahead = self.partitions.values().filter_map(|replica| {
            let Condition::AheadOfLeader { why, .. } = &replica.condition else { return None };
            let report = format!("{replica} is offline: {why}");
            Some(Problem::LeaderLacksRecords { partition: name(replica), report })
        });
        let diverged = all().filter_map(|(replica, losses)| {
            let report = losses.diverged.clone()?;
            Some(Problem::RecordsDiverged { partition: replica.and_then(name), report })
        });

        lost.take(SHOWN).chain(ahead.take(SHOWN)).chain(diverged.take(SHOWN)).collect()
    }
}

impl FoundAtStart {
    /// Logs what recovery has found in the append journal and at the end of the metadata log.
    pub(crate) fn report_metadata_losses(
        &self,
        step: &mut StepContext,
        found: &RecoveredLog,
    ) -> Losses {
        if let Some(journal) = self.journal_report() {
            step.warn(format!("{journal}. {REMEDY}"));
        }

        let mut losses = Losses::default();
        self.report_truncation(step, &mut losses, CLUSTER_METADATA, found, Offset(0));
        losses
    }

    /// Logs what recovery has truncated from a log, or what the log lacks below its stored high
    /// watermark or its synced end. Returns whether there is any such sign of a loss.
    pub(crate) fn report_truncation(
        &self,
        step: &mut StepContext,
        losses: &mut Losses,
        topic: &str,
        log: &RecoveredLog,
        high: Offset,
    ) -> bool {
        losses.salvaged_at = log.is_salvaged.then_some(log.end);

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

        let description = description + &open_transactions(topic, log);
        losses.at_start = Some(Loss::new(log.end, high, description));

        true
    }

    /// Logs a partition that has no files, if it is known to have had records. Returns whether it
    /// is.
    pub(crate) fn report_missing(
        &self,
        step: &mut StepContext,
        losses: &mut Losses,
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
        losses.at_start = Some(Loss::new(Offset(0), high, description));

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

    fn journal_report(&self) -> Option<String> {
        let file = self.damaged_journal.as_ref()?;

        Some(format!(
            "the append journal is damaged, so any partition on this broker may lack its newest \
             records: the journal is kept in {file}"
        ))
    }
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
