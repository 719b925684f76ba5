//! Records that are deleted before the bucket has them stay on the disk until it does. Otherwise the
//! deletion could not be undone.
//!
//! The log of a deleted topic is closed, but keeps its files. A start finds them as a stray log, so
//! nothing about them is stored.

use std::collections::BTreeMap;

use quipu_log::replica::Role;
use quipu_metadata::Metadata;
use quipu_protocol::ids::{LeaderEpoch, LogId, Offset, TopicId};
use quipu_protocol::time::Instant;
use quipu_step::ends_order::LogEnd;
use quipu_step::step_context::StepContext;
use quipu_storage::ops::RecoveredLog;

use crate::Replicas;
use crate::disks::moves;
use crate::tiered::purpose;

/// A log whose topic is deleted.
#[derive(Debug)]
pub struct DeletedLog {
    /// Its offsets.
    pub end: LogEnd,
    /// The name of its topic, unless a start has found it.
    pub topic: Option<String>,
    /// When it was closed or found.
    pub since: Instant,
}

/// Returns whether the bucket keeps the deleted records of this broker.
fn has_undo(metadata: &Metadata) -> bool {
    metadata.config().remote.has_store && metadata.image().delete_delay_ms() > 0
}

fn was_copied(metadata: &Metadata, topic: TopicId) -> bool {
    has_undo(metadata) && metadata.image().remote().deletion_of(topic).is_some()
}

impl Replicas {
    /// Returns the logs of deleted topics that still have their files.
    pub fn deleted_logs(&self) -> &BTreeMap<LogId, DeletedLog> {
        &self.deleted
    }

    /// Returns whether the disk of a log refuses producers for lack of space.
    pub fn needs_room(&self, metadata: &Metadata, log: LogId) -> bool {
        self.dir_of(log).is_low(metadata.config())
    }

    /// Returns the offset from which the copy of a partition that is led here has yet to get the
    /// records, if their deletion waits for that.
    pub fn awaits_copy_from(&self, metadata: &Metadata, log: LogId) -> Option<Offset> {
        let catalog = metadata.image().remote();
        let local = &self.partitions.get(&log)?.log;
        let copy = catalog.log(log).filter(|copy| !copy.is_lacking_in(local))?;

        let waits = has_undo(metadata)
            && purpose::is_copied(metadata, log)
            && catalog.store.read_only.is_none()
            && !self.needs_room(metadata, log);
        // An open transaction holds the uploads back, and must not do that to a deletion.
        (waits && copy.end < local.last_stable_offset()).then_some(copy.end)
    }

    /// Deletes the records for which DeleteRecords waits, once their copy needs them no longer.
    /// Otherwise returns the offset that the copy must reach.
    pub(crate) fn delete_if_copied(
        &mut self,
        metadata: &Metadata,
        step: &mut StepContext,
        log: LogId,
    ) -> Option<Offset> {
        let replica = self.partitions.get(&log)?;
        let to = replica.deleting.highest().filter(|to| *to > replica.log.start())?;
        if self.usable(metadata, log).is_err() || purpose::deletes_by_metadata(metadata, log) {
            return None;
        }
        if self.awaits_copy_from(metadata, log).is_some_and(|from| from < to) {
            return Some(to);
        }

        self.trim(step, log, to);
        self.tasks.checkpoints.ask_for_one();
        None
    }

    /// Describes an open log whose topic has just been deleted, if the bucket needs its end. A broker
    /// that `has_seen_all` changes of the metadata knows whether it was the last leader.
    pub(crate) fn end_to_save(
        &self,
        metadata: &Metadata,
        log: LogId,
        has_seen_all: bool,
    ) -> Option<LogEnd> {
        let replica = self.partitions.get(&log).filter(|it| !it.is_offline())?;

        was_copied(metadata, log.topic).then(|| LogEnd {
            log,
            offsets: replica.log.start()..replica.log.end(),
            epoch: replica.log.epochs().last().map_or(LeaderEpoch(0), |last| last.epoch),
            was_led: has_seen_all && matches!(replica.role, Role::Leads(_)),
        })
    }

    /// Keeps the files of a closed log.
    pub(crate) fn keep_deleted(
        &mut self,
        step: &mut StepContext,
        end: LogEnd,
        topic: Option<String>,
    ) {
        moves::cancel(self, step, end.log);
        self.deleted.insert(end.log, DeletedLog { end, topic, since: step.now.mono });
    }
}

/// Describes a stray log, if its topic is deleted and the bucket may need its end.
pub(crate) fn found_end_to_save(metadata: &Metadata, found: &RecoveredLog) -> Option<LogEnd> {
    (was_copied(metadata, found.log.topic) && found.damage.is_none()).then(|| LogEnd {
        log: found.log,
        offsets: found.start..found.end,
        epoch: found.epochs.last().map_or(LeaderEpoch(0), |last| last.epoch),
        was_led: false,
    })
}
