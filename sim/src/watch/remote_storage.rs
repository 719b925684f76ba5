//! Shows the steps of brokers to the claims about the remote storage.

use quipu_client::TopicPartition;
use quipu_core::broker::Broker;
use quipu_metadata::cluster::image::Topic;
use quipu_protocol::ids::{LogId, Offset};
use quipu_step::interface::Effect;
use quipu_storage::ops::StoreOp;

use super::Watch;
use crate::claims::tiering::{UPLOADS_ENDS, is_tiered, undo};
use crate::committed_partitions::CommittedPartitions;
use crate::log_model::BrokerModel;
use crate::scene::Scene;

impl Watch {
    /// Checks the claim T15, while the model still has the log that an effect removes.
    pub(super) fn check_removal(&mut self, scene: &Scene<'_>, effect: &Effect) {
        if let Effect::Store { op: StoreOp::Remove { log }, .. } = effect
            && scene.broker.image().topic_by_id(log.topic).is_none()
            && let Some(catalog) = &mut self.catalog
            && let Some(replica) = self.models[scene.server].logs.get(log)
        {
            let verdict = undo::check_removal(catalog, *log, replica);
            catalog.verdicts.extend(verdict.map(|it| (UPLOADS_ENDS, it)));
        }
    }

    /// Records what an effect commits or deletes.
    pub(super) fn note_tiers(&mut self, scene: &Scene<'_>, effect: &Effect) {
        if let Effect::Store { op: StoreOp::Trim { log, start }, .. } = effect
            && let Some(topic) = scene.broker.image().topic_by_id(log.topic)
            && start.0 > 0
            && self.is_deletion(topic, *log, *start)
        {
            self.removed.push((TopicPartition::new(topic.name.as_str(), log.partition), start.0));
        }

        if let Some(catalog) = &mut self.catalog {
            let is_intact = |log| !self.partitions.replicas.is_damaged(log, scene.server);
            let is_claimed = |log| is_claimed(&self.models, &self.partitions, scene, log);
            catalog.told(scene, &self.models[scene.server], effect, is_intact, is_claimed);
        }
    }

    /// Records the deletions that clients can see, while a move between disks holds back their
    /// operations. The claims judge them when those are sent.
    pub(super) fn note_paused_trims(&mut self, scene: &Scene<'_>) {
        for (log, name, _) in scene.logs().filter(|(log, ..)| scene.broker.is_paused(log.id())) {
            let known = self.models[scene.server].logs.get(&log.id()).map_or(0, |it| it.start);
            let topic = scene.broker.image().topic_by_id(log.id().topic);

            if log.start().0 > known
                && topic.is_some_and(|it| self.is_deletion(it, log.id(), log.start()))
            {
                self.removed.push((TopicPartition::new(name, log.id().partition), log.start().0));
            }
        }
    }

    /// Returns whether a new local start deletes records. A follower may take its leader's start before
    /// it learns that the topic is tiered, so the newest metadata counts too.
    fn is_deletion(&self, topic: &Topic, log: LogId, start: Offset) -> bool {
        let tier = self.catalog.as_ref().and_then(|catalog| catalog.newest.tier(log));
        let is_moved = tier.is_some_and(|tier| tier.start < start && start <= tier.end);

        !is_tiered(topic) && !is_moved
    }

    /// Checks the deletions that the sweep of a broker has just asked for.
    pub(crate) fn swept(&mut self, broker: &Broker) {
        if let Some(catalog) = &mut self.catalog {
            catalog.check_deletions(broker.image().remote());
        }
    }

    /// Checks the claims T1 and T2 after a step.
    pub(super) fn check_tiers(&mut self, scene: &Scene<'_>) {
        let Some(catalog) = &mut self.catalog else { return };
        let is_claimed = |log| is_claimed(&self.models, &self.partitions, scene, log);

        let is_single = self.models.len() == 1;
        catalog.is_torn |= !is_single && self.partitions.forgot;
        catalog.has_lost_metadata |= catalog.is_torn || is_single && !is_claimed(LogId::METADATA);
        catalog.stepped(scene, is_claimed);
        self.removed.append(&mut catalog.removed);

        for (claim, verdict) in std::mem::take(&mut catalog.verdicts) {
            self.applied.insert(claim.0);
            self.check(claim, verdict);
        }
    }
}

/// Returns whether a log must still have all its committed records.
fn is_claimed(
    models: &[BrokerModel],
    partitions: &CommittedPartitions,
    scene: &Scene<'_>,
    log: LogId,
) -> bool {
    match models {
        [only] => !scene.is_damaged(only, log),
        _ => partitions.get(log).is_some(),
    }
}
