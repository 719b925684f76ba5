//! Evens out the bytes of brokers without making the numbers of their replicas less even: a large
//! replica changes places with a smaller one.

use crate::balancer::layout::{Layout, Load};
use crate::balancer::reasons::Reason;

/// Bytes move once a broker is this many percent from the average.
const BEGINS_AT_PERCENT: u64 = 8;
/// They move until all brokers are this close to it.
const ENDS_AT_PERCENT: u64 = 4;
/// How many of the lightest brokers are tried for a replica.
const TARGETS: usize = 4;
/// How many replicas above and below the ideal size are tried for an exchange.
const NEIGHBORS: usize = 32;

/// The exchanges that a sweep makes.
#[derive(Clone, Copy, Debug)]
pub(super) struct Exchanges {
    /// Whether they may add copies to the plan. If not, they only change which replicas move.
    pub(super) may_add_copies: bool,
    /// They must close at least one such part of the gap between two brokers.
    pub(super) part: u64,
}

/// A replica that goes to `to`, and the one that comes back, if any.
struct Exchange {
    from: usize,
    to: usize,
    back: Option<usize>,
}

/// Returns the average bytes of the open brokers.
pub(super) fn average(layout: &Layout) -> u64 {
    let sum: u128 = layout.open().map(|(_, load)| u128::from(load.now.bytes)).sum();
    (sum / layout.open().count().max(1) as u128) as u64
}

/// Returns whether the bytes are uneven enough for copies.
pub(super) fn are_uneven(layout: &Layout) -> bool {
    let average = average(layout);
    let bytes = || layout.open().map(|(_, load)| load.now.bytes);
    let gap = bytes().max().unwrap_or(0) - bytes().min().unwrap_or(0);

    gap > layout.tolerances.bytes
        && bytes().any(|bytes| bytes.abs_diff(average) > average / 100 * BEGINS_AT_PERCENT)
}

/// Exchanges one replica of a partition, if that makes the bytes more even.
pub(super) fn even_out(
    layout: &mut Layout,
    average: u64,
    partition: usize,
    exchanges: Exchanges,
) -> bool {
    let placed = &layout.partitions[partition];
    let is_heavy = |from: &usize| {
        layout.brokers[*from].now.bytes > average && layout.may_even_out(partition, *from)
    };
    let mut sources = placed.now.iter().copied().filter(|_| placed.bytes > 0).filter(is_heavy);

    let found = sources.find_map(|from| {
        let mut targets = targets(layout, average, partition, from).into_iter();
        targets.find_map(|to| exchange(layout, partition, from, to, exchanges))
    });
    let Some(Exchange { from, to, back }) = found else { return false };

    layout.relocate(partition, from, to, Reason::Bytes);
    if let Some(back) = back {
        layout.relocate(back, to, from, Reason::Bytes);
    }
    true
}

fn targets(layout: &Layout, average: u64, partition: usize, from: usize) -> Vec<usize> {
    let source_bytes = layout.brokers[from].now.bytes;
    let is_far = |bytes: u64| bytes.abs_diff(average) > average / 100 * ENDS_AT_PERCENT;
    let is_lighter = |(to, load): &(usize, &Load)| {
        load.now.bytes < average
            && (is_far(source_bytes) || is_far(load.now.bytes))
            && layout.keeps_racks(partition, from, *to)
    };

    let mut targets: Vec<usize> = layout.open().filter(is_lighter).map(|(to, _)| to).collect();
    targets.sort_by_key(|to| layout.brokers[*to].now.bytes);
    targets.truncate(TARGETS);
    targets
}

/// Returns the exchange between two brokers that leaves their bytes closest.
fn exchange(
    layout: &Layout,
    partition: usize,
    from: usize,
    to: usize,
    exchanges: Exchanges,
) -> Option<Exchange> {
    let source = &layout.brokers[from];
    let target = &layout.brokers[to];
    let placed = &layout.partitions[partition];
    let gap = source.now.bytes - target.now.bytes;

    let ideal = (placed.bytes.saturating_sub(gap / 2), 0);
    let smaller = target.by_size.range(..ideal).rev().take(NEIGHBORS);
    let larger = target.by_size.range(ideal..).take(NEIGHBORS);

    let sized = smaller.chain(larger).map(|(bytes, back)| (*bytes, Some(*back)));
    layout.spend(NEIGHBORS);

    let has_more_of_topic = source.replicas_of(placed.topic) > target.replicas_of(placed.topic);
    let keeps_counts = |back: Option<usize>| match back.map(|back| layout.partitions[back].topic) {
        None => has_more_of_topic && source.now.replicas > target.now.replicas,
        Some(topic) if topic == placed.topic => true,
        Some(topic) => has_more_of_topic && target.replicas_of(topic) > source.replicas_of(topic),
    };
    let is_allowed = |back: Option<usize>| {
        let copies = added_copies(layout, partition, from, to)
            + back.map_or(0, |back| added_copies(layout, back, to, from));

        (exchanges.may_add_copies || copies <= 0)
            && keeps_counts(back)
            && back.is_none_or(|it| layout.may_even_out(it, to) && layout.keeps_racks(it, to, from))
    };
    let gain = |back_bytes: u64| {
        let moved = placed.bytes.saturating_sub(back_bytes);
        let gain = moved.min(gap.saturating_sub(moved));

        (gain > gap / exchanges.part && layout.disk_allows(from, to, moved)).then_some(gain)
    };

    let options = sized.chain([(0, None)]);
    let useful = options.filter_map(|(bytes, back)| Some((gain(bytes)?, back)));
    let (_, back) = useful.filter(|(_, back)| is_allowed(*back)).max_by_key(|(gain, _)| *gain)?;
    Some(Exchange { from, to, back })
}

/// Returns by how many copies the plan grows if a replica moves.
fn added_copies(layout: &Layout, partition: usize, from: usize, to: usize) -> i32 {
    let before = &layout.partitions[partition].before;
    i32::from(!before.contains(&to)) - i32::from(!before.contains(&from))
}
