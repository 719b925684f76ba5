//! The offline replicas and the stalled moves that one broker reports. Each holds until a complete
//! report lacks it.

use std::collections::BTreeMap;

use quipu_base::balancer::plan::DiskUsage;
use quipu_protocol::ids::{BrokerId, LogId};
use quipu_protocol::time::Instant;
use quipu_step::peer::message::TroubleReport;

#[derive(Clone, Debug, Default)]
pub(crate) struct Trouble {
    /// The last report that had an offline directory, by the time at which it was asked for.
    offline_dir: Option<Instant>,
    offline: BTreeMap<LogId, Offline>,
    stalled: BTreeMap<LogId, Stalled>,
    /// The roomiest of several disks, and its report.
    roomiest: Option<(DiskUsage, Instant)>,
}

#[derive(Clone, Copy, Debug)]
struct Offline {
    since: Instant,
    report: Instant,
}

#[derive(Clone, Copy, Debug)]
struct Stalled {
    waits_for: BrokerId,
    report: Instant,
}

impl Trouble {
    /// Takes a part of a report.
    pub(crate) fn reported(&mut self, now: Instant, part: TroubleReport) {
        let report = part.asked_at;
        self.offline_dir = self.offline_dir.max(part.has_offline_dir.then_some(report));
        self.roomiest = part.roomiest.map(|disk| (disk, report));

        for log in part.offline {
            self.offline.entry(log).or_insert(Offline { since: now, report }).report = report;
        }
        for (log, waits_for) in part.stalled {
            self.stalled.insert(log, Stalled { waits_for, report });
        }
    }

    /// Forgets what a report, which is complete now, has not named.
    pub(crate) fn report_ended(&mut self, report: Instant) {
        self.offline_dir.take_if(|last| *last < report);
        self.roomiest.take_if(|(_, last)| *last < report);
        self.offline.retain(|_, it| it.report >= report);
        self.stalled.retain(|_, it| it.report >= report);
    }

    /// Returns the size of the largest replica that one of the broker's disks can take.
    pub(crate) fn largest_replica_bytes(&self, limit_percent: u64) -> u64 {
        self.roomiest.map_or(u64::MAX, |(disk, _)| disk.room_bytes(0, limit_percent))
    }

    pub(crate) fn has_offline_dir(&self) -> bool {
        self.offline_dir.is_some()
    }

    /// Returns since when the broker's replica of a log is in an offline directory.
    pub(crate) fn offline_since(&self, log: LogId) -> Option<Instant> {
        self.offline.get(&log).map(|it| it.since)
    }

    /// Returns the replica that the stalled reassignment of a log waits for.
    pub(crate) fn stalled_on(&self, log: LogId) -> Option<BrokerId> {
        self.stalled.get(&log).map(|it| it.waits_for)
    }

    pub(crate) fn stalled(&self) -> impl Iterator<Item = LogId> {
        self.stalled.keys().copied()
    }
}
