//! The collector: the one place that removes the logs which the metadata does not assign to this broker.
//!
//! | the log's partition | the log goes |
//! |---|---|
//! | is deleted | at once, or when the bucket has its end (`tiered/deleted_logs.rs`) |
//! | has other replicas | when these [confirm it](quipu_metadata::cluster::unassigned_logs) |
//!
//! A log that may have the only copy of its records is set aside instead.

use std::collections::BTreeMap;

use quipu_base::health::problem::Problem;
use quipu_log::replica::divergence;
use quipu_metadata::Metadata;
use quipu_metadata::cache::delta::MetadataDelta;
use quipu_metadata::cluster::features::FeatureLevel;
use quipu_metadata::cluster::image::MetadataImage;
use quipu_metadata::cluster::log_comparison::REPORTED_EPOCHS;
use quipu_metadata::cluster::unassigned_logs::{
    self, CONFIRMATION_LEVEL, Confirmation, Doubt, Evidence, Fate, Question,
};
use quipu_protocol::ids::{BrokerId, LogId, Offset, TopicId};
use quipu_protocol::time::Instant;
use quipu_step::log_line::Subject;
use quipu_step::peer::message::PeerMessage;
use quipu_step::step_context::StepContext;
use quipu_storage::ops::{RecoveredLog, StoreOp};

use crate::cleanup::deletions::Deletion;
use crate::disks::log_placement;
use crate::replica::Replica;
use crate::tiered::deleted_logs;
use crate::{Replicas, roles};

/// Health has a note about an unassigned log that has waited for so many milliseconds.
const NOTE_AFTER_MS: i64 = 60_000;

/// The reason to remove a log, or why there is none.
type Proof = Result<Deletion, Doubt>;

impl Replicas {
    /// Removes the logs of the topics that a change of the metadata has deleted.
    pub fn remove_topics(
        &mut self,
        metadata: &Metadata,
        step: &mut StepContext,
        delta: &MetadataDelta,
    ) {
        // A start judges the logs that it has found once it is ready.
        if !metadata.is_ready() {
            return;
        }

        for (topic, name) in &delta.deleted_topics {
            let proof = prove_deleted(metadata.image(), *topic);

            for log in self.logs_of(*topic) {
                let end = self.end_to_save(metadata, log, delta.records.is_some());
                let name =
                    roles::close_log(metadata, self, step, log, "the topic has been deleted");

                match end.filter(|_| proof.is_ok()) {
                    Some(end) => self.keep_deleted(step, end, name),
                    None => take_out(self, step, log, proof.clone()),
                }
            }

            if let Some(name) = name {
                self.forgotten.topic_deleted(name, metadata.image().next_producer_id());
            }
            self.counters.produced.remove(topic);
        }
    }

    /// Removes the files of a deleted log that has waited for the bucket.
    pub(crate) fn remove_deleted(&mut self, step: &mut StepContext, log: LogId) {
        if self.deleted.remove(&log).is_some() {
            take_out(self, step, log, Ok(Deletion::TopicDeleted));
        }
    }

    /// Handles a replica's answers to the questions of a time.
    pub fn logs_confirmed(
        &mut self,
        metadata: &Metadata,
        step: &mut StepContext,
        from: BrokerId,
        asked_at: Instant,
        confirmations: Vec<Confirmation>,
    ) {
        if !may_collect(metadata, self) {
            return;
        }

        for confirmation in confirmations {
            if let Some(unassigned) = self.unassigned.get_mut(&confirmation.log) {
                unassigned.confirmed(from, asked_at, confirmation);
                judge(metadata, self, step, confirmation.log);
            }
        }
    }
}

/// Judges some unassigned logs, and asks the replicas about those that wait.
pub(crate) fn collect(
    metadata: &Metadata,
    replicas: &mut Replicas,
    step: &mut StepContext,
    logs: &[LogId],
) {
    logs.iter().for_each(|log| judge(metadata, replicas, step, *log));
    if !may_collect(metadata, replicas) {
        return;
    }

    let mut questions: BTreeMap<BrokerId, Vec<Question>> = BTreeMap::new();
    for log in logs {
        let state = metadata.image().partition(*log).filter(|it| unassigned_logs::is_settled(it));
        let Some((state, replica)) = state.zip(replicas.get(*log)) else { continue };

        for broker in &state.replicas {
            questions.entry(*broker).or_default().push(question(replica));
        }
    }

    for (to, questions) in questions {
        step.send(to, PeerMessage::MayRemove(metadata.run(), step.now.mono, questions));
    }
}

/// Returns whether this broker follows the controller, and the other brokers understand its questions.
fn may_collect(metadata: &Metadata, replicas: &Replicas) -> bool {
    metadata.is_ready()
        && metadata.image().is_active(metadata.me())
        && !replicas.has_lost_contact()
        && metadata.image().level() >= CONFIRMATION_LEVEL
}

fn question(replica: &Replica) -> Question {
    let mut epochs = Vec::from_iter(divergence::epoch_ranges(replica.own_log()));

    epochs.drain(..epochs.len().saturating_sub(REPORTED_EPOCHS));
    Question { log: replica.log.id(), epochs }
}

