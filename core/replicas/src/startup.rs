//! What a start has found on the disks, and the opening of the partitions at its end.

use std::collections::BTreeMap;

use quipu_log::log::Log;
use quipu_metadata::Metadata;
use quipu_metadata::cluster::log_comparison;
use quipu_protocol::ids::{LeaderEpoch, LogDirId, LogId, Offset};
use quipu_step::interface::Note;
use quipu_step::step_context::StepContext;
use quipu_storage::ops::{Crash, Recovered, RecoveredLog, SyncedEnd, TailKind, TruncatedTail};

use crate::cleanup::collector;
use crate::damage::scrubber;
use crate::disks::log_placement;
use crate::replica::{NO_ROLE, Replica};
use crate::{Replicas, periodic_tasks, roles};

/// What the start has found: the logs until they are opened, and the signs of a crash or a loss.
#[derive(Debug, Default)]
pub struct FoundAtStart {
    /// The logs that are not open yet.
    pub(crate) logs: BTreeMap<LogId, RecoveredLog>,
    /// Whether the partitions are being opened.
    pub(crate) is_opening: bool,
    /// The high watermarks that an earlier run stored, of logs that are not open.
    pub(crate) high_watermarks: BTreeMap<LogId, Offset>,
    /// The damage that reads of an earlier run have met, until the logs are opened.
    unreadable: BTreeMap<LogId, String>,
    /// The crash before this run, until no election depends on it any more.
    pub(crate) crash: Option<Crash>,
    /// The replicas that were opened after it. Each one's own state says whether it is verified.
    pub(crate) unverified: Vec<LogId>,
    /// The directories that it has spared: only others had failed, or were away at an orderly stop.
    pub(crate) intact_dirs: Vec<LogDirId>,
    /// Whether this run has begun on a copy of a directory.
    is_copy: bool,

    /// The file that keeps a damaged append journal.
    pub(crate) damaged_journal: Option<String>,
    /// The bytes that were truncated at the end of the metadata log.
    pub(crate) metadata_tail: Option<TruncatedTail>,
    /// The synced ends that logs did not reach.
    lost_ends: BTreeMap<LogId, SyncedEnd>,
}

impl FoundAtStart {
    pub(crate) fn new(found: &mut Recovered, intact_dirs: Vec<LogDirId>) -> FoundAtStart {
        FoundAtStart {
            logs: std::mem::take(&mut found.logs).into_iter().map(|it| (it.log, it)).collect(),
            high_watermarks: std::mem::take(&mut found.marks),
            unreadable: std::mem::take(&mut found.unreadable),
            crash: found.crash,
            intact_dirs,
            is_copy: found.is_copy,
            damaged_journal: found.damaged_journal.take(),
            lost_ends: std::mem::take(&mut found.lost_ends),
            ..FoundAtStart::default()
        }
    }

    /// Returns the logs that are not open yet.
    pub fn logs(&self) -> impl Iterator<Item = &RecoveredLog> {
        self.logs.values()
    }

    /// Returns how the end of the metadata log was truncated, if it was.
    pub fn metadata_tail(&self) -> Option<TailKind> {
        self.metadata_tail.as_ref().map(|tail| tail.kind)
    }

    /// Returns whether the logs are copies that have not been compared.
    pub fn is_copy(&self) -> bool {
        self.is_copy && self.has_crashed()
    }

    /// Returns whether this run has begun on a copy of a directory.
    pub fn has_begun_on_copy(&self) -> bool {
        self.is_copy
    }

    /// Returns whether the broker has crashed since its logs were last verified.
    pub fn has_crashed(&self) -> bool {
        self.crash.is_some()
    }

    /// Notes that the metadata log is set aside.
    pub(crate) fn metadata_lost(&mut self) {
        self.crash.get_or_insert_default().has_lost_metadata = true;
        self.intact_dirs.clear();
    }

    /// Returns whether the metadata log was set aside, in this run or in one that ended before it
    /// was ready.
    pub fn has_lost_metadata(&self) -> bool {
        self.crash.is_some_and(|crash| crash.has_lost_metadata)
    }

    /// Returns the synced end that a log did not reach at the start.
    pub fn lost_end(&self, log: LogId) -> Option<SyncedEnd> {
        self.lost_ends.get(&log).copied()
    }

    /// Returns what the crash may have done to a partition, given its directory if it has a placement.
    /// `synced_to` is the end of the synced records that it has lost for certain.
    fn after_crash(
        &self,
        dir: Option<LogDirId>,
        is_truncated: bool,
        synced_to: Option<Offset>,
    ) -> Option<log_comparison::Condition> {
        use log_comparison::Condition;

        let crash = self.crash.as_ref()?;
        match synced_to {
            _ if self.is_copy => Some(Condition::Copied),
            Some(end) => Some(Condition::Damaged(end)),
            None if is_truncated => Some(Condition::Truncated),
            None if dir.is_some_and(|dir| self.intact_dirs.contains(&dir)) => None,
            None if crash.is_journal_damaged => Some(Condition::Truncated),
            None => Some(Condition::Crashed),
        }
    }
}

impl Replicas {
    /// Returns what the start has found.
    pub fn found(&self) -> &FoundAtStart {
        &self.found
    }

    /// Takes the metadata log that the start has found, if there is one.
    pub fn take_found_metadata_log(&mut self) -> Option<RecoveredLog> {
        self.found.logs.remove(&LogId::METADATA)
    }

