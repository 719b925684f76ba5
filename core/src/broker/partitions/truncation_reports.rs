//! Reports of truncated records that may have been acknowledged: a line in the log, and a finding
//! of the health check unless another replica had them.

use std::collections::BTreeMap;

use crate::broker::step_context::StepContext;
use crate::cluster::image::MetadataImage;
use crate::cluster::topic_names::CLUSTER_METADATA;
use crate::health::problem::Problem;
use crate::ids::{LogId, Offset};
use crate::storage::ops::{RecoveredLog, SyncedEnd, TailKind, TruncatedTail};

/// The most losses that the health check names.
const SHOWN: usize = 20;

/// What follows the description of a loss in the log.
const REMEDY: &str =
    "Records that another replica has are copied from there. Check the disk of this broker";

/// The signs of lost records that this run has found, in its own logs and in those of its leaders.
#[derive(Debug)]
pub(crate) struct Truncations {
    /// The truncated logs that have not taken a role yet.
    open: BTreeMap<LogId, Loss>,
    /// The descriptions of the losses in logs that have led afterwards.
    lost: BTreeMap<LogId, String>,
    /// The description of the records that were last taken out of each log because the cluster
    /// lacked them.
    diverged: BTreeMap<LogId, String>,
    /// The descriptions of the logs that are offline instead, because these records are known to be
    /// committed.
    ahead: BTreeMap<LogId, String>,
    /// The file that keeps a damaged append journal.
    journal: Option<String>,
    /// The bytes that were truncated at the end of the metadata log.
    metadata: Option<TruncatedTail>,
    /// The synced ends that logs did not reach at the start.
    lost_ends: BTreeMap<LogId, SyncedEnd>,
    /// The offsets at which `--salvage` has truncated logs that have not led since.
    pub(super) salvaged: BTreeMap<LogId, Offset>,
}

/// Records that a log may have lost.
#[derive(Debug)]
struct Loss {
    /// The offset at which the log has ended since.
    from: Offset,
    description: String,
}

impl Truncations {
    pub(crate) fn new(
        damaged_journal: Option<String>,
        lost_ends: BTreeMap<LogId, SyncedEnd>,
    ) -> Truncations {
        Truncations {
            open: BTreeMap::new(),
            lost: BTreeMap::new(),
            diverged: BTreeMap::new(),
            ahead: BTreeMap::new(),
            journal: damaged_journal,
            metadata: None,
            salvaged: BTreeMap::new(),
            lost_ends,
        }
    }

    /// Logs what recovery has truncated from a log, or what the log lacks below its stored high
    /// watermark or its synced end. Returns whether there is any such sign of a loss.
    pub(crate) fn found(
        &mut self,
        step: &mut StepContext,
        topic: &str,
        log: &RecoveredLog,
        high: Offset,
    ) -> bool {
        self.salvaged.extend(log.is_salvaged.then_some((log.log, log.end)));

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
        self.open.insert(log.log, Loss { from: log.end, description });

        true
    }

