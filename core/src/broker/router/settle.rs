//! The end of a step: the work that an input has caused, in the order in which it is done.

use std::sync::Arc;

use quipu_metadata::cache::phase::Phase;
use quipu_protocol::ids::{LogId, Offset};
use quipu_step::interface::{Effect, Note};
use quipu_step::step_context::StepContext;

use crate::broker::router::Router;

impl Router {
    /// Does everything that follows from an input, until no part has work left.
    pub(crate) fn settle(&mut self, step: &mut StepContext) {
        // Each stage may cause work for the first one again.
        loop {
            self.settle_parts(step);
            self.serve_other_brokers(step);
            if !self.has_work(step) {
                self.publish_changes(step);
            }
            if !self.has_work(step) {
                break;
            }
        }

        self.replicas.end_step(&self.metadata, step);
        assert!(!step.replies().has_internal_responses(), "a coordinator did not get its response");
    }

    fn has_work(&self, step: &StepContext) -> bool {
        step.has_own_messages() || self.replicas.has_news()
    }

    /// Lets the parts do their queued work, one piece at a time.
    ///
    /// Each kind waits for those above it: the metadata is applied before a partition acts on it, high
    /// watermarks are final before share groups and uploads read up to them, and requests that have waited for
    /// the start or for a leader see all of that.
    pub(crate) fn settle_parts(&mut self, step: &mut StepContext) {
        loop {
            self.pass_events(step);

            if let Some(message) = step.next_own_message() {
                let me = self.metadata.me();
                self.dispatch_message(step, me, message);
            } else if let Some(delta) = self.metadata.take_snapshot_delta() {
                self.apply(step, &delta);
            } else if self.replicas.take_metadata_changed() {
                self.membership.metadata_log_changed(&mut self.metadata, &mut self.replicas, step);
            } else if let Some((log, high_watermark)) = self.replicas.next_committed() {
                self.committed(step, log, high_watermark);
            } else if self.replicas.check_next_touched(&self.metadata, step)
                || self.coordinators.settle_next_share(&self.metadata, &mut self.replicas, step)
            {
                continue;
            } else if let Some((number, response)) = step.replies().next_internal_response() {
                self.coordinators.topics_created(number, response);
            } else if self.remote.has_work() {
                self.remote.settle(&self.metadata, &mut self.replicas, step);
            } else if let Some(held) = self.membership.next_held(&self.metadata) {
                self.receive_request(step, held);
            } else if let Some(held) =
                self.membership.next_delayed(&self.metadata, &self.replicas, step)
            {
                self.route(step, held);
            } else {
                return;
            }
        }
    }

    /// Handles a new high watermark.
    fn committed(&mut self, step: &mut StepContext, log: LogId, high_watermark: Offset) {
        let Router { metadata, replicas, coordinators, .. } = self;

        step.note(Note::Committed { log, high: high_watermark });

        if log == LogId::METADATA {
            self.metadata_committed(step, high_watermark);
        } else {
            replicas.answer_committed(metadata, step, log, high_watermark);
            coordinators.committed(metadata, replicas, step, log, high_watermark);
        }
    }

    /// Sends what other brokers wait for. That is done once, with all that the step has appended.
    #[inline]
    fn serve_other_brokers(&mut self, step: &mut StepContext) {
        // Only the whole log shows whether its addresses are those of another cluster, the original.
        if *self.metadata.phase() != Phase::Replaying
            && let Some(changed) = self.metadata.take_changed_addresses()
        {
            let effects = [changed.peers.map(Effect::Peers), changed.voters.map(Effect::Voters)];
            effects.into_iter().flatten().for_each(|effect| step.emit(effect));
        }

        self.replicas.replicate(&self.metadata, step);

        self.membership.ask_for_topics(&self.metadata, step);
    }

    /// Gives the disk and the connections the final state of the step, and other brokers their responses.
    #[inline]
    fn publish_changes(&mut self, step: &mut StepContext) {
        self.replicas.flush_changes(&self.metadata, step);
        self.replicas.checkpoint_if_much_was_appended(&self.metadata, step);
        self.pass_events(step);

        if let Some(rules) =
            self.metadata.take_changed_rules(self.membership.lifecycle().cluster_id())
        {
            let quotas = Arc::clone(&self.metadata.image().security().quotas);
            step.emit(Effect::Rules(Arc::new(rules)));
            step.emit(Effect::Quotas(quotas, self.metadata.config().security.quota_window));
        }

        while let Some((to, message)) = step.replies().next_broker_response() {
            step.send(to, message);
        }
    }
}
