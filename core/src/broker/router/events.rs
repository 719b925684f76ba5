//! The events of each part, and the parts that they go to.

use std::collections::BTreeMap;

use quipu_controller::Opening;
use quipu_metadata::cluster::records::MetadataRecord;
use quipu_metadata::cluster::registered_broker::DirectoryId;
use quipu_protocol::ids::{BrokerId, LeaderEpoch, LogId};
use quipu_step::peer::message::ToController;
use quipu_step::step_context::StepContext;

use crate::broker::router::{Router, node_view};

impl Router {
    /// Passes on the events of all parts, and those that follow from them.
    ///
    /// The controller goes first: its decisions are in the draft already, so the metadata log must get them
    /// before the quorum looks at that. Membership is next, since an election opens its epoch before all else.
    #[inline]
    pub(crate) fn pass_events(&mut self, step: &mut StepContext) {
        loop {
            if let Some(event) = self.controller.next_event() {
                self.controller_event(step, event);
            } else if let Some(event) = self.membership.next_event() {
                self.membership_event(step, event);
            } else if let Some(event) = self.replicas.next_event() {
                self.replica_event(step, event);
            } else if let Some(event) = self.coordinators.next_event() {
                self.coordinator_event(step, event);
            } else if let Some(message) = self.remote.next_proposal() {
                self.ask_controller(step, message);
            } else {
                return;
            }
        }
    }

    fn controller_event(&mut self, step: &mut StepContext, event: quipu_controller::Event) {
        use quipu_controller::Event;

        let Router { metadata, replicas, membership, .. } = self;

        match event {
            Event::Decided { batch, epoch } => {
                replicas.append_decision(metadata, step, batch, epoch)
            }
            Event::Answered { to, response, end } => {
                membership.answer_once_committed(to, response, end)
            }
            Event::TopicWanted(name) => membership.want_topic(name),
            Event::Resigns => membership.resign(metadata, replicas, step),
        }
    }

    fn membership_event(&mut self, step: &mut StepContext, event: quipu_membership::Event) {
        use quipu_membership::Event;

        let Router { metadata, replicas, controller, coordinators, remote, .. } = self;

        match event {
            Event::Joined { registered_until } => {
                remote.note_directory(replicas.found(), registered_until)
            }
            Event::Elected { epoch, forms } => self.take_office(step, epoch, forms),
            Event::Deposed => controller.resign(),
            Event::Tick => controller.end_wait_for_voters(step.now.mono),
            Event::HeartbeatSent => coordinators.repeat_producer_id_request(metadata),
            Event::NoProducerIds => coordinators.give_up_producer_ids(metadata, step),
            Event::InDoubt(logs) => coordinators.suspend_shards(metadata, &logs),
        }
    }

    fn replica_event(&mut self, step: &mut StepContext, event: quipu_replicas::Event) {
        use quipu_replicas::Event;

        let Router { metadata, replicas, controller, coordinators, remote, membership, .. } = self;

        match event {
            Event::Leads(log) => {
                coordinators.lead_shard(metadata, replicas, step, log);
                if remote.is_in_use() {
                    remote.touch(log);
                }
            }
            Event::Resigned { log, shard_of } => {
                coordinators.resigned(metadata, replicas, step, log, shard_of)
            }
            Event::ShardFlushed(log, flushed) => {
                coordinators.shard_flushed(metadata, replicas, step, log, flushed)
            }
            Event::AppendsUndone(log) => coordinators.reload_shard(metadata, replicas, step, log),
            Event::DeletionAsked(log, offset) => remote.delete_below(log, offset),
            Event::NeedsNewRun => membership.begin_new_run(metadata, replicas, step),
            Event::HeartbeatDue => membership.beat_soon(metadata, step.now.mono),
            // Only the controller of a cluster takes these reports, so they are never decided directly.
            Event::ToController(message) => membership.send_to_controller(step, *message),
            Event::LeadersDue => {
                if controller.look_at_leaders(metadata, step) {
                    replicas.repeat_leaders_due(step.now.mono);
                }
            }
            Event::CheckpointDue => {
                if replicas.is_snapshot_due(metadata) {
                    membership.store_snapshot(metadata, replicas, step);
                }
                replicas.checkpoint_next_logs(step);
            }
            Event::ReadForReplay(LogId::METADATA, upto, result) => {
                membership.replay_loaded(metadata, replicas, step, upto, result)
            }
            Event::ReadForReplay(log, upto, result) => {
                coordinators.shard_read(metadata, replicas, step, log, upto, result)
            }
            Event::Metadata(event) => membership.disk_event(metadata, replicas, step, event),
        }
    }

    fn coordinator_event(&mut self, step: &mut StepContext, event: quipu_coordinators::Event) {
        use quipu_coordinators::Event;

        let Router { metadata, replicas, controller, membership, .. } = self;

        match event {
            Event::ToController(message) => self.ask_controller(step, *message),
            Event::NeedsShareStateTopic => {
                controller.need_share_state(metadata, node_view(membership, replicas), step)
            }
            Event::CreateTopics(request) => self.route(step, *request),
            Event::TimedOut(broker) => membership.request_timed_out(broker, step.now.mono),
        }
    }

    /// Makes this broker the active controller, unless it has lost the quorum's lead again already.
    fn take_office(
        &mut self,
        step: &mut StepContext,
        epoch: LeaderEpoch,
        forms: Option<BTreeMap<BrokerId, DirectoryId>>,
    ) {
        let Router { metadata, replicas, controller, membership, .. } = self;

        if !membership.quorum().is_some_and(|quorum| quorum.is_leader() && quorum.epoch() == epoch)
        {
            return;
        }

        if !membership.may_take_office(metadata, step) {
            return;
        }

        if (forms.is_some() || metadata.is_alone()) && !membership.fits_bucket(metadata, step) {
            return;
        }

        let cluster_id = membership.lifecycle().identity().cluster_id.clone();
        let formed = forms.map(|voters| MetadataRecord::QuorumFormed { cluster_id, voters });
        let recovered = membership.recovery_records(metadata, step);
        let is_recovery = !recovered.is_empty();
        let skipped = if is_recovery { None } else { membership.skip_on_copy(metadata, replicas) };
        let records = formed.into_iter().chain(recovered).chain(skipped).collect();

        controller.take_office(
            metadata,
            node_view(membership, replicas),
            step,
            Opening { epoch, records, is_recovery },
        );
    }

    /// Passes a message to whoever decides the metadata. A standalone broker does that too, although it is no
    /// active controller.
    fn ask_controller(&mut self, step: &mut StepContext, message: ToController) {
        let Router { metadata, replicas, controller, membership, .. } = self;

        if controller.decides_here(metadata) {
            let me = metadata.me();
            controller.handle_message(metadata, node_view(membership, replicas), step, me, message);
        } else {
            membership.send_to_controller(step, message);
        }
    }
}
