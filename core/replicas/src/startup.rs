//! The opening of the partitions at the end of a start.

use quipu_log::log::Log;
use quipu_metadata::Metadata;
use quipu_protocol::ids::{LeaderEpoch, LogId};
use quipu_step::interface::Note;
use quipu_step::step_context::StepContext;
use quipu_storage::ops::RecoveredLog;

use crate::cleanup::collector;
use crate::damage::scrubber;
use crate::disks::log_placement;
use crate::found_at_start::FoundAtStart;
use crate::replica::{NO_ROLE, Replica};
use crate::{Replicas, periodic_tasks, roles};

impl Replicas {
    /// Returns what the start has found.
    pub fn found(&self) -> &FoundAtStart {
        &self.found
    }

    /// Takes the metadata log that the start has found, if there is one.
    pub(crate) fn take_found_metadata_log(&mut self) -> Option<RecoveredLog> {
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
