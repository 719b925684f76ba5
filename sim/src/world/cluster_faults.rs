//! Faults between brokers: lasting and flapping network partitions, broken streams, slow paths, and
//! faults that strike the current leader.

use std::collections::BTreeSet;

use super::address::Place;
use super::event::Event;
use super::event_queue::Moment;
use super::{Phase, World};
use crate::coverage::sometimes;
use crate::plan::fault::{Blow, Fault};

/// The percentage of streams that have broken by the end of a partition. On the others, the delayed
/// messages still arrive.
const BREAKS: u64 = 50;

impl World {
    /// Starts a fault between brokers.
    pub(super) fn strike_peers(&mut self, index: usize, fault: &Fault) {
        match *fault {
            Fault::Part { ref ways, flaps_ms, ms, .. } => {
                let until = self.queue.now() + ms * 1000;
                if ways.is_empty() {
                    return;
                }
                if flaps_ms > 0 {
                    self.flap(index, true, until);
                } else {
                    self.part(index);
                    self.end_fault_in(index, ms);
                }
            }
            Fault::ResetPeers { one, other, tells } => {
                let one = Place::Server(one);
                let other = Place::Server(other);

                let mut links = self.network.links_between(one, other);
                links.extend(self.network.links_between(other, one));
                for link in links {
                    self.network.reset(&mut self.queue, link, tells);
                }
            }
            Fault::SlowPath { from, to, by_us, ms } => {
                self.network.set_slow(Place::Server(from), Place::Server(to), by_us);
                self.end_fault_in(index, ms);
            }
            Fault::AllDown { power, down_ms } => self.strike_all(power, down_ms),
            Fault::StrikeLeader { blow, ms } => self.strike_leader(index, blow, ms),
            _ => {}
        }
    }

    /// Ends all brokers. They do not come back at the same time: the first one finds no other.
    pub(super) fn strike_all(&mut self, power: bool, down_ms: u64) {
        for server in 0..self.servers.len() {
            let more = self.rng.below(down_ms + 1);
            self.kill(server, power, down_ms + more);
        }
    }

    /// Returns a broker that leads the metadata quorum.
    pub(super) fn quorum_leader(&self) -> Option<usize> {
        let leads =
            |s: &super::Server| s.broker().and_then(|b| b.quorum()).is_some_and(|q| q.leads);

        self.servers.iter().position(leads)
    }

    /// Strikes the leader of the metadata quorum, if there is one.
    fn strike_leader(&mut self, index: usize, blow: Blow, ms: u64) {
        let Some(leader) = self.quorum_leader() else { return };
        let others = (0..self.servers.len()).filter(|other| *other != leader).map(Place::Server);
        let leader_place = Place::Server(leader);
        let (out, back): (BTreeSet<_>, BTreeSet<_>) =
            others.map(|other| ((leader_place, other), (other, leader_place))).unzip();
        let wall = match blow {
            Blow::Kill => return self.kill(leader, false, ms),
            Blow::PowerLoss => return self.kill(leader, true, ms),
            Blow::Pause => return self.servers[leader].paused_until = self.queue.now() + ms * 1000,
            Blow::Isolate => out.union(&back).copied().collect(),
            Blow::Mute => out,
            Blow::Deafen => back,
        };
        sometimes("quorum: a leader is cut off");
        self.network.wall_off(index, wall);
        self.end_fault_in(index, ms);
    }

    pub(super) fn part(&mut self, index: usize) {
        let Fault::Part { ways, .. } = &self.plan.faults[index].what else { return };
        let wall =
            ways.iter().map(|(from, to)| (Place::Server(*from), Place::Server(*to))).collect();
        self.network.wall_off(index, wall);
    }

    /// Starts or interrupts a flapping partition, and plans the next change.
    pub(super) fn flap(&mut self, index: usize, stands: bool, until: Moment) {
        let Fault::Part { flaps_ms, .. } = self.plan.faults[index].what else { return };
        let over = self.phase != Phase::Load || self.queue.now() >= until;
        if stands && !over {
            self.part(index);
        } else {
            self.network.take_down(&mut self.queue, index, BREAKS);
        }
        if !over {
            let wait = 1 + self.rng.below(flaps_ms * 2_000);
            self.queue.plan_in(wait, Event::Flap { fault: index, stands: !stands, until });
        }
    }

    /// Ends a lasting fault between brokers.
    pub(super) fn relieve_peers(&mut self, index: usize) {
        match self.plan.faults[index].what {
            Fault::Part { .. } | Fault::StrikeLeader { .. } => {
                self.network.take_down(&mut self.queue, index, BREAKS);
            }
            Fault::SlowPath { from, to, .. } => {
                self.network.set_slow(Place::Server(from), Place::Server(to), 0);
            }
            _ => {}
        }
    }
}
