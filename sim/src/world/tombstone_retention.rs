//! How long the compacted topic keeps its tombstones, as far as consumers can rely on it.

use quipu_client::TopicPartition;

use super::event_queue::Moment;
use super::servers::Servers;
use crate::history::{COMPACTED, History};
use crate::plan::fault::Fault;
use crate::plan::{Deeds, Plan};

/// Records the partitions of the compacted topic in which deleted keys must stay deleted, and how
/// long they keep their tombstones. The final reader has read from `read_since` until `now`.
pub(super) fn record(
    history: &mut History,
    plan: &Plan,
    servers: &Servers,
    read_since: Moment,
    now: Moment,
) {
    if history.is_topic_impaired(COMPACTED) {
        return;
    }

    history.compacted_while_read = servers.iter().any(|server| server.compacted_at >= read_since);
    for (record, at) in servers.iter().flat_map(|server| &server.cleaned_at) {
        let first = history.cleaned_at.entry(*record).or_insert(*at);
        *first = (*first).min(*at);
    }

    let kept_us = tombstones_kept_ms(history, plan, servers, now).unwrap_or(0) as Moment * 1000;
    for (topic, index) in plan.partitions().into_iter().filter(|(topic, _)| topic == COMPACTED) {
        let partition = TopicPartition::new(topic, index);

        if !history.excused.contains_key(&partition) {
            history.deletions_kept_us.insert(partition, kept_us);
        }
    }
}

/// Returns the time in milliseconds for which a tombstone stays at least, by the clocks of all
/// brokers together. There is no such time if a clock has jumped.
fn tombstones_kept_ms(
    history: &History,
    plan: &Plan,
    servers: &Servers,
    now: Moment,
) -> Option<i64> {
    let jumps = plan.faults.iter().any(|fault| matches!(fault.what, Fault::Jump { .. }));
    if jumps || history.has_wrong_clock {
        return None;
    }

    let topics = plan.users.iter().filter_map(|user| match &user.does {
        Deeds::Operate(plan) => Some(&plan.topics),
        _ => None,
    });
    let compacted = topics.flatten().find(|topic| topic.name == COMPACTED)?;
    let (_, ms) = compacted.configs.iter().find(|(name, _)| name == "delete.retention.ms")?;

    // A clock may be too fast by 5 %. The delete horizon comes from the clock of one broker, and
    // may be compared with that of another.
    let walls = || servers.iter().map(|server| server.clock.at(now).wall.0);
    let apart = walls().max()? - walls().min()?;
    let kept_ms = ms.parse::<i64>().ok()? * 94 / 100 - 2 * apart;

    (kept_ms > 0).then_some(kept_ms)
}
