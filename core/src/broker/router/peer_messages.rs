//! Messages from other brokers and changes of the links to them, each passed to the part that
//! handles it.

use quipu_protocol::ids::BrokerId;
use quipu_step::peer::message::{Channel, Origin, PeerMessage};
use quipu_step::peer::request_details::RequestDetails;
use quipu_step::pending_replies::ReceivedRequest;
use quipu_step::step_context::StepContext;

use crate::broker::router::{Router, node_view};

impl Router {
    /// Handles a message from another broker.
    pub(crate) fn receive_message(
        &mut self,
        step: &mut StepContext,
        from: BrokerId,
        message: PeerMessage,
    ) {
        if self.membership.accept_message(&self.metadata, step, from, &message) {
            self.dispatch_message(step, from, message);
            self.membership.heard_from(from, step.now.mono);
        }
    }

    /// Routes a message from another broker, or from this one to itself.
    #[expect(clippy::too_many_lines, reason = "one arm for each message")]
    pub(crate) fn dispatch_message(
        &mut self,
        step: &mut StepContext,
        from: BrokerId,
        message: PeerMessage,
    ) {
        let Router { metadata, replicas, controller, coordinators, membership, .. } = self;

        match message {
            PeerMessage::Quorum(message) => {
                membership.quorum_message(metadata, replicas, step, from, message)
            }
            PeerMessage::Recovery(message) => {
                membership.recovery_message(metadata, replicas, step, from, message)
            }
            PeerMessage::FromController(message) => {
                membership.controller_message(metadata, replicas, step, message)
            }
            PeerMessage::OlderCopy { directory, incarnation } => {
                membership.runs_on_older_copy(metadata, replicas, step, directory, incarnation)
            }
            PeerMessage::Forwarded { correlation, outcome } => {
                membership.forwarded(metadata, step, from, correlation, outcome)
            }
            PeerMessage::LeaderAddress { leader, address } => {
                metadata.note_leader_address(leader, address)
            }

            // Only the active controller of a cluster decides for others. The sender will find it.
            PeerMessage::ToController(_) if !controller.is_active() => {}
            PeerMessage::ToController(message) => controller.handle_message(
                metadata,
                node_view(membership, replicas),
                step,
                from,
                message,
            ),

            PeerMessage::ReplicaFetch(fetch) => {
                replicas.follower_fetches(metadata, step, from, &fetch)
            }
            PeerMessage::ReplicaFlushed(flushed) => replicas.follower_flushed(step, from, &flushed),
            PeerMessage::MayRemove(run, asked_at, questions) => {
                replicas.confirm_logs(metadata, step, (from, run), asked_at, questions)
            }
            PeerMessage::Confirmations(run, ..) if run != metadata.run() => {}
            PeerMessage::Confirmations(_, asked_at, confirmations) => {
                replicas.logs_confirmed(metadata, step, from, asked_at, confirmations)
            }
            PeerMessage::ReplicaAnswer(answer) => {
                replicas.leader_answers(metadata, step, from, answer, Vec::new())
            }
            PeerMessage::AnswerWithProducers { answer, producers } => {
                replicas.leader_answers(metadata, step, from, answer, producers)
            }

            PeerMessage::Forward { id, frame } => {
                self.serve_forwarded(step, from, id, frame, Origin::default())
            }
            PeerMessage::ForwardFor { id, frame, origin } => {
                self.serve_forwarded(step, from, id, frame, origin)
            }
            PeerMessage::ForwardForRenamed { id, frame, origin, former_user } => {
                let origin = Origin { former_user: Some(former_user), ..origin };
                self.serve_forwarded(step, from, id, frame, origin)
            }
            PeerMessage::Request { id, frame } => {
                self.serve_broker(step, from, id, frame, &RequestDetails::default())
            }
            PeerMessage::LinkedMarkers { id, frame, links } => self.serve_broker(
                step,
                from,
                id,
                frame,
                &RequestDetails { links, ..Default::default() },
            ),
            PeerMessage::DoubtedMarkers { id, frame, links, .. } => {
                let details =
                    RequestDetails { links, begins: Some(Vec::new()), ..Default::default() };
                self.serve_broker(step, from, id, frame, &details)
            }
            PeerMessage::DetailedRequest { id, frame, details } => {
                self.serve_broker(step, from, id, frame, &details)
            }

            PeerMessage::Response { run, number, frame } => {
                coordinators.broker_responded(metadata, replicas, step, run, number, frame)
            }
            PeerMessage::ShareState { id, group, question } => coordinators.serve_share_state(
                metadata,
                replicas,
                step,
                ReceivedRequest { to: from, id },
                &group,
                question,
            ),
            PeerMessage::DeadLetters { id, log, records } => coordinators.append_dead_letters(
                metadata,
                replicas,
                step,
                ReceivedRequest { to: from, id },
                log,
                &records.batches,
            ),
            PeerMessage::DeadLettersWait { group, log } => {
                coordinators.dead_letters_wait(metadata, replicas, step, &group, log)
            }
        }
    }

    /// Handles the progress of a long message. It is, or holds up, the answer that this broker awaits on
    /// that connection, and asking again would only put another copy on the link.
    pub(crate) fn message_arrives(
        &mut self,
        step: &mut StepContext,
        from: BrokerId,
        channel: Channel,
    ) {
        let Router { metadata, replicas, membership, .. } = self;

        if metadata.has_ended() {
            return;
        }

        if channel == Channel::Records {
            replicas.answer_arrives(step.now.mono, from);
        }
        membership.message_arrives(metadata, replicas, step, from, channel);
    }

    /// Handles a broker whose address refuses connections: its session need not time out first.
    pub(crate) fn peer_absent(&mut self, step: &mut StepContext, broker: BrokerId) {
        let Router { metadata, replicas, controller, membership, .. } = self;

        let is_known = metadata.config().voters.contains_key(&broker)
            || metadata.draft().brokers().contains_key(&broker);

        if is_known && !metadata.has_ended() {
            membership.peer_absent(metadata, replicas, step, broker);
            controller.lost_connection_to(broker);
        }
    }

    /// Handles a broken link to another broker. The last messages on it may be lost, and waiting
    /// for them to time out would take long.
    pub(crate) fn link_broken(&mut self, step: &mut StepContext, broker: BrokerId) {
        let Router { metadata, replicas, coordinators, membership, .. } = self;

        if !metadata.has_ended() {
            coordinators.broker_requests_lost(metadata, replicas, step, broker);
            membership.link_broken(metadata, replicas, step, broker);
            replicas.link_broken(step, broker);
        }
    }
}
