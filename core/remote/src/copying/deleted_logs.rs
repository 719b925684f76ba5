//! When the logs of deleted topics have their [ends](crate::ends) uploaded, and when they are removed.
//!
//! Every replica stays until the store has as much as it has, since any other one may be lost. The last
//! leader goes first, so the others mostly find nothing to do.

use std::collections::{BTreeMap, BTreeSet};

use quipu_metadata::Metadata;
use quipu_protocol::ids::{LogId, TopicId};
use quipu_protocol::time::Instant;
use quipu_replicas::{CopiedLogs, DeletedLog, Replica, Replicas, purpose};
use quipu_step::ends_order::{EndsOrder, SavedEnds};
use quipu_step::interface::Effect;
use quipu_step::step_context::StepContext;
use quipu_storage::remote::owner::Claim;

/// The milliseconds between two looks at the logs.
const LOOK_MS: i64 = 250;
/// The pause after a failure, in milliseconds.
const RETRY_MS: i64 = 2_000;
/// How long the other replicas wait for the last leader, in milliseconds.
const LEADER_MS: i64 = 5_000;
/// How long a log stays although its disk is full or cannot read it, in milliseconds. Its last
/// appends may still be on their way to the disk.
const GRACE_MS: i64 = 10_000;
/// The most logs in one order.
const LOGS_AN_ORDER: usize = 64;
/// The most topics that health names.
const MAX_REPORTED: usize = 20;

/// The work on the deleted logs of this broker.
#[derive(Debug, Default)]
pub(crate) struct DeletedLogs {
    is_saving: bool,
    look_at: Instant,
    /// The delete delay at the last look, in milliseconds.
    delay_ms: i64,
    unsaved: BTreeMap<TopicId, Unsaved>,
}

/// A topic whose records went without an upload.
#[derive(Debug)]
struct Unsaved {
    /// Its name, if the whole topic was deleted.
    deleted: Option<String>,
    /// The end of its undo.
    until: Instant,
    report: String,
}

impl DeletedLogs {
    /// Removes the logs that cannot wait any longer, and orders the next uploads if the broker has a
    /// claim. Returns when to look again.
    pub(crate) fn settle(
        &mut self,
        metadata: &Metadata,
        replicas: &mut dyn CopiedLogs,
        step: &mut StepContext,
        claim: Option<Claim>,
    ) -> Option<Instant> {
        let now = step.now.mono;
        replicas.deleted_logs().first_key_value()?;
        if now < self.look_at {
            return Some(self.look_at);
        }

        self.look_at = now.after_ms(LOOK_MS);
        self.delay_ms = metadata.image().delete_delay_ms();
        self.remove_overdue(metadata, replicas, step);

        if let Some(claim) = claim.filter(|_| !self.is_saving) {
            self.order(metadata, replicas, step, claim);
        }
        Some(self.look_at)
    }

    /// Handles the result of an order.
    pub(crate) fn saved(
        &mut self,
        replicas: &mut dyn CopiedLogs,
        step: &mut StepContext,
        ends: SavedEnds,
    ) {
        let now = step.now.mono;
        let has_failed = ends.error.is_some() || !ends.unreadable.is_empty();
        self.is_saving = false;
        self.look_at = if has_failed { now.after_ms(RETRY_MS) } else { now };

        ends.saved.into_iter().for_each(|log| replicas.remove_deleted(step, log));
        for log in ends.uncopied {
            // A start may find a log long after the manifests with its topic have expired.
            match replicas.deleted_logs().get(&log).is_some_and(has_led_records) {
                true => self.give_up(replicas, step, log, "the bucket has no copy of the topic"),
                false => replicas.remove_deleted(step, log),
            }
        }
        for (log, why) in ends.unreadable {
            if replicas
                .deleted_logs()
                .get(&log)
                .is_some_and(|it| now >= it.since.after_ms(GRACE_MS))
            {
                self.give_up(replicas, step, log, &why.to_string());
            }
        }
    }

    /// Notes that retention or DeleteRecords has removed records of a replica that its copy lacks.
    pub(crate) fn note_outrun_copy(
        &mut self,
        metadata: &Metadata,
        step: &mut StepContext,
        replica: &Replica,
    ) {
        let delay_ms = metadata.image().delete_delay_ms();
        let log = replica.log.id();

        if delay_ms > 0 && purpose::is_copied(metadata, log) {
            let report = format!(
                "records of {replica} below offset {} were deleted before they were uploaded, so a \
                 restore to an earlier time lacks them: the disk needed the room, a transaction was \
                 open, or the cluster only read its bucket",
                replica.log.start()
            );
            let until = step.now.mono.after_ms(delay_ms);
            self.report(step, log.topic, Unsaved { deleted: None, until, report });
        }
    }

