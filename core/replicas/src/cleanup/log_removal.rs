//! Removing a log that the metadata does not assign to this broker. That needs a committed decision
//! which is newer than its records; without one, the log is set aside.

use quipu_log::replica::Role;
use quipu_log::replica::log_copy::LogCopy;
use quipu_metadata::cluster::features::FeatureLevel;
use quipu_metadata::cluster::image::MetadataImage;
use quipu_protocol::ids::{LeaderEpoch, LogId, TopicId};
use quipu_step::log_line::Subject;
use quipu_step::step_context::StepContext;
use quipu_storage::ops::StoreOp;

use crate::Replicas;
use crate::cleanup::deletions::Deletion;
use crate::disks::log_placement;
use crate::replica::Replica;

/// The reason to remove a log, or why there is none.
pub(crate) type Proof = Result<Deletion, Doubt>;

/// Why a log may have the only copy of its records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Doubt {
    #[error("the metadata has neither its partition nor the deletion of its topic")]
    UnknownPartition,
    #[error("it is newer than the metadata, which is probably an older copy")]
    NewerThanMetadata,
    #[error(
        "it was not compared with a leader since it was put here, or since an election or a \
         recovery of the quorum that may have lost records"
    )]
    NotCompared,
    #[error("no replica of its partition is known to have all records")]
    NoCompleteReplica,
    #[error("it is offline, so it cannot be compared with the other replicas")]
    Offline,
    #[error(
        "an earlier release may have removed it, without a check that the remaining replicas are \
         intact"
    )]
    NotChecked,
    #[error("the broker has no record of having written it, so it may have been put here by hand")]
    Unrecorded,
}

/// What is known of the records in a log.
pub(crate) struct Contents {
    /// The leader epoch of the last record, if there is one.
    pub(crate) last_epoch: Option<LeaderEpoch>,
    /// A leader epoch in which the leader had all of them.
    pub(crate) compared_in: Option<LeaderEpoch>,
    pub(crate) is_offline: bool,
    /// Whether an operator may have put them here.
    pub(crate) is_unrecorded: bool,
}

impl Contents {
    /// Describes a log that is open. Of one that is being copied anew, the old log counts.
    pub(crate) fn of(replica: &Replica) -> Contents {
        let outdated = replica.copy.as_ref().and_then(LogCopy::outdated);
        let log = outdated.unwrap_or(&replica.log);
        let is_compared = match &replica.role {
            Role::Leads(_) => true,
            Role::Follows(following) => following.is_reconciled() && outdated.is_none(),
            Role::Idle => false,
        };

        Contents {
            last_epoch: log.epochs().last().filter(|_| log.start() < log.end()).map(|it| it.epoch),
            compared_in: is_compared.then_some(replica.epoch),
            is_offline: replica.is_offline(),
            is_unrecorded: replica.is_unrecorded,
        }
    }

    /// Returns whether the leader may lack committed records of this log: it was elected without
    /// them, or they were put here and not compared yet.
    pub(crate) fn may_be_left_behind(&self, image: &MetadataImage, log: LogId) -> bool {
        let since = image.complete_since(log).max(image.safeguards().doubted_leader(log));

        let is_unseen = self.is_unrecorded && self.compared_in.is_none();

        self.last_epoch.is_some()
            && (is_unseen || self.last_epoch.max(self.compared_in) < Some(since))
    }

    /// Proves that the other brokers have taken these records over.
    pub(crate) fn prove_reassigned(&self, image: &MetadataImage, log: LogId) -> Proof {
        let state = image.partition(log).ok_or(Doubt::UnknownPartition)?;

        match self.last_epoch {
            _ if self.is_offline => Err(Doubt::Offline),
            None => Ok(Deletion::Reassigned),
            // The decision that removes a replica begins a leader epoch.
            Some(last) if last >= state.leader_epoch => Err(Doubt::NewerThanMetadata),
            Some(_) if self.may_be_left_behind(image, log) => Err(Doubt::NotCompared),
            Some(_) if state.isr.is_empty() => Err(Doubt::NoCompleteReplica),
            Some(_) => Ok(Deletion::Reassigned),
        }
    }
}

/// Proves that a topic is deleted which the metadata lacks. A standalone broker stores no level and no
/// deletions, so the caller must know that the metadata has had the topic.
pub(crate) fn prove_deleted(image: &MetadataImage, topic: TopicId) -> Proof {
    let is_deleted = image.level() < FeatureLevel::OLDEST || image.safeguards().is_deleted(topic);
    if is_deleted { Ok(Deletion::TopicDeleted) } else { Err(Doubt::UnknownPartition) }
}

/// Removes the files of a log, or sets them aside.
pub(crate) fn remove_or_keep(
    replicas: &mut Replicas,
    step: &mut StepContext,
    log: LogId,
    proof: Proof,
) {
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