/// Removes an unassigned log or sets it aside, unless it has to wait.
fn judge(metadata: &Metadata, replicas: &mut Replicas, step: &mut StepContext, log: LogId) {
    let proof = match fate(metadata, replicas, step.now.mono, log) {
        Fate::Wait => return,
        Fate::SetAside(doubt) => Err(doubt),
        Fate::Remove { diverges_at } if diverges_at == replicas[log].own_log().end() => {
            Ok(Deletion::Reassigned)
        }
        // A tail cannot be kept alone while the log is being copied anew.
        Fate::Remove { .. } if replicas[log].copy.is_some() => Err(Doubt::LeaderLacksRecords),
        Fate::Remove { diverges_at } => {
            replicas.keep_diverged_tail(metadata, step, log, diverges_at);
            Ok(Deletion::Reassigned)
        }
    };

    if proof.is_ok() {
        let replica = &replicas[log];
        step.info(replica.line(format!(
            "removing the log of {replica}: it is not assigned to this broker any more"
        )));
    }
    roles::close_log(metadata, replicas, step, log, "the partition has other replicas");
    take_out(replicas, step, log, proof);
}

fn fate(metadata: &Metadata, replicas: &Replicas, now: Instant, log: LogId) -> Fate {
    let image = metadata.image();
    let Some(state) = image.partition(log) else { return Fate::SetAside(Doubt::UnknownPartition) };
    let replica = &replicas[log];
    let own = replica.own_log();

    let offline = replica.is_offline().then_some(Doubt::Offline);
    let confirmations = replicas.unassigned[&log].recent(now, metadata.config().cluster.session_ms);
    unassigned_logs::fate(&Evidence {
        state,
        offsets: own.start()..own.end(),
        high: own.high_watermark(),
        last_epoch: replica.last_epoch(),
        doubt: offline.or(replica.is_unrecorded.then_some(Doubt::Unrecorded)),
        may_be_left_behind: replica.may_be_left_behind(image),
        confirmations,
    })
}

/// Returns the note about the unassigned logs that have waited for long, if there are any.
pub(crate) fn problem(replicas: &Replicas, now: Instant) -> Option<Problem> {
    let late = replicas.unassigned.iter().filter(|(_, it)| it.since.after_ms(NOTE_AFTER_MS) <= now);

    replicas
        .named(late.map(|(log, _)| *log))
        .map(|partitions| Problem::LogsUnassigned { partitions })
}

/// Removes a log that a start has found and cannot open, if its topic is deleted. Otherwise sets it aside.
pub(crate) fn collect_found(
    metadata: &Metadata,
    replicas: &mut Replicas,
    step: &mut StepContext,
    found: &RecoveredLog,
) {
    let image = metadata.image();
    let log = found.log;

    // A directory without its metadata may even be that of another cluster.
    let has_had_topic = found.known_at.is_some() && !replicas.found.has_lost_metadata();
    let proof = if image.safeguards().is_deleted(log.topic) {
        Ok(Deletion::TopicDeleted)
    } else if is_newer_than_metadata(metadata, replicas, found) {
        Err(Doubt::NewerThanMetadata)
    } else if has_had_topic && image.topic_by_id(log.topic).is_none() {
        prove_deleted(image, log.topic)
    } else {
        Err(Doubt::UnknownPartition)
    };
    let proof =
        proof.and_then(|it| if found.is_unrecorded { Err(Doubt::Unrecorded) } else { Ok(it) });

    if proof.is_ok() {
        if let Some(end) = deleted_logs::found_end_to_save(metadata, found) {
            return replicas.keep_deleted(step, end, None);
        }
        step.info(
            Subject::log(log).line(format!("removing the log {log:?}: its topic is deleted")),
        );
    }
    take_out(replicas, step, log, proof);
}

/// Returns whether a log was created by metadata that this broker lacks. On an older copy, the only
/// voter elects itself in the same epochs again, so only what the start has found counts.
pub(crate) fn is_newer_than_metadata(
    metadata: &Metadata,
    replicas: &Replicas,
    found: &RecoveredLog,
) -> bool {
    let Some((end, epoch)) = found.known_at else { return false };
    let log = replicas.metadata_log();

    let is_rewritten = !metadata.has_other_voters() && end > replicas.metadata_end_at_start();
    is_rewritten || end > log.start() && log.epochs().of(Offset(end.0 - 1)) != Some(epoch)
}

/// Proves that a topic is deleted which the metadata lacks. A standalone broker stores no level and no
/// deletions, so the caller must know that the metadata has had the topic.
fn prove_deleted(image: &MetadataImage, topic: TopicId) -> Proof {
    let is_deleted = image.level() < FeatureLevel::OLDEST || image.safeguards().is_deleted(topic);

    if is_deleted { Ok(Deletion::TopicDeleted) } else { Err(Doubt::UnknownPartition) }
}

/// Removes the files of a closed log, or sets them aside.
fn take_out(replicas: &mut Replicas, step: &mut StepContext, log: LogId, proof: Proof) {
    assert!(!replicas.partitions.contains_key(&log), "{log:?} is removed while it is open");

    let op = match proof {
        Ok(deletion) => deletion.of(log),
        Err(doubt) => {
            step.warn(Subject::log(log).line(format!(
                "the log {log:?} is not assigned to this broker, but {doubt}. It is not deleted, \
                 but set aside in the directory *-{}-{}.*.aside. `quipu log` prints its records, \
                 or removes them",
                log.partition, log.topic
            )));
            StoreOp::SetAside { log }
        }
    };
    log_placement::take_out(replicas, step, op);
}