    /// Prepares the directories. The partitions are opened as the metadata is applied.
    ///
    /// Producer ids that lost metadata has allocated are below `lowest_producer_id`.
    pub fn begin_opening(
        &mut self,
        metadata: &Metadata,
        step: &mut StepContext,
        lowest_producer_id: i64,
    ) {
        self.found.is_opening = true;
        self.forgotten.missed_history(lowest_producer_id);
        log_placement::open_dirs(metadata, self, step);
    }

    /// Hands the logs that are not assigned to this broker to the collector, and starts the timers.
    pub fn finish_opening(&mut self, metadata: &Metadata, step: &mut StepContext) {
        assert!(std::mem::take(&mut self.found.is_opening), "no partitions were opened");

        for log in Vec::from_iter(self.found.logs.keys().copied()) {
            let image = metadata.image();
            let is_known =
                !collector::is_newer_than_metadata(metadata, self, &self.found.logs[&log]);

            if let Some(state) = image.partition(log).filter(|_| is_known)
                && let Some(topic) = image.topic_by_id(log.topic)
            {
                open_partition(metadata, self, step, log, topic.name.clone(), state.leader_epoch);
            } else if let Some(found) = self.found.logs.remove(&log) {
                collector::collect_found(metadata, self, step, &found);
            }
        }

        self.note_damaged_journal(metadata);
        log_placement::partitions_opened(self, step);
        periodic_tasks::start_timers(metadata, self, step);
        scrubber::start(metadata, self, step.now.mono);

        step.note(Note::Ready);
        for dir in self.dirs.online().map(|(dir, _)| dir).collect::<Vec<_>>() {
            self.watch_space(metadata, step, dir);
        }
    }
}

/// Opens a partition at the start of this broker. Its leader is in `epoch`.
pub(crate) fn open_partition(
    metadata: &Metadata,
    replicas: &mut Replicas,
    step: &mut StepContext,
    log: LogId,
    topic: String,
    epoch: LeaderEpoch,
) {
    let found = replicas.found.logs.remove(&log);
    let mut replica =
        Replica::new(found.as_ref().map_or_else(|| Log::empty(log), Log::recovered), topic);

    if let Some(why) = replicas.dir_of(log).outage() {
        replica.log = Log::empty(log);
        replica.condition.go_offline(why, NO_ROLE);
        return roles::open(metadata, replicas, step, replica);
    }

    let high = replicas.found.high_watermarks.get(&log).copied().unwrap_or_default();
    let is_truncated = match &found {
        Some(found) => replicas.found.report_truncation(
            step,
            &mut replica.truncated,
            &replica.topic,
            found,
            high,
        ),
        None => {
            replicas.found.report_missing(step, &mut replica.truncated, &replica.topic, log, high)
        }
    };
    let dir = replicas.lanes.placements.get(log).map(|placement| placement.dir);
    let synced_to =
        replicas.found.synced_to(log, found.as_ref().and_then(|it| it.truncated.as_ref()));

    replica.after_crash = replicas.found.after_crash(dir, is_truncated, synced_to);
    replicas.found.unverified.extend(replica.after_crash.map(|_| log));

    match found {
        Some(found) => open_found(metadata, replicas, step, replica, &found, epoch),
        None => roles::make_log(metadata, replicas, step, replica),
    }
}

fn open_found(
    metadata: &Metadata,
    replicas: &mut Replicas,
    step: &mut StepContext,
    mut replica: Replica,
    found: &RecoveredLog,
    epoch: LeaderEpoch,
) {
    let id = found.log;

    // A leader that lacks a batch of a producer would store its retry a second time.
    let is_shared = metadata.image().partition(id).is_some_and(|state| state.replicas.len() > 1);
    let damage = found.damage.clone().or_else(|| found.unreadable.clone().filter(|_| is_shared));
    if let Some(damage) = damage.or_else(|| from_the_future(found, epoch)) {
        replica.condition.go_offline(damage, NO_ROLE);
    }

    // What was committed stays committed: no leader may have it truncated. Without synced durability
    // the disk may have lost some of it.
    if let Some(stored) = replicas.found.high_watermarks.remove(&id) {
        if replica.log.raise_high(stored.min(replica.log.end())) {
            replicas.committed.insert(id);
        }
        replica.stored_high_watermark = Some(stored).filter(|stored| *stored > replica.log.end());
    }

    replica.appended_at = replicas.metadata_end_at_start();
    replica.is_unrecorded = found.is_unrecorded;
    roles::open(metadata, replicas, step, replica);

    let met_before = replicas.found.unreadable.remove(&id).or_else(|| found.unreadable.clone());
    replicas.report_damage_at_start(metadata, step, id, met_before);
}

/// Returns an error if the log has a leader epoch that its leader has not reached. No checksum
/// covers the leader epoch of a batch, so damage to it is only detected here.
fn from_the_future(found: &RecoveredLog, epoch: LeaderEpoch) -> Option<String> {
    let newest = found.epochs.last().filter(|newest| newest.epoch > epoch)?;
    let start = newest.start;
    let newest = newest.epoch;
    Some(format!(
        "the batch at offset {start} has leader epoch {newest}, but its leader is in epoch {epoch}"
    ))
}

#[test]
fn crash_spares_whole_logs_in_intact_directories() {
    use log_comparison::Condition;

    let intact = Some(LogDirId(0));
    let failed = Some(LogDirId(1));
    let found = FoundAtStart {
        crash: Some(Crash::default()),
        intact_dirs: vec![LogDirId(0)],
        ..FoundAtStart::default()
    };

    assert_eq!(found.after_crash(intact, false, None), None);
    assert_eq!(found.after_crash(intact, true, None), Some(Condition::Truncated));
    assert_eq!(found.after_crash(failed, false, None), Some(Condition::Crashed));
    assert_eq!(found.after_crash(None, false, None), Some(Condition::Crashed));
}
