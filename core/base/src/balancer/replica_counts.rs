//! Evens out the numbers of replicas, of one topic or in all.
//!
//! A replica moves to a broker that has at least two fewer, and no topic becomes less even. So the
//! moves end, and a second plan has none.

use std::cmp::Reverse;

use crate::balancer::layout::{Layout, Load, Scope};
use crate::balancer::reasons::Reason;

/// Which brokers give and take in a sweep. The strict ones come first, so that no broker gives a
/// replica and later needs one. Racks may keep a broker from the average of the cluster, so the
/// average of its rack counts too.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Strictness {
    /// From above both averages to below both.
    BeyondBoth,
    /// From above both averages to below one.
    FromAboveBoth,
    /// From above one average to below one.
    BeyondOne,
    /// From any broker to any other.
    Any,
}

/// The averages of the open brokers in a scope, rounded up.
#[derive(Debug)]
pub(super) struct Averages {
    pub(super) scope: Scope,
    fewest: usize,
    of_cluster: usize,
    of_racks: Vec<usize>,
}

impl Averages {
    pub(super) fn of(layout: &Layout, scope: Scope) -> Averages {
        let mut replicas = vec![0; layout.brokers.len()];
        let mut brokers = vec![0; layout.brokers.len()];
        let mut fewest = usize::MAX;

        for (_, load) in layout.open() {
            let count = load.within(scope).replicas;
            replicas[load.rack] += count;
            brokers[load.rack] += 1;
            fewest = fewest.min(count);
        }

        let average = |replicas: usize, brokers: usize| replicas.div_ceil(brokers.max(1));
        Averages {
            scope,
            fewest,
            of_cluster: average(replicas.iter().sum(), brokers.iter().sum()),
            of_racks: replicas.into_iter().zip(brokers).map(|(r, b)| average(r, b)).collect(),
        }
    }

    fn may_give(&self, load: &Load, strictness: Strictness) -> bool {
        let count = load.within(self.scope).replicas;
        let of_rack = self.of_racks[load.rack];
        let keeps = match strictness {
            Strictness::BeyondBoth | Strictness::FromAboveBoth => self.of_cluster.max(of_rack),
            Strictness::BeyondOne => self.of_cluster.min(of_rack),
            Strictness::Any => 0,
        };

        count > keeps && count - 1 > self.fewest
    }

    fn may_take(&self, load: &Load, strictness: Strictness) -> bool {
        let of_rack = self.of_racks[load.rack];
        let most = match strictness {
            Strictness::BeyondBoth => self.of_cluster.min(of_rack),
            Strictness::FromAboveBoth | Strictness::BeyondOne => self.of_cluster.max(of_rack),
            Strictness::Any => usize::MAX,
        };

        load.within(self.scope).replicas < most
    }
}

/// Moves one replica of a partition, if that makes the numbers in a scope more even.
pub(super) fn even_out(
    layout: &mut Layout,
    averages: &Averages,
    partition: usize,
    strictness: Strictness,
) -> bool {
    let placed = &layout.partitions[partition];
    let weight = |load: &Load| (load.within(averages.scope).replicas, load.now.replicas);
    let may_give = |from: &usize| {
        layout.may_even_out(partition, *from)
            && averages.may_give(&layout.brokers[*from], strictness)
    };

    let mut sources: Vec<usize> = placed.now.iter().copied().filter(may_give).collect();
    sources.sort_by_key(|from| {
        let load = &layout.brokers[*from];
        Reverse((weight(load), load.now.bytes))
    });

    let best = sources.into_iter().find_map(|from| {
        let source = &layout.brokers[from];
        let can_take = |(to, load): &(usize, &Load)| {
            weight(load).0 + 1 < weight(source).0
                && averages.may_take(load, strictness)
                && load.replicas_of(placed.topic) < source.replicas_of(placed.topic)
                && layout.keeps_racks(partition, from, *to)
                && layout.disk_allows(from, *to, placed.bytes)
        };
        let targets = layout.open().filter(can_take);

        Some((from, targets.min_by_key(|(_, load)| (weight(load), load.now.bytes))?.0))
    });
    let Some((from, to)) = best else { return false };

    let reason = if averages.scope.is_some() { Reason::TopicReplicas } else { Reason::Replicas };
    layout.relocate(partition, from, to, reason);
    true
}