    /// Logs a partition that has no files, if it is known to have had records. Returns whether it
    /// is.
    pub(crate) fn missing(
        &mut self,
        step: &mut StepContext,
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
        self.open.insert(log, Loss { from: Offset(0), description });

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

    /// Returns the synced end that a log did not reach at the start.
    pub(crate) fn lost_end(&self, log: LogId) -> Option<SyncedEnd> {
        self.lost_ends.get(&log).copied()
    }

    /// Returns the end of the synced records that a log has lost for certain, given what recovery
    /// has truncated.
    pub(crate) fn synced_to(&self, log: LogId, tail: Option<&TruncatedTail>) -> Option<Offset> {
        // A batch whose header cannot be read had at least one record.
        let damaged = tail.filter(|tail| tail.kind == TailKind::Damaged);
        let damaged_to = damaged.map(|tail| tail.to.max(Offset(tail.from.0 + 1)));

        damaged_to.max(self.lost_end(log).map(|synced| synced.end))
    }

    /// Logs what recovery has found in the append journal and at the end of the metadata log.
    pub(crate) fn found_at_start(&mut self, step: &mut StepContext, metadata: &RecoveredLog) {
        if let Some(journal) = self.damaged_journal() {
            step.warn(format!("{journal}. {REMEDY}"));
        }

        self.metadata.clone_from(&metadata.truncated);
        self.found(step, CLUSTER_METADATA, metadata, Offset(0));
    }

    /// Warns if the end of the metadata log was damaged, because elections then wait for all voters.
    pub(crate) fn warn_of_lost_metadata(&self, step: &mut StepContext) {
        if let Some(TruncatedTail { kind: TailKind::Damaged, file, .. }) = &self.metadata {
            step.warn(format!(
                "this broker may have lost committed metadata, so it votes for no controller \
                 before it has heard from all other voters. If one of them is gone for good, \
                 remove {} and start this broker again",
                file.as_deref().unwrap_or("some files from its disk")
            ));
        }
    }

    /// Returns the bytes that were truncated at the end of the metadata log.
    pub(crate) fn of_metadata(&self) -> Option<&TruncatedTail> {
        self.metadata.as_ref()
    }

    fn damaged_journal(&self) -> Option<String> {
        let file = self.journal.as_ref()?;

        Some(format!(
            "the append journal is damaged, so any partition on this broker may lack its newest \
             records: the journal is kept in {file}"
        ))
    }

    /// Notes that this broker leads a log that ends at this offset. If the log has not grown since
    /// its truncation, no other replica had the records.
    pub(crate) fn leads(&mut self, log: LogId, end: Offset) {
        if let Some(loss) = self.open.remove(&log).filter(|loss| loss.from == end) {
            self.lost.insert(log, loss.description);
        }
    }

    /// Notes that this broker has truncated damaged records which no other replica has.
    pub(super) fn lost(&mut self, log: LogId, description: String) {
        self.lost.insert(log, description);
    }

    /// Notes that this broker has given up records which may have been acknowledged, and which the
    /// cluster lacks.
    pub(super) fn diverged(&mut self, log: LogId, description: String) {
        self.diverged.insert(log, description);
    }

    /// Notes that a log has committed records which its leader lacks.
    pub(crate) fn ahead(&mut self, log: LogId, description: String) {
        self.ahead.insert(log, description);
    }

    /// Returns whether a log has committed records which its leader lacks.
    pub(super) fn is_ahead(&self, log: LogId) -> bool {
        self.ahead.contains_key(&log)
    }

    /// Forgets a removed log.
    pub(crate) fn forget(&mut self, log: LogId) {
        self.open.remove(&log);
        self.lost.remove(&log);
        self.diverged.remove(&log);
        self.ahead.remove(&log);
        self.salvaged.remove(&log);
    }

    /// Returns the descriptions of the losses that no other replica has made up for. `logs` are
    /// those of this broker.
    pub(crate) fn problems(
        &self,
        image: &MetadataImage,
        mut logs: impl Iterator<Item = LogId>,
    ) -> Vec<Problem> {
        let is_only_copy =
            |log: LogId| image.partition(log).is_some_and(|state| state.replicas.len() == 1);
        let journal = self.damaged_journal().filter(|_| logs.any(is_only_copy));

        let named = |(log, report): (&LogId, &String)| {
            let topic = image.topic_by_id(log.topic);
            (topic.map(|topic| (topic.name.clone(), log.partition)), report.clone())
        };
        let lost =
            journal.map(|report| (None, report)).into_iter().chain(self.lost.iter().map(named));
        let ahead = self.ahead.iter().take(SHOWN).map(named);
        let diverged = self.diverged.iter().take(SHOWN).map(named);

        lost.take(SHOWN)
            .map(|(partition, report)| Problem::RecordsLost { partition, report })
            .chain(
                ahead.map(|(partition, report)| Problem::LeaderLacksRecords { partition, report }),
            )
            .chain(
                diverged.map(|(partition, report)| Problem::RecordsDiverged { partition, report }),
            )
            .collect()
    }

    /// Returns whether a log has committed records that its leader lacks.
    pub(crate) fn has_logs_ahead(&self) -> bool {
        !self.ahead.is_empty()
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
