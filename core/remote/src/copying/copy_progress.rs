//! The time until which the records of the partitions that are led here are copied.

use std::collections::{BTreeMap, BTreeSet};

use quipu_protocol::ids::{LogId, Offset};
use quipu_protocol::time::Timestamp;

/// The progress of the copies.
#[derive(Debug, Default)]
pub(crate) struct CopyProgress {
    /// When the last complete scan began. The partitions that are not behind are copied until then.
    scanned_at: Option<Timestamp>,
    /// When the scan under way began.
    scanning_at: Timestamp,
    behind: BTreeMap<LogId, Behind>,
    /// The same partitions, by the time until which they are copied.
    by_time: BTreeSet<(Timestamp, LogId)>,
}

/// A partition with records that are not copied.
#[derive(Clone, Copy, Debug)]
struct Behind {
    until: Timestamp,
    /// The first and the last end that it was seen to have since.
    first: Mark,
    last: Mark,
}

/// The committed end of a log at a time.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Mark {
    pub(crate) end: Offset,
    pub(crate) at: Timestamp,
}

impl CopyProgress {
    /// Returns the time until which all partitions are copied, once a scan is complete.
    pub(crate) fn until(&self) -> Option<Timestamp> {
        let oldest = self.by_time.first().map(|(until, _)| *until);

        self.scanned_at.map(|at| oldest.map_or(at, |oldest| oldest.min(at)))
    }

    pub(crate) fn scan_begins(&mut self, now: Timestamp) {
        self.scanning_at = now;
    }

    pub(crate) fn scan_ends(&mut self) {
        self.scanned_at = Some(self.scanning_at);
    }

    /// Notes the end of a log that a scan has found beyond its copy.
    pub(crate) fn scanned(&mut self, log: LogId, end: Offset) {
        let mark = Mark { end, at: self.scanning_at };

        match self.behind.get_mut(&log) {
            Some(behind) => behind.last = mark,
            None => self.fell_behind(log, self.scanned_at.unwrap_or_default(), mark),
        }
    }

    /// Notes a log that is only known to be copied until some time.
    pub(crate) fn fell_behind(&mut self, log: LogId, until: Timestamp, mark: Mark) {
        self.forget(log);
        self.insert(log, Behind { until, first: mark, last: mark });
    }

    /// Notes the end of a log's copy.
    pub(crate) fn copied(&mut self, log: LogId, to: Offset) {
        let Some(behind) = self.behind.get(&log).copied().filter(|it| to >= it.first.end) else {
            return;
        };

        self.forget(log);
        if to < behind.last.end {
            self.insert(log, Behind { until: behind.first.at, first: behind.last, ..behind });
        }
    }

    pub(crate) fn forget(&mut self, log: LogId) {
        if let Some(behind) = self.behind.remove(&log) {
            self.by_time.remove(&(behind.until, log));
        }
    }

    fn insert(&mut self, log: LogId, behind: Behind) {
        self.by_time.insert((behind.until, log));
        self.behind.insert(log, behind);
    }
}

#[test]
fn slowest_partition_holds_the_time_back() {
    let log = LogId::METADATA;
    let mut progress = CopyProgress::default();
    let mut scan = |now, end: Option<i64>| {
        progress.scan_begins(Timestamp(now));
        end.into_iter().for_each(|end| progress.scanned(log, Offset(end)));
        progress.scan_ends();
    };

    scan(10, None);
    scan(20, Some(5));
    scan(30, Some(9));

    let until = [4, 5, 9].map(|to| {
        progress.copied(log, Offset(to));
        progress.until()
    });
    assert_eq!(until, [10, 20, 30].map(|at| Some(Timestamp(at))));
}
