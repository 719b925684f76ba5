//! Faults that outlast the load. A hanging disk, a full disk, failing opens or a one-way link that
//! is planned to last until the load ends stays in place when the rest is healed, until clients
//! have shown that the cluster works with it.

use std::collections::BTreeSet;

use super::servers::Servers;
use crate::plan::Plan;
use crate::plan::fault::Fault;

/// The faults that have outlasted the load and are still in place.
#[derive(Debug, Default)]
pub(super) struct LastingFaults {
    /// Their indexes in the plan.
    indexes: Vec<usize>,
    victims: Vec<usize>,
    is_link: bool,
}

impl LastingFaults {
    /// Chooses the faults that outlast the load: one link, or the disks of a minority of the
    /// brokers. A single broker may keep one fault.
    pub(super) fn choose(plan: &Plan, servers: &Servers) -> LastingFaults {
        let cuts_link = |index: &usize| matches!(plan.faults[*index].what, Fault::Part { .. });
        let mut indexes: Vec<usize> =
            (0..plan.faults.len()).rev().filter(|index| can_last(plan, *index)).collect();

        // The latest fault decides between a link and disks.
        let is_link = indexes.first().is_some_and(cuts_link);
        if is_link {
            indexes.truncate(1);
        } else {
            let minority = ((servers.len() - 1) / 2).max(1);
            indexes.retain(|index| !cuts_link(index));
            indexes.truncate(minority);
        }

        let victims = indexes.iter().flat_map(|index| victims_of(plan, *index)).collect();
        LastingFaults { indexes, victims, is_link }
    }

    /// Returns the indexes of the faults in the plan, the latest first.
    pub(super) fn indexes(&self) -> &[usize] {
        &self.indexes
    }

    /// Returns the brokers that the faults take out of service. For a single link these are its two
    /// ends, and the cluster may do without either.
    pub(super) fn victims(&self) -> &[usize] {
        &self.victims
    }

    /// Returns whether the lasting fault is in the network.
    pub(super) fn is_link(&self) -> bool {
        self.is_link
    }
}

/// Returns whether a fault is planned to last until the load ends, and is of a kind that may stay.
fn can_last(plan: &Plan, index: usize) -> bool {
    let planned = &plan.faults[index];
    let (Fault::Stall { ms, .. }
    | Fault::Full { ms, .. }
    | Fault::FailOpens { ms, .. }
    | Fault::Part { ms, .. }) = planned.what
    else {
        return false;
    };

    planned.at_ms + ms >= plan.load_ms && !victims_of(plan, index).is_empty()
}

/// Returns the brokers that a fault takes out of service, or none if it cannot outlast the load.
fn victims_of(plan: &Plan, index: usize) -> Vec<usize> {
    let brokers = plan.servers.len();

    match &plan.faults[index].what {
        Fault::Stall { server, .. }
        | Fault::Full { server, .. }
        | Fault::FailOpens { server, .. } => vec![*server],
        Fault::Part { ways, flaps_ms: 0, .. } => match ways[..] {
            [(from, to)] => vec![from, to],
            _ => Vec::from_iter((0..brokers).find(|server| is_cut_off(*server, brokers, ways))),
        },
        _ => Vec::new(),
    }
}

/// Returns whether these cuts leave a broker deaf or mute towards all others, and concern no other
/// link.
fn is_cut_off(server: usize, brokers: usize, ways: &[(usize, usize)]) -> bool {
    let unheard: BTreeSet<usize> =
        ways.iter().filter(|way| way.1 == server).map(|way| way.0).collect();
    let unreached: BTreeSet<usize> =
        ways.iter().filter(|way| way.0 == server).map(|way| way.1).collect();

    ways.iter().all(|(from, to)| *from == server || *to == server)
        && unheard.len().max(unreached.len()) == brokers - 1
}
