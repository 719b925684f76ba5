//! The timeouts of the quorum: when a voter gives up its leader, and stands for election.

use quipu_log::log::Log;
use quipu_protocol::ids::{BrokerId, LeaderEpoch};
use quipu_protocol::time::Instant;

use crate::quorum::role::QuorumRole;
use crate::quorum::{Output, Quorum, TURNS, jitter};

impl Quorum {
    /// Returns when [`Quorum::tick`] must be called next.
    pub fn next_deadline(&self) -> Option<Instant> {
        match &self.role {
            QuorumRole::Unattached { until, .. } => Some(*until),
            QuorumRole::Canvassing(canvass) => Some(canvass.until),
            QuorumRole::Following(following) => Some(following.next_deadline()),
            QuorumRole::Leading(leading) => leading.next_deadline(
                &self.voters,
                self.config.me,
                self.config.times,
                self.is_kept(),
            ),
        }
    }

    /// Handles timeouts.
    pub fn tick(&mut self, now: Instant, log: &Log, out: &mut Vec<Output>) {
        match &self.role {
            QuorumRole::Unattached { until, .. } if *until <= now => self.stand(now, log, out),
            QuorumRole::Canvassing(canvass) if canvass.until <= now => self.stand(now, log, out),
            QuorumRole::Following(following) if following.until <= now => {
                self.given_up(now, following.leader, log, out)
            }
            QuorumRole::Leading(_) => self.check_majority(now, out),
            _ => {}
        }

        self.go_on(now, log, out);
    }

    /// Notes that a node refuses connections. If it is the leader, this node does not wait for the
    /// fetch timeout: the voters stand for election one after the other. If the leader still has a
    /// majority, no other node is elected (KIP-996).
    pub fn lost(&mut self, now: Instant, node: BrokerId) {
        if !matches!(&self.role, QuorumRole::Following(following) if following.leader == node) {
            return;
        }

        let others = self.voters.others(node);
        self.role = match others.iter().position(|id| *id == self.config.me.id) {
            Some(place) => {
                let turns = u32::try_from(place).unwrap_or(u32::MAX).saturating_add(1);
                QuorumRole::Unattached {
                    until: now + self.config.times.election / TURNS * turns,
                    named: false,
                }
            }
            // An observer asks the other nodes for the leader.
            None => self.unattached(now),
        };
    }

    /// Ends the wait for a leader or for pre-votes at this time, if there has been no election yet.
    pub fn stand_at(&mut self, at: Instant) {
        match &mut self.role {
            _ if self.election.epoch > LeaderEpoch::default() => {}
            QuorumRole::Unattached { until, .. } => *until = at,
            QuorumRole::Canvassing(canvass) => canvass.until = at,
            QuorumRole::Following(_) | QuorumRole::Leading(_) => {}
        }
    }

    /// Gives up a leader that has been silent for too long. Voters usually notice this at the same
    /// moment. Without turns, all would become candidates at once, each with its own vote.
    pub(super) fn given_up(
        &mut self,
        now: Instant,
        leader: BrokerId,
        log: &Log,
        out: &mut Vec<Output>,
    ) {
        if self.may_stand() { self.lost(now, leader) } else { self.stand(now, log, out) }
    }

    /// Returns until when this node waits for a leader before it stands for election.
    pub(super) fn patience(&self, now: Instant) -> Instant {
        let me = self.config.me.id;
        let epoch = self.election.epoch;
        now + jitter::within(self.config.times.election, self.config.seed, me, epoch, self.attempts)
    }
}
