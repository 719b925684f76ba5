//! Lowers the progress of share groups in a restored cluster to the ends of its logs. A group that is
//! ahead of a log would skip the records that are written there next.

use std::collections::BTreeMap;

use quipu_protocol::ids::{LogId, Offset};
use quipu_protocol::record::Batch;
use quipu_protocol::record::iter::{Record, Records};
use quipu_protocol::time::Timestamp;
use quipu_step::share::snapshot::Snapshot;

use crate::coordinator::CoordinatorRecord;
use crate::share::records;

/// The newest snapshots in one partition of `__share_group_state`.
#[derive(Debug, Default)]
pub struct ProgressClamp(BTreeMap<(String, LogId), Option<Snapshot>>);

impl ProgressClamp {
    /// Takes the next batch of the log.
    pub fn read(&mut self, batch: &Batch) {
        for Record { key, value, .. } in Records::read_all(batch, usize::MAX).unwrap_or_default() {
            let read = key.and_then(|key| records::read(&CoordinatorRecord { key, value }).ok());

            self.0.extend(read.map(|(group, log, snapshot)| ((group, log), snapshot)));
        }
    }

    /// Returns the records that lower every progress beyond the end of its partition.
    pub fn corrections(
        self,
        now: Timestamp,
        end_of: impl Fn(LogId) -> Option<Offset>,
    ) -> Vec<CoordinatorRecord> {
        let correction = |((group, log), snapshot): ((String, LogId), Option<Snapshot>)| {
            let mut snapshot = snapshot?;
            let end = end_of(log).map(|end| end.0).filter(|end| *end < snapshot.progress.end)?;

            snapshot.version = snapshot.version.wrapping_add(1);
            snapshot.progress.end = end;
            snapshot.progress.open.retain(|span| span.from < end);
            snapshot.progress.open.iter_mut().for_each(|span| span.below = span.below.min(end));
            Some(records::record(&group, log, Some((&snapshot, now))))
        };

        self.0.into_iter().filter_map(correction).collect()
    }
}
