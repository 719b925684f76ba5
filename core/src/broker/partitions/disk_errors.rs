//! Disk errors: on a full disk a log loses its last appends, a damaged log goes offline, and any
//! other error stops the broker.

use crate::broker::Broker;
use crate::broker::coordinators::state_topics::StateTopic;
use crate::broker::logs::Logs;
use crate::broker::partitions::failing_logs::Access;
use crate::broker::start::Phase;
use crate::broker::step_context::StepContext;
use crate::broker::waiting::DelayedRequests;
use crate::broker::waiting::delayed_answers::Part;
use crate::broker::waiting::delayed_fetches::FetchId;
use crate::ids::{LogId, Offset};
use crate::replica::{Partition, Role};
use crate::storage::ops::LogFailure;
use crate::wire::error::ErrorCode;

impl DelayedRequests {
    /// Refuses the requests that waited for records that were not stored.
    fn not_stored(
        &mut self,
        logs: &mut Logs,
        step: &mut StepContext,
        failure: &LogFailure,
        waiting: Vec<Part>,
    ) {
        for part in waiting {
            self.part_failed(logs, step, part, ErrorCode::KAFKA_STORAGE_ERROR, &failure.message);
        }
    }
}

impl Broker {
    /// Truncates a log to its durable end after an append found the disk full, and refuses the
    /// requests that waited.
    pub(crate) fn undo_failed_appends(&mut self, step: &mut StepContext, failure: &LogFailure) {
        self.logs.access_failed(&self.cluster, step, failure.log, Access::Write, &failure.message);
        if failure.log == LogId::METADATA && !self.cluster.is_alone() {
            // Others may have fetched the records that are truncated now, so this broker must not
            // lead in this epoch any more.
            self.drive_quorum(step, |quorum, now, _, out| {
                quorum.resign(now, out);
                quorum.found_no_room(now);
            });
        }
        let Some(partition) = self.logs.partitions.get(&failure.log) else { return };
        let to = partition.log.flushed().max(partition.log.high_watermark());
        step.warn(format!(
            "{}-{}: the log is truncated to offset {to}: {}",
            partition.topic, failure.log.partition, failure.message
        ));
        self.undo_appends(step, failure, to);
    }

    /// Truncates uncommitted records, and refuses the requests that waited. A leader continues in a
    /// new epoch.
    pub(super) fn undo_appends(
        &mut self,
        step: &mut StepContext,
        failure: &LogFailure,
        to: Offset,
    ) {
        let Some(partition) = self.logs.partitions.get_mut(&failure.log) else { return };

        // If there is nothing to truncate, it was the truncation itself that found no room.
        let is_cut = partition.log.end() == to;
        self.logs.gaps.lost(step.now.mono, &partition.topic, &partition.log, to);
        partition.log.truncate(to, &mut self.logs.tails);
        let waiting = partition.take_waiting();
        // Followers may have the records that are truncated now.
        let shared = matches!(&partition.role, Role::Leads(leading) if leading.is_shared());
        if shared {
            partition.role = Role::Idle;
        }
        if let Role::Follows(following) = &partition.role {
            self.replication.found_no_room(step.now.mono, following.leader(), failure.log);
        }
        if is_cut {
            self.logs.retry_truncation_later(step.now.mono, failure.log);
        } else {
            self.logs.truncate_on_disk(step, failure.log);
        }
        self.logs.trim_again(&self.cluster, step, failure.log);
        if shared {
            self.begin_new_run(step);
        }
        self.waiting.not_stored(&mut self.logs, step, failure, waiting);
        self.records_lost(step, failure.log, to);
    }

    /// Takes a damaged log offline, and refuses the requests that waited for it.
    pub(crate) fn take_offline(&mut self, step: &mut StepContext, failure: &LogFailure) {
        if failure.log == LogId::METADATA {
            return self.disk_died(step, format!("the metadata log: {}", failure.message));
        }
        let Some(partition) = self.logs.partitions.get_mut(&failure.log) else { return };
        if partition.offline.is_some() {
            return;
        }
        step.warn(format!(
            "{}-{} is offline: {}",
            partition.topic, failure.log.partition, failure.message
        ));
        partition.offline = Some(failure.message.clone());
        self.logs.damaged.note(failure.log, partition.epoch);
        self.cluster.member.beat_at(step.now.mono);
        if let Role::Follows(following) = &partition.role {
            self.replication.unfollow(following.leader(), failure.log);
            partition.role = Role::Idle;
        }
        self.shares.log_changed(failure.log);
        let shard_of = StateTopic::named(&partition.topic);
        self.logs.gaps.lost(
            step.now.mono,
            &partition.topic,
            &partition.log,
            partition.log.high_watermark(),
        );
        let waiting = partition.take_waiting();
        let parked: Vec<FetchId> = partition.parked.iter().copied().collect();
        self.waiting.not_stored(&mut self.logs, step, failure, waiting);
        parked.into_iter().for_each(|fetch| {
            self.waiting.answer_fetch_now(&self.cluster, &mut self.logs, step, fetch)
        });
        if let Some(topic) = shard_of {
            self.coordinators.resign_shard(step, topic, failure.log);
        }
    }

    /// Drops the state that came from truncated records.
    fn records_lost(&mut self, step: &mut StepContext, log: LogId, to: Offset) {
        if log == LogId::METADATA {
            self.cluster.controller.cut(to);
            self.coordinators.give_up_producer_ids(step);
            if matches!(self.logs.phase, Phase::Starting { .. }) {
                self.die(
                    step,
                    "the disk is full: there is no space for the metadata log; free some space \
                     and start again"
                        .into(),
                );
            }
        } else {
            self.reload_shard(step, log);
        }
    }

    pub(crate) fn disk_died(&mut self, step: &mut StepContext, why: String) {
        self.die(step, format!("the log directory has failed: {why}"));
        let logs: Vec<LogId> = self.logs.partitions.keys().copied().collect();
        for log in logs {
            let waiting =
                self.logs.partitions.get_mut(&log).map(Partition::take_waiting).unwrap_or_default();
            for part in waiting {
                self.waiting.part_failed(
                    &mut self.logs,
                    step,
                    part,
                    ErrorCode::KAFKA_STORAGE_ERROR,
                    &why,
                );
            }
        }
    }
}
