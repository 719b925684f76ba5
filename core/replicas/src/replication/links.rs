//! What a change of this broker's run, or of a link to another broker, means for replication.

use quipu_log::replica::messages::Incarnation;
use quipu_log::replica::replica_fetcher::ReplicaFetcher;
use quipu_protocol::ids::BrokerId;
use quipu_protocol::time::Instant;
use quipu_step::peer::message::PeerMessage;
use quipu_step::step_context::StepContext;

use crate::Replicas;

impl Replicas {
    /// Continues as another run, and fetches all followed partitions anew.
    pub(crate) fn follow_as(&mut self, run: Incarnation) {
        for (leader, asking) in &mut self.replication.asking {
            let mut anew = ReplicaFetcher::new(*leader, run, self.replication.limits);
            asking.followed().for_each(|log| anew.follow(log));
            *asking = anew;
        }
    }

    /// Handles the progress of a long answer of a leader. Asking again would only put another copy on the link.
    pub fn answer_arrives(&mut self, now: Instant, leader: BrokerId) {
        if let Some(asking) = self.replication.asking.get_mut(&leader) {
            asking.answer_arrives(now);
        }
    }

    /// Handles a broken link: a leader is asked again, and a follower is told to ask again.
    pub fn link_broken(&mut self, step: &mut StepContext, broker: BrokerId) {
        if let Some(asking) = self.replication.asking.get_mut(&broker) {
            asking.disconnected();
        }
        if let Some(answer) = self.replication.serving.disconnected(broker) {
            step.send(broker, PeerMessage::ReplicaAnswer(answer));
        }
    }

    /// Returns the leaders at which a fetch has timed out since the last call.
    pub(crate) fn take_fetch_timeouts(&mut self) -> Vec<BrokerId> {
        self.replication
            .asking
            .iter_mut()
            .filter_map(|(leader, it)| it.take_timeout().then_some(*leader))
            .collect()
    }
}
