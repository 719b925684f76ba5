//! Decides that a reassignment is complete, and removes the replicas that it replaces (Kafka:
//! `PartitionReassignmentReplicas.maybeCompleteReassignment`).

use crate::cluster::leader_selection::Target;

impl Target {
    /// Completes a reassignment once all replicas that stay are in sync (Kafka:
    /// `maybeCompleteReassignment`). One of them is not enough, since that may be fewer than
    /// min.insync.replicas (KAFKA-15665).
    pub(super) fn complete(&mut self) {
        let mut staying = self.replicas.iter().filter(|b| !self.removing.contains(b)).peekable();

        if staying.peek().is_some() && staying.all(|b| self.isr.contains(b)) {
            self.end_reassignment();
        }
    }

    /// Removes the replicas that a reassignment replaces.
    pub fn end_reassignment(&mut self) {
        let removing = std::mem::take(&mut self.removing);

        self.replicas.retain(|b| !removing.contains(b));
        self.isr.retain(|b| !removing.contains(b));
        self.adding.clear();
    }
}
