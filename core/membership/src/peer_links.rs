//! The links to other nodes: whose messages count, and what follows when a link breaks.

use quipu_metadata::Metadata;
use quipu_metadata::quorum::messages::{Body, Message, QuorumAnswer, QuorumRequest};
use quipu_protocol::ids::BrokerId;
use quipu_protocol::time::Instant;
use quipu_replicas::MetadataStore;
use quipu_step::peer::message::{Channel, PeerMessage};
use quipu_step::step_context::StepContext;

use crate::Membership;
use crate::metadata_log::driver::drive_quorum;
use crate::metadata_log::unfinished_upgrade;

impl Membership {
    /// Returns whether a message of another node counts. A broker that is stopping or has lost its
    /// disk ignores it, so that nothing is appended after the last checkpoint.
    #[inline]
    pub fn accept_message(
        &mut self,
        metadata: &Metadata,
        step: &mut StepContext,
        from: BrokerId,
        message: &PeerMessage,
    ) -> bool {
        let peers = &mut self.lifecycle.peers;

        if peers.is_older_copy(metadata, from) && !matches!(message, PeerMessage::Recovery(_)) {
            // Metadata that has arrived since the handshake may be what reveals the copy.
            if matches!(message, PeerMessage::Quorum(Message { body: Body::Question(_), .. })) {
                peers.report_later_run(metadata, step, from);
            }
            return false;
        }
        if metadata.has_ended() {
            return false;
        }

        peers.mark_present(from);
        self.silent.heard(from);
        true
    }

    /// Notes that such a message was handled. It may have named its sender as the leader of the quorum.
    #[inline]
    pub fn heard_from(&mut self, from: BrokerId, now: Instant) {
        let is_controller = self.metadata_log.known_controller() == Some(from);

        if is_controller {
            self.lifecycle.controller_heard = Some(now);
        }
        self.lifecycle.peers.heard_from(from, is_controller, now);
    }

    /// Handles a message of the quorum.
    pub fn quorum_message(
        &mut self,
        metadata: &mut Metadata,
        replicas: &mut dyn MetadataStore,
        step: &mut StepContext,
        from: BrokerId,
        message: Message,
    ) {
        if matches!(message.body, Body::Question(QuorumRequest::Fetch(_) | QuorumRequest::Vote(_)))
        {
            tell_leader_address(metadata, self, step, from);
        }

        let high = match message.body {
            Body::Answer(QuorumAnswer::Records { high, .. }) => Some(high),
            _ => None,
        };

        drive_quorum(metadata, replicas, self, step, |quorum, now, log, out| {
            quorum.receive(now, from, message, log, out)
        });
        if let Some(high) = high {
            unfinished_upgrade::leader_answered(metadata, self, step, from, high);
        }
    }

    /// Handles the progress of a long message. It is, or holds up, the answer that this node awaits on that connection.
    pub fn message_arrives(
        &mut self,
        metadata: &mut Metadata,
        replicas: &mut dyn MetadataStore,
        step: &mut StepContext,
        from: BrokerId,
        channel: Channel,
    ) {
        self.silent.heard(from);

        if channel == Channel::Control {
            drive_quorum(metadata, replicas, self, step, |quorum, now, _, _| {
                quorum.answer_arrives(now, from)
            });
        }
    }

    /// Handles a node whose address refuses connections: its session need not time out first.
    pub fn peer_absent(
        &mut self,
        metadata: &mut Metadata,
        replicas: &mut dyn MetadataStore,
        step: &mut StepContext,
        node: BrokerId,
    ) {
        self.lifecycle.peers.mark_absent(node);
        drive_quorum(metadata, replicas, self, step, |quorum, now, _, _| quorum.lost(now, node));
    }

    /// Handles a broken link. The last messages on it may be lost, and waiting for them to time out would take long.
    pub fn link_broken(
        &mut self,
        metadata: &mut Metadata,
        replicas: &mut dyn MetadataStore,
        step: &mut StepContext,
        node: BrokerId,
    ) {
        self.delayed_metadata.link_broken(metadata, node, step.now.mono);
        drive_quorum(metadata, replicas, self, step, |quorum, now, log, out| {
            quorum.unlinked(now, node, log, out)
        });

        if self.metadata_log.known_controller() == Some(node) {
            replicas.propose_again();
        }
    }

    /// Notes that a broker has not answered a request in time.
    pub fn request_timed_out(&mut self, broker: BrokerId, now: Instant) {
        self.silent.timed_out(broker, now);
    }

    /// Returns the brokers that have answered no fetch and no request for a while.
    pub fn silent_peers(&self, now: Instant) -> impl Iterator<Item = BrokerId> {
        self.silent.lasting(now)
    }
}

/// Tells a broker that looks for the leader where it is, if no list of voters needs to have it.
fn tell_leader_address(
    metadata: &Metadata,
    membership: &Membership,
    step: &mut StepContext,
    to: BrokerId,
) {
    let leader = membership.quorum().and_then(|quorum| quorum.leader());

    if let Some(leader) =
        leader.filter(|id| *id != metadata.me() && metadata.draft().is_added_voter(*id))
        && let Some(address) = metadata.peer_address_of(leader)
    {
        step.send(to, PeerMessage::LeaderAddress { leader, address });
    }
}
