//! L3 and L4: once all faults are healed, all replicas soon rejoin the ISR, and no broker keeps
//! logs of partitions that it does not replicate.

use quipu_client::TopicPartition;
use quipu_core::ids::BrokerId;

use super::event_queue::Moment;
use super::log_directory::log_of;
use super::{Phase, World};

/// The time in which all replicas must be in sync and all other logs be removed, once all faults
/// are healed.
const SYNCS_IN: Moment = 60_000_000;
/// More bytes than a throttled replica ever has to catch up on.
const CATCHES_UP: u64 = 40_000_000;
/// How long all replicas must then stay in the ISR.
const STAYS_FOR: Moment = 5_000_000;

impl World {
    /// Returns whether all replicas have been in sync for long enough. Checks claims L3 and L4.
    pub(super) fn replicas_rest(&mut self) -> bool {
        if self.servers.len() < 2 || self.phase == Phase::Load || self.history.lost_metadata {
            return true;
        }
        let now = self.queue.now();
        let syncs_in = SYNCS_IN + self.throttled_for();
        let late = now > self.whole_since() + syncs_in;
        let lags = self.out_of_sync();
        match (&lags, self.synced_since) {
            (None, None) => self.synced_since = Some(now),
            (Some(_), Some(since)) if since < self.whole_since() => self.synced_since = None,
            (Some(story), Some(_)) => {
                let story = format!("all replicas were in sync, but are not any more: {story}");
                self.watch.breaks(
                    "L3",
                    "after all faults are healed, all replicas get in sync, and stay so",
                    story,
                );
            }
            (Some(story), None) if late => {
                let story = format!("{} s after all was healed: {story}", syncs_in / 1_000_000);
                self.watch.breaks(
                    "L3",
                    "after all faults are healed, all replicas get in sync, and stay so",
                    story,
                );
            }
            _ => {}
        }
        let rests =
            lags.is_none() && self.synced_since.is_some_and(|since| now >= since + STAYS_FOR);
        rests && self.nothing_strays(late)
    }

    /// Returns whether no broker keeps a log that it does not replicate, or whether it is too late
    /// to remove it.
    fn nothing_strays(&mut self, late: bool) -> bool {
        let Some(stray) = self.stray() else { return true };
        if late {
            self.watch.breaks(
                "L4",
                "no broker keeps the log of a partition that it does not replicate",
                stray,
            );
        }
        late
    }

    /// Returns how much longer replicas may take to catch up if they are throttled.
    pub(super) fn throttled_for(&self) -> Moment {
        let rate = |side: &str| self.plan.config(&format!("{side}.replication.throttled.rate"), 0);
        let rates = [rate("leader"), rate("follower")].into_iter().filter(|rate| *rate > 0);
        rates.min().map_or(0, |rate| CATCHES_UP * 1_000_000 / rate as Moment)
    }

    /// Describes a partition of which not all replicas are in sync, in the newest metadata of any
    /// broker.
    pub(super) fn out_of_sync(&self) -> Option<String> {
        let brokers = self.servers.iter().filter_map(|server| server.broker());
        let newest = brokers.max_by_key(|broker| broker.metadata_position())?;
        // A client may reassign a partition to a broker that was removed permanently. Such a
        // reassignment never ends.
        let in_vain = |id: &BrokerId| {
            self.servers.get(id.0 as usize - 1).is_some_and(|server| server.is_retired)
        };
        let mut promised = newest.image().partitions().filter(|(topic, partition, state)| {
            let of = TopicPartition::new(topic.name.as_str(), *partition);
            !state.replicas.iter().any(in_vain) && !self.history.is_impaired(&of)
        });

        let lags = promised.find(|(.., state)| {
            state.is_reassigning()
                || state.isr.len() < state.replicas.len()
                || state.leader.is_none()
        });
        lags.map(|(topic, partition, state)| format!("{}-{partition} is {state:?}", topic.name))
    }

    /// Marks partitions as unreadable if their leader does not know what is committed. That happens
    /// if a damaged disk has left fewer replicas in sync than required. The final reader could not
    /// read such partitions to their end.
    pub(super) fn judge_ends(&mut self) {
        if !self.history.has_losses() {
            return;
        }
        for broker in self.servers.iter().filter_map(|server| server.broker()) {
            for (log, topic, _) in broker
                .logs()
                .filter(|(log, ..)| broker.leads(log.id()) && !broker.knows_end(log.id()))
            {
                let of = TopicPartition::new(topic, log.id().partition);
                if let Some(read) = self.history.logs.get_mut(&of) {
                    read.unreadable =
                        Some("its leader does not know the high watermark".to_owned());
                }
            }
        }
    }

    /// Returns the directory of a log that its broker does not have, if there is one.
    fn stray(&self) -> Option<String> {
        self.servers.iter().find_map(|server| {
            let broker = server.broker().filter(|broker| broker.is_ready())?;
            let paths = server.disk.paths();
            let mut dirs = paths.keys().filter_map(|path| path.split_once('/')).map(|(dir, _)| dir);
            let stray =
                dirs.find(|dir| log_of(dir).is_some_and(|log| broker.log(log).is_none()))?;
            Some(format!("broker {} has {stray} on its disk", server.id + 1))
        })
    }
}
