//! Decides that a reassignment is complete, and removes the replicas that it replaces (Kafka:
//! `PartitionReassignmentReplicas.maybeCompleteReassignment`).

use crate::cluster::leader_selection::Target;
use crate::ids::BrokerId;

impl Target {
    /// Returns the target with its reassignment completed, if it can be.
    pub(crate) fn completed(mut self) -> Target {
        self.complete();
        self
    }

    /// Completes a reassignment once all replicas that stay are in sync (Kafka:
    /// `maybeCompleteReassignment`). One of them is not enough, since that may be fewer than
    /// min.insync.replicas (KAFKA-15665).
    pub(super) fn complete(&mut self) {
        if self.adding.is_empty() && self.removing.is_empty() {
            return;
        }

        let stays = |b: &&BrokerId| !self.removing.contains(*b);
        let replicas: Vec<BrokerId> = self.replicas.iter().filter(stays).copied().collect();
        if replicas.is_empty() || !replicas.iter().all(|b| self.isr.contains(b)) {
            return;
        }

        self.isr.retain(|b| replicas.contains(b));
        self.replicas = replicas;
        self.adding.clear();
        self.removing.clear();
    }
}
