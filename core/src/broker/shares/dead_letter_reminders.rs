//! The share coordinator reminds leaders of records that wait for a dead-letter topic.
//!
//! A new leader learns of a group when a member fetches. Without a reminder, the dead letters of a
//! group whose members have left would wait for the next member.

use crate::broker::coordinators::state::Coordinators;
use crate::broker::parts::Parts;
use crate::broker::shares::state::{Alarm, Shares};
use crate::broker::step_context::StepContext;
use crate::ids::LogId;
use crate::peer::message::PeerMessage;
use crate::share::coordinator::SharePartitionId;
use crate::time::Instant;

/// The time between two rounds of reminders, in milliseconds.
const INTERVAL_MS: i64 = 2_000;
/// The most reminders that one timer sends, and the milliseconds until the next ones.
const AT_ONCE: usize = 100;
const PAUSE_MS: i64 = 10;

/// Sets the timer of a shard that has waiting records, unless it is set.
pub(crate) fn watch(coordinators: &Coordinators, shares: &mut Shares, now: Instant, shard: i32) {
    let alarm = Alarm::Reminders(shard);

    if coordinators.shares.archiving(shard, None).next().is_some() && !shares.alarms.is_set(&alarm)
    {
        shares.alarms.set(alarm, now.after_ms(INTERVAL_MS));
    }
}

/// Reminds the leaders of the next partitions in a shard.
pub(super) fn remind(
    parts: &mut Parts,
    step: &mut StepContext,
    shard: i32,
    after: Option<&SharePartitionId>,
) {
    let Parts { metadata, coordinators, shares, .. } = parts;
    let due: Vec<_> = coordinators.shares.archiving(shard, after).take(AT_ONCE).collect();

    for (group, log) in &due {
        if let Some(leader) = metadata.image().partition(*log).and_then(|state| state.leader) {
            step.send(leader, PeerMessage::DeadLettersWait { group: group.clone(), log: *log });
        }
    }

    match due.get(AT_ONCE - 1) {
        Some(&last) => {
            let alarm = Alarm::MoreReminders(shard, last.clone());
            shares.alarms.set(alarm, step.now.mono.after_ms(PAUSE_MS));
        }
        None => watch(coordinators, shares, step.now.mono, shard),
    }
}

/// Opens the share partition that a reminder names, if this broker leads it.
pub(crate) fn reminded(parts: &mut Parts, step: &mut StepContext, group: &str, log: LogId) {
    let Ok(replica) = parts.logs.usable(&parts.metadata, log) else { return };
    let key = (log, group.into());

    if parts.shares.open(step, &key, replica.epoch).is_ok() {
        parts.shares.touched.insert(key);
    }
}
