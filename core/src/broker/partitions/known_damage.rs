//! The damage that this broker has found in its logs.

use std::collections::BTreeMap;

use crate::broker::log_line::Subject;
use crate::broker::partitions::replica_type::Replica;
use crate::broker::step_context::StepContext;
use crate::cluster::partition::PartitionState;
use crate::ids::{BrokerId, LeaderEpoch, LogId, Offset};
use crate::log::Log;
use crate::time::Instant;

/// The damaged logs on this broker.
#[derive(Debug, Default)]
pub(crate) struct DamagedLogs {
    /// The logs that another replica can repair, each with the newest leader epoch in which a
    /// leader may know what the log contains.
    pub(crate) heard_in: BTreeMap<LogId, LeaderEpoch>,
    /// The damage that no other replica can repair: a description, and an offset that it lies
    /// below.
    pub(super) beyond_repair: BTreeMap<LogId, (String, Offset)>,
    pub(super) unreadable_tails: BTreeMap<LogId, UnreadableTail>,
    /// The damage that reads of an earlier run have met, until the logs are opened.
    pub(super) met_before: BTreeMap<LogId, String>,
}

impl DamagedLogs {
    pub(crate) fn new(met_before: BTreeMap<LogId, String>) -> DamagedLogs {
        DamagedLogs { met_before, ..DamagedLogs::default() }
    }

    /// Adds a damaged log. Leaders up to the epoch `heard_in` may know how far it goes.
    pub(crate) fn note(&mut self, log: LogId, heard_in: LeaderEpoch) {
        self.heard_in.insert(log, heard_in);
    }

    /// Adds damage in the only replica of a partition, and logs it unless an earlier read has met
    /// the same.
    pub(super) fn note_beyond_repair(
        &mut self,
        step: &mut StepContext,
        partition: &Replica,
        why: &str,
    ) {
        let log = partition.log.id();
        let known = self.beyond_repair.insert(log, (why.to_string(), partition.log.end()));

        if known.is_none_or(|(known, _)| known != why) {
            step.warn(Subject::replica(partition).line(format!(
                "{}-{} is damaged: {why}. The damaged records cannot be read, and no other \
                 replica has them. All other records are served",
                partition.topic, log.partition
            )));
        }
    }

    /// Returns whether a log has damage that no other replica can repair.
    pub(crate) fn is_beyond_repair(&self, log: &Log) -> bool {
        self.beyond_repair.get(&log.id()).is_some_and(|(_, end)| log.start() < *end)
    }

    /// Notes that this broker follows the partition in this epoch, so that the leader may learn
    /// what the log contains.
    pub(crate) fn followed(&mut self, log: LogId, epoch: LeaderEpoch) {
        self.heard_in.entry(log).and_modify(|heard_in| *heard_in = epoch.max(*heard_in));
    }

    /// Forgets a removed log.
    pub(crate) fn forget(&mut self, log: LogId) {
        self.heard_in.remove(&log);
        self.beyond_repair.remove(&log);
        self.unreadable_tails.remove(&log);
    }

    /// Returns whether the log may be replaced: `me` is neither in the ISR nor in the ELR, and the
    /// leader does not know what the log contains.
    pub(crate) fn may_go(&self, log: LogId, state: &PartitionState, me: BrokerId) -> bool {
        let by_another = state.leader.is_some_and(|leader| leader != me);
        let counts = state.isr.contains(&me) || state.elr.contains(&me);
        by_another
            && !counts
            && self.heard_in.get(&log).is_some_and(|heard_in| state.leader_epoch > *heard_in)
    }
}

/// A batch that no replica can supply.
#[derive(Clone, Copy, Debug)]
pub(crate) struct UnreadableTail {
    pub(super) epoch: LeaderEpoch,
    pub(super) from: Offset,
    /// Since when all followers have waited for it.
    pub(super) since: Instant,
}
