//! Deadlines and closed connections, which concern every part.

use quipu_metadata::cache::phase::Phase;
use quipu_protocol::ids::ConnId;
use quipu_protocol::time::Instant;
use quipu_step::step_context::{StepContext, earliest};

use crate::broker::router::{Router, node_view};

impl Router {
    /// Returns the earliest deadline of any part.
    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        // The pattern has no `..`, so a new part does not compile until it is considered here.
        let Router {
            metadata,
            replicas,
            controller,
            coordinators,
            remote,
            membership,
            client_metrics,
            log_levels: _,
        } = self;

        earliest([
            membership.next_deadline(metadata),
            controller.next_deadline(metadata, membership.lifecycle().peers()),
            replicas.next_deadline(metadata),
            coordinators.next_deadline(metadata),
            client_metrics.pushes.next_expiry(),
            remote.next_deadline().filter(|_| metadata.is_ready()),
        ])
    }

    /// Handles everything that is due. Every part is woken at each deadline, also at those of the others.
    pub(crate) fn wake(&mut self, step: &mut StepContext) {
        // The first wake only begins the start.
        if *self.metadata.phase() == Phase::Found {
            return self.membership.wake(&mut self.metadata, &mut self.replicas, step);
        }

        // A controller that could not store a decision resigns before it makes one.
        let busy_for = self.replicas.disk_busy_for(step.now.mono);
        self.controller.resign_if_only_this_disk_hangs(
            &self.metadata,
            node_view(&self.membership, &self.replicas),
            step,
            busy_for,
        );
        self.pass_events(step);

        // The stall is noted first, so that the next heartbeat reports it.
        self.replicas.check_stall(&self.metadata, step);
        self.membership.wake(&mut self.metadata, &mut self.replicas, step);

        // This broker's own heartbeat or registration counts before silent brokers are fenced.
        self.settle_parts(step);
        self.controller.wake(&mut self.metadata, node_view(&self.membership, &self.replicas), step);
        self.pass_events(step);

        // The coordinators must learn of failed and closed logs before their own timers append.
        self.replicas.wake(&self.metadata, step);
        self.pass_events(step);
        while self.replicas.run_next_task(&self.metadata, step) {
            self.pass_events(step);
        }

        self.coordinators.wake(&self.metadata, &mut self.replicas, step);
        self.client_metrics.pushes.expire(step.now.mono);
        self.remote.wake(&self.metadata, &self.replicas, step);
    }

    /// Drops all that a closed connection has left.
    pub(crate) fn connection_closed(&mut self, step: &mut StepContext, conn: ConnId) {
        self.membership.connection_closed(conn);
        self.replicas.connection_closed(conn);
        self.coordinators.connection_closed(&self.metadata, step.now.mono, conn);
        step.replies().gone(conn);
        step.audit().gone(conn);
    }
}
