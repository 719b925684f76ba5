//! A bound on the age of a broker's ACLs (`quipu.acl.max.staleness.ms`).
//!
//! A broker that is cut off would apply a deleted ACL for ever. So it has the controller write the
//! time of its own clock into the metadata log. When it applies that record, it has applied every
//! change that was committed before that time.

use crate::broker::cluster::Cluster;
use crate::broker::interface::Client;
use crate::broker::logs::Logs;
use crate::broker::step_context::StepContext;
use crate::cluster::features::FeatureLevel;
use crate::cluster::records::MetadataRecord;
use crate::ids::BrokerId;
use crate::peer::message::ToController;
use crate::replica::messages::Incarnation;
use crate::security::authorizer::Access;
use crate::time::Instant;

impl Cluster {
    /// Returns the rights of a client by the committed ACLs.
    pub(crate) fn access<'a>(&'a self, client: &'a Client) -> Access<'a> {
        Access::of(client, &self.config.security, &self.image().security().acls)
    }

    /// Returns whether the ACLs are too old to be applied.
    pub(crate) fn has_stale_acls(&self, now: Instant) -> bool {
        self.is_lease_older(now, self.config.security.staleness_ms)
    }

    fn is_lease_older(&self, now: Instant, ms: i64) -> bool {
        let can_have_acls =
            self.config.security.has_authorizer && self.image().level() >= FeatureLevel::SECURITY;
        can_have_acls && self.member.lease.is_some_and(|since| since.after_ms(ms) <= now)
    }

    /// Asks for a new lease after a quarter of its time. The first one begins before the broker
    /// registers, since it serves only once it has applied its registration.
    pub(crate) fn renew_lease(&mut self, step: &mut StepContext) {
        self.member.lease.get_or_insert(step.now.mono);
        if self.is_lease_older(step.now.mono, self.config.security.staleness_ms / 4)
            && self.is_registered()
        {
            self.tell_controller(step, ToController::Lease(self.member.run, step.now.mono));
        }
    }

    /// Grants a lease, as the active controller.
    pub(crate) fn grant_lease(
        &mut self,
        logs: &mut Logs,
        step: &mut StepContext,
        (broker, run): (BrokerId, Incarnation),
        since: Instant,
    ) {
        self.decide(
            logs,
            step,
            vec![MetadataRecord::LeaseGranted { broker, incarnation: run.0, since }],
        );
    }
}
