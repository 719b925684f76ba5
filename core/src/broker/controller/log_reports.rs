//! The replicas' reports about partitions without a leader.

use std::collections::BTreeMap;

use crate::cluster::log_comparison::LogReport;
use crate::ids::{BrokerId, LeaderEpoch, LogId};
use crate::replica::messages::Incarnation;
use crate::time::Instant;

/// The reports about partitions without a leader. Brokers repeat them with each heartbeat, so a new
/// controller starts without any.
#[derive(Debug, Default)]
pub(crate) struct LogComparisons(pub(super) BTreeMap<LogId, Collected>);

/// The reports about one partition.
#[derive(Debug)]
pub(super) struct Collected {
    /// The leader epoch without a leader that they belong to.
    pub(super) leader_epoch: LeaderEpoch,
    /// Each replica's report, and the run that has sent it.
    pub(super) reports: BTreeMap<BrokerId, (Incarnation, LogReport)>,
    /// Since when the election has been waiting for absent replicas.
    pub(super) waits_since: Option<Instant>,
    /// True once the log has said why the partition stays without a leader.
    pub(super) is_explained: bool,
}

impl LogComparisons {
    pub(super) fn add(&mut self, from: BrokerId, run: Incarnation, report: LogReport) {
        let leader_epoch = report.leader_epoch;
        let empty = || Collected {
            leader_epoch,
            reports: BTreeMap::new(),
            waits_since: None,
            is_explained: false,
        };

        let collected = self.0.entry(report.log).or_insert_with(empty);
        if collected.leader_epoch != leader_epoch {
            *collected = empty();
        }
        collected.reports.insert(from, (run, report));
    }
}
