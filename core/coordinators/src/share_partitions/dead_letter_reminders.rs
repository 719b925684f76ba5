//! The share coordinator reminds leaders of records that wait for a dead-letter topic.
//!
//! A new leader learns of a group when a member fetches. Without a reminder, the dead letters of a
//! group whose members have left would wait for the next member.

use quipu_metadata::Metadata;
use quipu_protocol::ids::LogId;
use quipu_protocol::time::Instant;
use quipu_replicas::Replicas;
use quipu_step::peer::message::PeerMessage;
use quipu_step::step_context::StepContext;

use crate::Coordinators;
use crate::runtime::node::Node;
use crate::share::coordinator::SharePartitionId;
use crate::share_partitions::Alarm;

/// The time between two rounds of reminders, in milliseconds.
const INTERVAL_MS: i64 = 2_000;
/// The most reminders that one timer sends, and the milliseconds until the next ones.
const AT_ONCE: usize = 100;
const PAUSE_MS: i64 = 10;

impl Coordinators {
    /// Opens the share partition that a reminder names, if this broker leads it.
    pub fn dead_letters_wait(
        &mut self,
        metadata: &Metadata,
        replicas: &Replicas,
        step: &mut StepContext,
        group: &str,
        log: LogId,
    ) {
        let Ok(replica) = replicas.usable(metadata, log) else { return };
        let key = (log, group.into());

        if self.shares.open(step, &key, replica.epoch).is_ok() {
            self.shares.touched.insert(key);
        }
    }

    /// Sets the timer of a shard that has waiting records, unless it is set.
    pub(crate) fn watch_dead_letters(&mut self, now: Instant, shard: i32) {
        let alarm = Alarm::Reminders(shard);

        if self.share_state.archiving(shard, None).next().is_some()
            && !self.shares.alarms.is_set(&alarm)
        {
            self.shares.alarms.set(alarm, now.after_ms(INTERVAL_MS));
        }
    }

    /// Reminds the leaders of the next partitions in a shard.
    pub(crate) fn remind_leaders(
        &mut self,
        node: &mut Node,
        shard: i32,
        after: Option<&SharePartitionId>,
    ) {
        let due: Vec<_> = self.share_state.archiving(shard, after).take(AT_ONCE).collect();

        for (group, log) in &due {
            if let Some(leader) =
                node.metadata.image().partition(*log).and_then(|state| state.leader)
            {
                node.step
                    .send(leader, PeerMessage::DeadLettersWait { group: group.clone(), log: *log });
            }
        }

        match due.get(AT_ONCE - 1) {
            Some(&last) => {
                let alarm = Alarm::MoreReminders(shard, last.clone());
                self.shares.alarms.set(alarm, node.step.now.mono.after_ms(PAUSE_MS));
            }
            None => self.watch_dead_letters(node.step.now.mono, shard),
        }
    }
}
