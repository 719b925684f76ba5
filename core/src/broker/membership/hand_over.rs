//! A leader whose disk is full, or that keeps failing to read a log, has the controller elect
//! another in-sync replica.
//!
//! It is not fenced, since it can still follow, and serve reads and deletions where it has the only
//! replica. Leadership never goes to a broker with such a request of its own, so it stays where it
//! is once all disks are full.

use std::collections::{BTreeMap, BTreeSet};

use crate::broker::cluster::Cluster;
use crate::broker::logs::Logs;
use crate::broker::step_context::StepContext;
use crate::cluster::features::FeatureLevel;
use crate::cluster::partition::{PartitionChange, PartitionState};
use crate::cluster::records::MetadataRecord;
use crate::ids::{BrokerId, LogId};
use crate::peer::message::{HandOver, ToController};
use crate::replica::messages::Incarnation;
use crate::time::Instant;

/// How often a broker repeats its request, in milliseconds.
const REPEAT_MS: i64 = 1_000;
/// How long a broker that could not read a log is given no leadership, in milliseconds. It stops
/// reading once another replica leads, so nothing shows when the failure is over.
const UNREADABLE_MS: i64 = 60_000;

/// The brokers that have asked for a hand-over, each with the time until which it is given no
/// leadership.
pub(crate) type Relieved = BTreeMap<BrokerId, Instant>;

impl Cluster {
    /// Asks for a hand-over if one is needed, and the last request is old enough.
    pub(crate) fn ask_for_hand_over(&mut self, logs: &Logs, step: &mut StepContext) {
        let now = step.now.mono;
        if now < self.member.next_hand_over || self.image().level() < FeatureLevel::HAND_OVER {
            return;
        }

        let can_move = |log: &LogId| {
            self.image()
                .partition(*log)
                .is_some_and(|state| state.leader == Some(self.me) && state.isr.len() > 1)
        };
        let failing: Vec<LogId> = logs.failing.lasting().into_iter().filter(can_move).collect();
        let requests = if logs.disk_is_low(self) {
            vec![HandOver::DiskFull]
        } else {
            failing
                .chunks(self.bounds.reports_at_once)
                .map(|some| HandOver::Failing(some.to_vec()))
                .collect()
        };

        for request in requests {
            self.member.next_hand_over = now.after_ms(REPEAT_MS);
            self.tell_controller(step, ToController::HandOver(self.member.run, request));
        }
    }

    /// Handles a request for a hand-over, as the active controller.
    pub(crate) fn hand_over(
        &mut self,
        logs: &mut Logs,
        step: &mut StepContext,
        from: BrokerId,
        run: Incarnation,
        request: HandOver,
    ) {
        if !self.is_unfenced_run(from, run.0) {
            return;
        }

        let now = step.now.mono;
        let image = self.controller.draft();
        let (wanted, relieved_ms, why) = match request {
            HandOver::DiskFull => {
                let led = image.partitions().filter(|(.., state)| state.leader == Some(from));
                let logs =
                    led.map(|(topic, partition, _)| LogId { topic: topic.id, partition }).collect();

                (logs, REPEAT_MS + self.config.cluster.session_ms, "its disk is full")
            }
            HandOver::Failing(logs) => {
                (BTreeSet::from_iter(logs), UNREADABLE_MS, "it cannot read them")
            }
        };
        if let Some(active) = &mut self.active {
            active.relieved.insert(from, now.after_ms(relieved_ms));
        }

        let late = self.late_brokers(now);
        let moved = wanted.into_iter().filter_map(|log| {
            let state = image.partition(log).filter(|state| state.leader == Some(from))?;
            let leader = Some(Some(self.successor(state, &late, now)?));
            let change = PartitionChange { leader, ..PartitionChange::default() };
            Some(MetadataRecord::PartitionChanged {
                topic: log.topic,
                partition: log.partition,
                change,
            })
        });
        let moved: Vec<MetadataRecord> = moved.take(self.bounds.elections_at_once).collect();

        if !moved.is_empty() {
            step.warn(format!(
                "other replicas lead {} partitions that broker {from} led: {why}",
                moved.len()
            ));
            self.decide(logs, step, moved);
        }
    }

    /// Returns whether the active controller knows of trouble with a broker's disk.
    pub(crate) fn has_disk_trouble(&self, broker: BrokerId, now: Instant) -> bool {
        self.active.as_ref().is_some_and(|active| {
            active.fence_requests.asks(broker)
                || active.relieved.get(&broker).is_some_and(|until| now < *until)
        })
    }

    /// Returns an in-sync replica that can do better. One with a wrong clock comes last: it can at
    /// least take writes.
    fn successor(
        &self,
        state: &PartitionState,
        late: &[BrokerId],
        now: Instant,
    ) -> Option<BrokerId> {
        let is_fit = |id: &BrokerId| {
            self.controller.draft().is_active(*id)
                && !late.contains(id)
                && !self.has_disk_trouble(*id, now)
        };
        state.isr.iter().copied().filter(is_fit).min_by_key(|id| self.has_wrong_clock(*id))
    }
}