    /// Describes the deletions that can still be undone, but perhaps only in part.
    pub(crate) fn reports(&self, now: Instant) -> impl Iterator<Item = String> + '_ {
        self.unsaved.values().filter(move |it| now < it.until).map(|it| it.report.clone())
    }

    /// Returns the deleted topics whose led logs wait for their upload, or went without one.
    pub(crate) fn unsaved_topics(
        &self,
        replicas: &Replicas,
        now: Instant,
    ) -> Vec<(String, TopicId)> {
        let led = replicas.deleted_logs().values().filter(|it| has_led_records(it));
        let waiting = led.map(|it| (&it.topic, it.end.log.topic));
        let gone = self.unsaved.iter().filter(|(_, it)| now < it.until);

        let all = waiting.chain(gone.map(|(id, it)| (&it.deleted, *id)));
        let named: BTreeSet<_> = all.filter_map(|(name, id)| Some((name.as_ref()?, id))).collect();
        named.into_iter().map(|(name, id)| (name.clone(), id)).collect()
    }

    fn remove_overdue(
        &mut self,
        metadata: &Metadata,
        replicas: &mut dyn CopiedLogs,
        step: &mut StepContext,
    ) {
        let now = step.now.mono;
        let has_waited = |it: &&DeletedLog| now >= it.since.after_ms(GRACE_MS);
        let waiting = replicas.deleted_logs().values().filter(has_waited);
        let waiting: Vec<(LogId, Instant)> = waiting.map(|it| (it.end.log, it.since)).collect();

        for (log, since) in waiting {
            if now >= since.after_ms(self.delay_ms) {
                replicas.remove_deleted(step, log);
            } else if replicas.needs_room(metadata, log) {
                self.give_up(replicas, step, log, "the disk needed the room");
            }
        }
    }

    fn order(
        &mut self,
        metadata: &Metadata,
        replicas: &Replicas,
        step: &mut StepContext,
        claim: Claim,
    ) {
        let catalog = metadata.image().remote();
        let stored = claim.manifest.and_then(|id| id.stamp).map(|stamp| stamp.deletions);

        // Only a manifest from after the deletion shows which one is the last with the topic.
        let is_due = |it: &&DeletedLog| {
            let goes_first = it.end.was_led || metadata.is_alone();

            (goes_first || step.now.mono >= it.since.after_ms(LEADER_MS))
                && catalog.deletion_of(it.end.log.topic) <= stored
        };
        let mut due = replicas.deleted_logs().values().filter(is_due).map(|it| &it.end).peekable();
        let Some(topic) = due.peek().map(|first| first.log.topic) else { return };
        let logs =
            due.take_while(|it| it.log.topic == topic).take(LOGS_AN_ORDER).cloned().collect();

        let order = EndsOrder {
            claim,
            broker: metadata.me(),
            logs,
            object_bytes: metadata.config().remote.object_bytes,
            attempt: step.draw() as u32,
            now: step.now.wall,
        };
        self.is_saving = true;
        step.emit(Effect::SaveEnds(Box::new(order)));
    }

    fn give_up(
        &mut self,
        replicas: &mut dyn CopiedLogs,
        step: &mut StepContext,
        log: LogId,
        why: &str,
    ) {
        let deleted = &replicas.deleted_logs()[&log];
        let name = deleted.topic.clone().unwrap_or_else(|| format!("with the id {}", log.topic));
        let until = deleted.since.after_ms(self.delay_ms);
        let report = format!(
            "logs of the deleted topic {name} were removed before their ends were uploaded, so \
             `quipu undelete` may lack the newest records: {why}"
        );

        let unsaved = Unsaved { deleted: deleted.topic.clone(), until, report };
        replicas.remove_deleted(step, log);
        self.report(step, log.topic, unsaved);
    }

    fn report(&mut self, step: &mut StepContext, topic: TopicId, unsaved: Unsaved) {
        self.unsaved.retain(|_, it| step.now.mono < it.until);

        if self.unsaved.len() < MAX_REPORTED && !self.unsaved.contains_key(&topic) {
            step.warn(&unsaved.report);
            self.unsaved.insert(topic, unsaved);
        }
    }
}

fn has_led_records(deleted: &DeletedLog) -> bool {
    deleted.end.was_led && !deleted.end.offsets.is_empty()
}
