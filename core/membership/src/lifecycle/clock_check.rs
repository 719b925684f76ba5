//! This broker's trust in its wall clock: it deletes nothing by a clock that the other brokers do
//! not agree with.

use quipu_metadata::Metadata;
use quipu_metadata::cluster::clock_check::ClockVerdict;
use quipu_protocol::time::{Now, Timestamp};
use quipu_step::step_context::StepContext;

use crate::lifecycle::{Lifecycle, ReceivedVerdict};

/// The number of heartbeat intervals for which a verdict is valid.
const VERDICT_BEATS: i64 = 20;

impl Lifecycle {
    /// Returns whether records, producers and offsets may be deleted by their age now. A standalone
    /// broker trusts its clock, since it has no other to compare with.
    pub(crate) fn clock_is_trusted(&self, metadata: &Metadata, now: Now) -> bool {
        if metadata.is_alone() {
            return true;
        }

        let limit = metadata.config().cluster.clock_offset_ms;
        let patience = metadata.config().cluster.heartbeat_ms.saturating_mul(VERDICT_BEATS);
        self.clock.is_some_and(|received| {
            matches!(received.verdict, ClockVerdict::Right { .. })
                && now.mono < received.at.mono.after_ms(patience)
                && !received.has_jumped(now, limit)
        })
    }

    /// Takes the later of this clock and the newest metadata as the cluster's time, until a majority
    /// of the clocks agrees.
    pub(crate) fn guess_time(&mut self, now: Now, newest_metadata: Timestamp) {
        self.agreed.get_or_insert(Now { wall: now.wall.max(newest_metadata), ..now });
    }

    /// Returns the time of the other brokers, if this clock is behind it by more than the limit.
    #[inline]
    pub(crate) fn corrected_wall(&self, metadata: &Metadata, now: Now) -> Option<Timestamp> {
        let then = self.agreed?;
        let passed_ms = now.mono.since(then.mono).as_millis() as i64;

        let agreed = Timestamp(then.wall.0.saturating_add(passed_ms));
        let behind_ms = agreed.0.saturating_sub(now.wall.0);

        (behind_ms > metadata.config().cluster.clock_offset_ms).then_some(agreed)
    }

    /// Returns how many milliseconds this clock is ahead of the other brokers. `None` before the
    /// first verdict, `Some(None)` if no majority of the clocks agrees.
    pub fn clock_ahead_ms(&self) -> Option<Option<i64>> {
        Some(match self.clock?.verdict {
            ClockVerdict::Right { ahead_ms } | ClockVerdict::Wrong { ahead_ms } => Some(ahead_ms),
            ClockVerdict::Unknown => None,
        })
    }
}

/// Handles the active controller's verdict on this broker's clock, which showed `clock` in the
/// broker's report.
pub(crate) fn take_verdict(
    lifecycle: &mut Lifecycle,
    step: &mut StepContext,
    verdict: ClockVerdict,
    clock: Timestamp,
) {
    let before = lifecycle.clock.map(|received| received.verdict);
    lifecycle.clock = Some(ReceivedVerdict { verdict, at: Now { wall: clock, ..step.now } });

    if let ClockVerdict::Right { ahead_ms } | ClockVerdict::Wrong { ahead_ms } = verdict {
        let wall = Timestamp(clock.0.saturating_sub(ahead_ms));
        lifecycle.agreed = Some(Now { wall, ..step.now });
    }

    let changed =
        before.map(|v| std::mem::discriminant(&v)) != Some(std::mem::discriminant(&verdict));

    match verdict {
        ClockVerdict::Wrong { ahead_ms } if changed => step.warn(format!(
            "the clock of this machine is {}: this broker deletes no records by their age, and \
             other replicas lead where they can. Set the clock, for example with NTP",
            shown(ahead_ms)
        )),
        ClockVerdict::Unknown if changed => step.warn(
            "the clocks of the brokers differ, and no majority of them agrees: no broker deletes \
             records by their age. Set the clocks of all machines, for example with NTP",
        ),
        ClockVerdict::Right { .. } if changed && before.is_some() => {
            step.info("the clock of this machine agrees with the other brokers again");
        }
        _ => {}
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
