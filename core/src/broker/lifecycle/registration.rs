//! This broker's registration: the request for it, and what the committed metadata says of it.

use crate::broker::lifecycle::state::Lifecycle;
use crate::broker::metadata::state::Metadata;
use crate::broker::step_context::StepContext;
use crate::cluster::broker_registration::RegistrationRequest;

impl Lifecycle {
    /// Returns whether this run of the broker is registered in the committed metadata.
    pub(crate) fn is_registered(&self, metadata: &Metadata) -> bool {
        let known = metadata.image().brokers().get(&metadata.me());
        known.is_some_and(|r| r.incarnation == self.run.0)
    }

    /// Returns whether this run of the broker is registered and not fenced, as far as it knows.
    pub(crate) fn takes_part(&self, metadata: &Metadata) -> bool {
        let known = metadata.image().brokers().get(&metadata.me());
        known.is_some_and(|r| r.incarnation == self.run.0 && !r.fenced)
    }

    /// Handles the removal of this run from the cluster. It does not register again: an operator
    /// who unregisters a running broker does not want it back before somebody restarts it (Kafka:
    /// `BrokerLifecycleManager` registers once).
    pub(crate) fn was_unregistered(&mut self, step: &mut StepContext) {
        step.warn("this broker was unregistered: it leaves the cluster until it is started again");
        self.taken_out = Some(self.run);
    }

    pub(crate) fn registration(&self, metadata: &Metadata) -> RegistrationRequest {
        RegistrationRequest {
            cluster_id: metadata
                .config()
                .cluster
                .id
                .as_ref()
                .unwrap_or(&self.identity.cluster_id)
                .clone(),
            broker: metadata.me(),
            incarnation: self.run.0,
            directory: self.identity.directory_id,
            endpoints: metadata.endpoints().to_vec(),
            peer: self.peer_address.clone(),
            rack: metadata.config().cluster.rack.clone(),
            lost_tail: self.lost_tail,
        }
    }
}
