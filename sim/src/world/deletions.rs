//! How long the compacted topic keeps its tombstones, as far as consumers can rely on it.

use quipu_client::TopicPartition;

use super::World;
use super::event_queue::Moment;
use crate::history::COMPACTED;
use crate::plan::Deeds;
use crate::plan::fault::Fault;

impl World {
    /// Returns whether the cleaner of any broker has completed a segment.
    pub(crate) fn has_compacted(&self) -> bool {
        self.servers.iter().any(|server| server.compacted_at > 0)
    }

    /// Returns whether a broker whose disk was never damaged has compacted a log.
    pub(crate) fn has_compacted_undamaged(&self) -> bool {
        self.servers.iter().any(|server| server.compacted_at > 0 && !self.watch.damaged[server.id])
    }

    /// Records the partitions of the compacted topic in which deleted keys must stay deleted, and
    /// how long they keep their tombstones. The final reader is done.
    pub(super) fn judge_deletions(&mut self) {
        if self.history.is_topic_impaired(COMPACTED) {
            return;
        }
        self.history.compacted_while_read =
            self.servers.iter().any(|server| server.compacted_at >= self.since);
        for (record, at) in self.servers.iter().flat_map(|server| &server.cleaned_at) {
            let first = self.history.cleaned_at.entry(*record).or_insert(*at);
            *first = (*first).min(*at);
        }

        let kept_us = self.deletions_kept_ms().unwrap_or(0) as Moment * 1000;
        for (topic, partition) in
            self.plan.partitions().into_iter().filter(|(topic, _)| topic == COMPACTED)
        {
            let of = TopicPartition::new(topic, partition);
            if !self.history.excused.contains_key(&of) {
                self.history.deletions_kept_us.insert(of, kept_us);
            }
        }
    }

    /// Returns the time in milliseconds for which a tombstone stays at least, by the clocks of all
    /// brokers together. There is no such time if a clock has jumped.
    fn deletions_kept_ms(&self) -> Option<i64> {
        let jumps = self.plan.faults.iter().any(|fault| matches!(fault.what, Fault::Jump { .. }));
        if jumps || self.history.has_wrong_clock {
            return None;
        }
        let topics = self.plan.users.iter().filter_map(|user| match &user.does {
            Deeds::Operate(plan) => Some(&plan.topics),
            _ => None,
        });
        let compacted = topics.flatten().find(|topic| topic.name == COMPACTED)?;
        let (_, ms) = compacted.configs.iter().find(|(name, _)| name == "delete.retention.ms")?;
        let walls = || self.servers.iter().map(|server| server.clock.at(self.queue.now()).wall.0);
        let apart = walls().max()? - walls().min()?;
        // A clock may be too fast by 5 %. The delete horizon comes from the clock of one broker,
        // and may be compared with that of another.
        let kept_ms = ms.parse::<i64>().ok()? * 94 / 100 - 2 * apart;
        (kept_ms > 0).then_some(kept_ms)
    }
}
