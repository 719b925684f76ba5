//! This broker's registration: the request for it, and what the committed metadata says of it.

use quipu_metadata::Metadata;
use quipu_metadata::cluster::broker_registration::RegistrationRequest;
use quipu_step::step_context::StepContext;

use crate::lifecycle::Lifecycle;

impl Lifecycle {
    /// Handles the removal of this run from the cluster. It does not register again: an operator
    /// who unregisters a running broker does not want it back before somebody restarts it (Kafka:
    /// `BrokerLifecycleManager` registers once).
    pub(crate) fn was_unregistered(&mut self, metadata: &Metadata, step: &mut StepContext) {
        step.warn("this broker was unregistered: it leaves the cluster until it is started again");
        self.taken_out = Some(metadata.run());
    }

    /// Returns the request with which this run asks to be registered.
    pub fn registration(&self, metadata: &Metadata) -> RegistrationRequest {
        RegistrationRequest {
            cluster_id: metadata
                .config()
                .cluster
                .id
                .as_ref()
                .unwrap_or(&self.identity.cluster_id)
                .clone(),
            broker: metadata.me(),
            incarnation: metadata.run().0,
            directory: self.identity.directory_id,
            endpoints: metadata.endpoints().to_vec(),
            peer: self.peer_address.clone(),
            rack: metadata.config().cluster.rack.clone(),
            lost_tail: self.lost_tail,
        }
    }
}
