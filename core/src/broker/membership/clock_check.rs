//! Checks of the wall clock: a broker deletes nothing by a clock that the other brokers do not
//! agree with, and a broker with a wrong clock leads no partition that another replica can lead.

use crate::broker::cluster::Cluster;
use crate::broker::logs::Logs;
use crate::broker::step_context::StepContext;
use crate::cluster::clock_check::ClockVerdict;
use crate::cluster::features::FeatureLevel;
use crate::cluster::partition::{PartitionChange, PartitionState};
use crate::cluster::records::MetadataRecord;
use crate::ids::BrokerId;
use crate::time::{Instant, Now, Timestamp};

/// The number of heartbeat intervals for which a verdict is valid.
const VERDICT_BEATS: i64 = 20;

/// The latest verdict on this broker's clock: when it arrived by the monotonic clock, and what the
/// wall clock showed when the broker reported it. A verdict from before a jump therefore proves
/// nothing, however late it arrives.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Judged {
    verdict: ClockVerdict,
    at: Now,
}

impl Judged {
    /// Returns whether the wall clock has moved against the monotonic clock since the verdict, as
    /// after a jump.
    fn has_jumped(&self, now: Now, most_ms: i64) -> bool {
        let passed = now.mono.since(self.at.mono).as_millis() as i64;
        let shown = now.wall.0.saturating_sub(self.at.wall.0);
        shown.saturating_sub(passed).saturating_abs() > most_ms
    }
}

impl Cluster {
    /// Handles the active controller's verdict on this broker's clock, which showed `clock` in the
    /// broker's report.
    pub(crate) fn clock_judged(
        &mut self,
        step: &mut StepContext,
        verdict: ClockVerdict,
        clock: Timestamp,
    ) {
        let before = self.member.clock.map(|judged| judged.verdict);
        self.member.clock = Some(Judged { verdict, at: Now { wall: clock, ..step.now } });
        let changed =
            before.map(|v| std::mem::discriminant(&v)) != Some(std::mem::discriminant(&verdict));
        match verdict {
            ClockVerdict::Wrong { ahead_ms } if changed => step.warn(format!(
                "the clock of this machine is {}: this broker deletes no records by their age, \
                 and other replicas lead where they can. Set the clock, for example with NTP",
                shown(ahead_ms)
            )),
            ClockVerdict::Unknown if changed => step.warn(
                "the clocks of the brokers differ, and no majority of them agrees: no broker \
                 deletes records by their age. Set the clocks of all machines, for example with \
                 NTP",
            ),
            ClockVerdict::Right { .. } if changed && before.is_some() => {
                step.info("the clock of this machine agrees with the other brokers again");
            }
            _ => {}
        }
    }

    /// Returns whether records, producers and offsets may be deleted by their age now. A standalone
    /// broker trusts its clock, since it has no other to compare with. So does a cluster during an
    /// upgrade, while its active controller may not compare clocks yet.
    pub(crate) fn clock_is_trusted(&self, now: Now) -> bool {
        let is_compared =
            self.member.clock.is_some() || self.controller.image().level() > FeatureLevel::FIRST;
        if self.is_alone() || !is_compared {
            return true;
        }
        let limit = self.config.cluster.clock_offset_ms;
        let patience = self.config.cluster.heartbeat_ms.saturating_mul(VERDICT_BEATS);
        self.member.clock.is_some_and(|judged| {
            matches!(judged.verdict, ClockVerdict::Right { .. })
                && now.mono < judged.at.mono.after_ms(patience)
                && !judged.has_jumped(now, limit)
        })
    }

    /// Returns how many milliseconds this clock is ahead of the other brokers. `None` before the
    /// first verdict, `Some(None)` if no majority of the clocks agrees.
    pub(crate) fn clock_ahead_ms(&self) -> Option<Option<i64>> {
        Some(match self.member.clock?.verdict {
            ClockVerdict::Right { ahead_ms } | ClockVerdict::Wrong { ahead_ms } => Some(ahead_ms),
            ClockVerdict::Unknown => None,
        })
    }

    /// Returns whether the active controller knows that the clock of a broker is wrong.
    pub(crate) fn has_wrong_clock(&self, broker: BrokerId) -> bool {
        let verdict = self.active.as_ref().and_then(|active| {
            let most = self.config.cluster.clock_offset_ms;
            active.clocks.judge(broker, most)
        });
        matches!(verdict, Some(ClockVerdict::Wrong { .. }))
    }

    fn leaders_to_move(&self, broker: BrokerId, now: Instant) -> Vec<MetadataRecord> {
        let view = self.view();
        let successor = |state: &PartitionState| {
            let mut others =
                state.isr.iter().filter(|id| **id != broker && view.image.is_active(**id));
            others
                .find(|id| !self.has_wrong_clock(**id) && !self.has_disk_trouble(**id, now))
                .copied()
        };
        let led = view.image.partitions().filter(|(.., state)| state.leader == Some(broker));
        let moved = led.filter_map(|(topic, partition, state)| {
            let change = PartitionChange {
                leader: Some(Some(successor(state)?)),
                ..PartitionChange::default()
            };
            Some(MetadataRecord::PartitionChanged { topic: topic.id, partition, change })
        });
        moved.take(self.bounds.elections_at_once).collect()
    }

    /// Returns the active controller's verdict on the clock of a broker that has reported it. Once
    /// in each heartbeat interval, this compares all clocks and moves leadership away from brokers
    /// with a wrong clock.
    pub(crate) fn judge_clock(
        &mut self,
        logs: &mut Logs,
        step: &mut StepContext,
        broker: BrokerId,
    ) -> Option<ClockVerdict> {
        let interval = self.config.cluster.heartbeat_ms;
        let most = self.config.cluster.clock_offset_ms;
        let active = self.active.as_mut()?;
        if active.clocks.are_due(step.now.mono, interval) {
            let brokers = self.controller.draft().brokers();
            let live = brokers.iter().filter(|(_, r)| r.is_active());
            let live: Vec<BrokerId> = live.map(|(id, _)| *id).collect();
            active.clocks.compare(live.iter().copied(), brokers.len(), step.now.mono, most);
            for wrong in
                live.into_iter().filter(|id| self.has_wrong_clock(*id)).collect::<Vec<BrokerId>>()
            {
                self.move_leaders_from(logs, step, wrong);
            }
        }
        self.active.as_ref()?.clocks.judge(broker, most)
    }

    fn move_leaders_from(&mut self, logs: &mut Logs, step: &mut StepContext, broker: BrokerId) {
        let moved = self.leaders_to_move(broker, step.now.mono);
        if !moved.is_empty() {
            step.warn(format!(
                "the clock of broker {broker} is wrong: other replicas lead {} partitions that it \
                 led",
                moved.len()
            ));
            self.decide(logs, step, moved);
        }
    }
}

/// Describes how far a clock is off.
fn shown(ahead_ms: i64) -> String {
    let seconds = ahead_ms.unsigned_abs() / 1000;
    let much = match seconds {
        0..120 => format!("{seconds} seconds"),
        120..7200 => format!("{} minutes", seconds / 60),
        7200..172_800 => format!("{} hours", seconds / 3600),
        _ => format!("{} days", seconds / 86_400),
    };
    format!("{much} {} the other brokers", if ahead_ms < 0 { "behind" } else { "ahead of" })
}
