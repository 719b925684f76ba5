//! Faults that outlast the load. A hanging disk, a full disk, failing opens or a one-way link that
//! is planned to last until the load ends stays in place when the rest is healed, until clients
//! have shown that the cluster works with it.

use std::collections::BTreeSet;

use quipu_core::cluster::features::FeatureLevel;

use super::World;
use super::event_queue::Moment;
use crate::plan::fault::Fault;

impl World {
    /// Returns the indexes of the faults that outlast the load: one link, or the disks of a
    /// minority of the brokers. A single broker may keep one fault.
    pub(super) fn choose_lasting_faults(&self) -> Vec<usize> {
        // A controller of the previous release leaves partitions with a leader whose disk is full.
        let is_upgraded =
            self.newest().is_some_and(|broker| broker.image().level() == FeatureLevel::NEWEST);
        if self.servers.len() > 1 && !is_upgraded {
            return Vec::new();
        }

        let lasts = |index: &usize| {
            let planned = &self.plan.faults[*index];
            let (Fault::Stall { ms, .. }
            | Fault::Full { ms, .. }
            | Fault::FailOpens { ms, .. }
            | Fault::Part { ms, .. }) = planned.what
            else {
                return false;
            };
            planned.at_ms + ms >= self.plan.load_ms && !self.victims(*index).is_empty()
        };
        let is_link = |index: &usize| matches!(self.plan.faults[*index].what, Fault::Part { .. });
        let latest_first: Vec<usize> = (0..self.plan.faults.len()).rev().filter(lasts).collect();
        if latest_first.first().is_some_and(is_link) {
            return latest_first[..1].to_vec();
        }

        let minority = ((self.servers.len() - 1) / 2).max(1);
        latest_first.into_iter().filter(|index| !is_link(index)).take(minority).collect()
    }

    /// Returns the broker that a fault takes out of service. For a single link these are its two
    /// ends, and the cluster may do without either. Returns none for a fault that cannot outlast
    /// the load.
    pub(super) fn victims(&self, index: usize) -> Vec<usize> {
        match &self.plan.faults[index].what {
            Fault::Stall { server, .. }
            | Fault::Full { server, .. }
            | Fault::FailOpens { server, .. } => {
                vec![*server]
            }
            Fault::Part { ways, flaps_ms: 0, .. } => match ways[..] {
                [(from, to)] => vec![from, to],
                _ => (0..self.servers.len())
                    .find(|at| self.is_cut_off(*at, ways))
                    .into_iter()
                    .collect(),
            },
            _ => Vec::new(),
        }
    }

    /// Returns whether these cuts leave a broker deaf or mute towards all others, and concern no
    /// other link.
    fn is_cut_off(&self, server: usize, ways: &[(usize, usize)]) -> bool {
        let unheard: BTreeSet<usize> =
            ways.iter().filter(|way| way.1 == server).map(|way| way.0).collect();
        let unreached: BTreeSet<usize> =
            ways.iter().filter(|way| way.0 == server).map(|way| way.1).collect();
        ways.iter().all(|(from, to)| *from == server || *to == server)
            && unheard.len().max(unreached.len()) == self.servers.len() - 1
    }

    /// Puts a fault in place again after the healing, without an end.
    pub(super) fn keep_fault(&mut self, index: usize) {
        let fault = self.plan.faults[index].what.clone();
        let now = self.queue.now();
        self.watch.trace.say(now, || format!("this fault stays: {fault:?}"));

        match fault {
            Fault::Stall { server, .. } => self.servers[server].stalled_until = Moment::MAX,
            Fault::Full { server, room, .. } => {
                let disk = &self.servers[server].disk;
                disk.set_room(Some(disk.used() + room));
            }
            Fault::FailOpens { server, .. } => self.servers[server].disk.refuse_opens(true),
            _ => self.part(index),
        }
    }

    /// Ends a fault that has outlasted the load.
    pub(super) fn end_kept_fault(&mut self, index: usize) {
        match self.plan.faults[index].what {
            Fault::Stall { server, .. } => self.servers[server].stalled_until = 0,
            _ => self.relieve(index),
        }
    }
}
