//! T9: an object stays for the delete delay after the metadata has given it up.
//!
//! The claim skips plans whose clocks jump.

use std::collections::BTreeMap;

use quipu_metadata::cluster::remote::catalog::RemoteCatalog;
use quipu_protocol::ids::LogId;
use quipu_protocol::time::Timestamp;
use quipu_storage::remote::segment::SegmentName;

use crate::bucket::SimBucket;
use crate::claims::Verdict;

/// The times at which segments were given up.
pub(crate) struct DeleteDelay {
    /// The delay, less what the clocks of brokers may differ, in milliseconds.
    least_ms: i64,
    /// The latest time that any broker has shown.
    pub(crate) now: Timestamp,
    given_up: BTreeMap<(LogId, SegmentName), Timestamp>,
}

impl DeleteDelay {
    pub(crate) fn new(least_ms: i64) -> DeleteDelay {
        DeleteDelay { least_ms, now: Timestamp(0), given_up: BTreeMap::new() }
    }

    /// Notes the segments that a change of the catalog has given up.
    pub(super) fn note(&mut self, before: &RemoteCatalog, after: &RemoteCatalog, now: Timestamp) {
        for (log, remote) in before.logs().iter().filter(|(log, it)| after.log(**log) != Some(*it))
        {
            let names = remote.segments.after(remote.start).map(|segment| segment.name());
            let is_kept =
                |name: &SegmentName| after.log(*log).is_some_and(|it| it.segments.contains(*name));

            self.given_up
                .extend(names.filter(|name| !is_kept(name)).map(|name| ((*log, name), now)));
        }
    }

    /// Checks the deletion of an object. Returns `None` if it was never in use.
    pub(super) fn check(&self, bucket: &SimBucket, key: &str) -> Option<Verdict> {
        let used_until =
            bucket.segments_in(key).iter().filter_map(|it| self.given_up.get(it)).max().copied()?;
        let unused_ms = self.now.0 - used_until.0;

        Some(match unused_ms < self.least_ms {
            true => Err(format!("{key} is deleted {unused_ms} ms after its last use")),
            false => Ok(()),
        })
    }
}
