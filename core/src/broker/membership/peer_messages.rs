//! Messages between brokers: sending them, and routing them to the module that handles them.

use crate::broker::Broker;
use crate::broker::cluster::Cluster;
use crate::broker::interface::Effect;
use crate::broker::membership::pending_requests::Served;
use crate::broker::start::Phase;
use crate::broker::step_context::StepContext;
use crate::ids::BrokerId;
use crate::peer::message::Origin;
use crate::peer::message::{FromController, PeerMessage, ToController};
use crate::quorum::Quorum;

impl Cluster {
    /// Returns the active controller, as far as this broker knows: the leader of the metadata log.
    pub(crate) fn known_controller(&self) -> Option<BrokerId> {
        self.quorum.as_ref().and_then(Quorum::leader)
    }

    /// Sends a message to a broker.
    pub(crate) fn tell(&mut self, step: &mut StepContext, to: BrokerId, message: PeerMessage) {
        if to == self.me {
            self.to_myself.push_back(message);
        } else {
            step.out.push(Effect::Send { to, message });
        }
    }

    /// Sends a message to the active controller. If there is none, the message is dropped, and a
    /// sender that needs an answer retries.
    pub(crate) fn tell_controller(&mut self, step: &mut StepContext, message: ToController) {
        if let Some(to) = self.known_controller() {
            self.tell(step, to, PeerMessage::ToController(message));
        }
    }

    /// Sends a message as the active controller.
    pub(crate) fn tell_as_controller(
        &mut self,
        step: &mut StepContext,
        to: BrokerId,
        message: FromController,
    ) {
        self.tell(step, to, PeerMessage::FromController(message));
    }
}

impl Broker {
    /// Handles a message from another broker. A broker that is stopping or has lost its disk
    /// ignores it, so that nothing is appended after the last checkpoint.
    pub(crate) fn peer_message(
        &mut self,
        step: &mut StepContext,
        from: BrokerId,
        message: PeerMessage,
    ) {
        if !matches!(self.logs.phase, Phase::Stopping | Phase::Dead(_))
            && !self.cluster.is_older_copy(from)
        {
            self.cluster.member.absent.remove(&from);
            self.peer(step, from, message);
            let leads =
                self.cluster.quorum.as_ref().is_some_and(|quorum| quorum.leader() == Some(from));
            if leads {
                self.cluster.member.controller_heard = Some(step.now.mono);
            }
            if leads || self.cluster.member.led_by.is_some_and(|(last, _)| last == from) {
                self.cluster.member.led_by = Some((from, step.now.mono));
            }
        }
    }

    /// Handles a broker whose address refuses connections: its session need not time out first.
    pub(crate) fn absent(&mut self, step: &mut StepContext, broker: BrokerId) {
        let is_known = self.cluster.config.voters.contains_key(&broker)
            || self.cluster.controller.draft().brokers().contains_key(&broker);
        if is_known && !matches!(self.logs.phase, Phase::Stopping | Phase::Dead(_)) {
            self.cluster.member.absent.insert(broker);
            self.drive_quorum(step, |quorum, now, _, _| quorum.lost(now, broker));
            self.cluster.lost_connection_to(broker);
        }
    }

    /// Handles a broken link to another broker. The last messages on it may be lost, and waiting
    /// for them to time out would take long. So leaders are asked again, a follower is told to ask
    /// again, and pending ISR proposals are sent again.
    pub(crate) fn peer_link_broken(&mut self, step: &mut StepContext, broker: BrokerId) {
        if matches!(self.logs.phase, Phase::Stopping | Phase::Dead(_)) {
            return;
        }
        self.broker_requests_lost(step, broker);
        self.waiting.leader_may_be_gone(&self.cluster, step, broker);
        self.drive_quorum(step, |quorum, now, log, out| quorum.unlinked(now, broker, log, out));
        if let Some(asking) = self.replication.asking.get_mut(&broker) {
            asking.disconnected();
        }
        if let Some(answer) = self.replication.serving.disconnected(broker) {
            self.cluster.tell(step, broker, PeerMessage::ReplicaAnswer(answer));
        }
        if self.cluster.known_controller() == Some(broker) {
            self.logs.propose_again();
        }
    }

    /// Routes a message from another broker, or from this one to itself.
    pub(crate) fn peer(&mut self, step: &mut StepContext, from: BrokerId, message: PeerMessage) {
        match message {
            PeerMessage::Quorum(message) => {
                self.drive_quorum(step, |quorum, now, log, out| {
                    quorum.receive(now, from, message, log, out)
                });
            }
            PeerMessage::ToController(message) => self.controller_asked(step, from, message),
            PeerMessage::FromController(message) => self.controller_answered(step, message),
            PeerMessage::ReplicaFetch(fetch) => self.follower_asks(step, from, &fetch),
            // The records would pile up in memory. They are fetched again once the disk responds.
            PeerMessage::ReplicaAnswer(_) if self.disk_hangs(step.now.mono) => {}
            PeerMessage::ReplicaAnswer(answer) => self.leader_answers(step, from, answer),
            PeerMessage::ReplicaFlushed(flushed) => {
                self.logs.follower_flushed(step, from, &flushed)
            }
            PeerMessage::Forward { id, frame } => {
                self.serve_forwarded(step, (from, id), frame, Origin::default())
            }
            PeerMessage::ForwardFor { id, frame, origin } => {
                self.serve_forwarded(step, (from, id), frame, origin)
            }
            PeerMessage::ForwardForRenamed { id, frame, origin, former_user } => {
                let origin = Origin { former_user: Some(former_user), ..origin };
                self.serve_forwarded(step, (from, id), frame, origin)
            }
            PeerMessage::Forwarded { correlation, outcome } => {
                self.cluster.forwarded(step, correlation, outcome)
            }
            PeerMessage::OlderCopy { directory, incarnation } => {
                self.runs_on_older_copy(step, directory, incarnation);
            }
            PeerMessage::ShareState { id, group, question } => {
                self.serve_share_state(step, Served { to: from, id }, &group, question)
            }
            PeerMessage::Request { id, frame } => self.serve_broker(step, (from, id), frame),
            PeerMessage::Response { run, number, frame } => {
                self.broker_responded(step, (run, number), frame)
            }
        }
    }
}
