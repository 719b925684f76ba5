//! Replicas that must not stay where they are: on a broker that leaves, or in a rack that has
//! another one of their partition.

use std::cmp::Reverse;

use crate::balancer::layout::{Layout, Load};
use crate::balancer::plan::{Obstacle, Standing};
use crate::balancer::reasons::Reason;

/// Moves a partition off the brokers that leave for this reason. Returns those that keep it.
pub(super) fn evacuate(
    layout: &mut Layout,
    partition: usize,
    reason: Reason,
) -> Vec<(usize, Obstacle)> {
    let leaves = |broker: &usize| {
        layout.brokers[*broker].standing == Standing::Leaving(reason)
            || reason == Reason::Heal && layout.lost.contains(&(partition, *broker))
    };
    let leaving: Vec<usize> =
        layout.partitions[partition].now.iter().copied().filter(leaves).collect();

    let mut stuck = Vec::new();
    for from in leaving {
        match successor(layout, partition, from, reason) {
            Ok(to) => layout.relocate(partition, from, to, reason),
            Err(obstacle) => stuck.push((from, obstacle)),
        }
    }
    stuck
}

/// Moves a replica to a rack that has none of its partition.
pub(super) fn spread_over_racks(layout: &mut Layout, partition: usize, open_racks: usize) -> bool {
    let placed = &layout.partitions[partition];
    let racks = layout.racks(partition);
    if racks >= placed.now.len().min(open_racks) {
        return false;
    }

    let sources = placed.now.iter().copied().filter(|from| layout.may_even_out(partition, *from));
    let moves = sources.flat_map(|from| layout.open().map(move |(to, _)| (from, to)));
    let helps = |(from, to): &(usize, usize)| {
        layout.racks_after(partition, *from, *to) > racks
            && layout.disk_allows(*from, *to, placed.bytes)
    };
    let cost = |(from, to): &(usize, usize)| {
        let source = weight(&layout.brokers[*from], placed.topic);
        (weight(&layout.brokers[*to], placed.topic), Reverse(source))
    };
    let Some((from, to)) = moves.filter(helps).min_by_key(cost) else { return false };

    layout.relocate(partition, from, to, Reason::Racks);
    true
}

/// Returns the broker that takes a replica over: in a rack without one if possible, then with space
/// to spare, then with few replicas.
fn successor(
    layout: &Layout,
    partition: usize,
    from: usize,
    reason: Reason,
) -> Result<usize, Obstacle> {
    let placed = &layout.partitions[partition];
    if !placed.may_move_for(reason) {
        return Err(Obstacle::Immovable);
    }

    let mut others = layout.open().filter(|(to, _)| !placed.now.contains(to)).peekable();
    others.peek().ok_or(Obstacle::TooFewBrokers)?;

    let cost = |(to, load): &(usize, &Load)| {
        let is_tight = !layout.stays_below_limit(*to, placed.bytes);
        (Reverse(layout.racks_after(partition, from, *to)), is_tight, weight(load, placed.topic))
    };
    let best = others.filter(|(to, _)| layout.has_room(*to, placed.bytes)).min_by_key(cost);

    best.map(|(to, _)| to).ok_or(Obstacle::NoRoom)
}

fn weight(load: &Load, topic: usize) -> (usize, usize, u64) {
    (load.replicas_of(topic), load.now.replicas, load.now.bytes)
}
