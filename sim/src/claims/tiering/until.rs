//! T13: a restore until a time has the records of that time, and no later ones.

use std::collections::BTreeMap;

use quipu_protocol::ids::LogId;
use quipu_protocol::time::Timestamp;

use super::catalog::Catalog;
use super::restore::Restored;
use crate::claims::Verdict;

/// A moment of the run.
#[derive(Clone, Debug)]
pub(crate) struct PointInTime {
    /// The earliest time that the clock of a broker has shown then.
    pub(crate) at: Timestamp,
    /// The committed end of each log.
    ends: BTreeMap<LogId, i64>,
}

impl PointInTime {
    pub(crate) fn new(at: Timestamp, catalog: &Catalog) -> PointInTime {
        PointInTime {
            at,
            ends: catalog.committed.iter().map(|(log, it)| (*log, it.end())).collect(),
        }
    }

    /// Compares a restore until this time with a whole one of the same moment.
    pub(crate) fn check(&self, until: &Restored, whole: &Restored, catalog: &Catalog) -> Verdict {
        for (of, log) in until.logs.iter().filter(|(_, log)| !catalog.impaired.contains(&log.id)) {
            let Some(committed) = catalog.committed.get(&log.id).filter(|it| it.compacted == 0)
            else {
                continue;
            };
            let end = log.offsets.end;

            // A batch of several records counts by those of its timestamps that can be true.
            let end_then = self.ends.get(&log.id).copied().unwrap_or(0).max(log.offsets.start);
            let last =
                committed.from(end - 1).first().filter(|it| it.base >= end_then && it.next == end);
            if let Some(late) = last.filter(|it| it.max_timestamp > self.at.0 && it.count == 1) {
                return Err(format!("{of} until {} ends with {late:?}", self.at.0));
            }

            // The cut of a transaction may take earlier records with it.
            let whole =
                whole.logs.get(of).filter(|it| it.id == log.id && it.offsets.contains(&end));

            // The model lacks the batches that a damaged leader has committed.
            let next = committed.from(end).first().filter(|it| whole.is_some() && it.base <= end);
            if let Some(early) = next.filter(|it| it.max_timestamp <= self.at.0 && !it.is_marker) {
                return Err(format!("{of} until {} lacks {early:?}", self.at.0));
            }
        }
        Ok(())
    }
}
