//! Evens out the preferred leaders, of one topic or in all. That only reorders replicas.

use crate::balancer::layout::{Layout, Scope};
use crate::balancer::reasons::Reason;

/// How many partitions of a broker are tried for passing a leadership on.
const DETOURS: usize = 64;

/// Hands a partition to a follower, if that makes the leaders in a scope more even. No open broker
/// leads fewer than `fewest`.
pub(super) fn even_out(layout: &mut Layout, scope: Scope, fewest: usize, partition: usize) -> bool {
    let leaders = |broker: usize| layout.brokers[broker].within(scope).leaders;
    let most = layout.partitions[partition].now.first().map_or(0, |leader| leaders(*leader));
    if most <= fewest.saturating_add(1) {
        return false;
    }

    let lightest = |of: usize| {
        let lighter = successors(layout, scope, of).filter(|to| leaders(*to) + 1 < most);
        lighter.min_by_key(|to| (leaders(*to), layout.brokers[*to].now.leaders))
    };
    if let Some(to) = lightest(partition) {
        layout.promote(partition, to);
        return true;
    }

    // Brokers of one rack have no partition in common, so a third one passes the leadership on.
    let topics = scope.map_or((0, 0)..(usize::MAX, 0), |topic| (topic, 0)..(topic + 1, 0));
    let detour = successors(layout, scope, partition).find_map(|via| {
        let mut led = layout.brokers[via].led.range(topics.clone()).take(DETOURS);
        led.find_map(|(_, other)| Some((via, *other, lightest(*other)?)))
    });
    let Some((via, other, to)) = detour else { return false };

    layout.promote(partition, via);
    layout.promote(other, to);
    true
}

/// Returns the fewest partitions in a scope that an open broker leads.
pub(super) fn fewest(layout: &Layout, scope: Scope) -> usize {
    layout.open().map(|(_, load)| load.within(scope).leaders).min().unwrap_or(usize::MAX)
}

/// Returns the followers that may become the preferred leader. For the totals, that must not make
/// the topic less even.
fn successors(layout: &Layout, scope: Scope, partition: usize) -> impl Iterator<Item = usize> {
    let placed = &layout.partitions[partition];
    let of_topic = move |broker: usize| layout.brokers[broker].within(Some(placed.topic)).leaders;
    let leader = placed.now[0];

    // An urgent plan touches no partition that it does not move anyway.
    let is_movable = placed.may_move_for(Reason::Leaders)
        && layout.brokers[leader].is_open()
        && (!layout.is_urgent() || placed.now != placed.before);

    layout.spend(placed.now.len());
    placed.now[1..].iter().copied().filter(move |to| {
        is_movable
            && layout.brokers[*to].is_open()
            && (scope.is_some() || of_topic(*to) < of_topic(leader))
    })
}
