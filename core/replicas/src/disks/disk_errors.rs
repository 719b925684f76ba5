//! Disk errors: on a full disk a log loses its last appends, a damaged log goes offline, and any
//! other error stops the broker. Failures that may pass are counted in `failing_logs.rs`.

use std::time::Duration;

use quipu_log::replica::Role;
use quipu_metadata::Metadata;
use quipu_metadata::cache::state_topic::StateTopic;
use quipu_protocol::ids::{BrokerId, LogId, Offset};
use quipu_protocol::wire::ErrorCode;
use quipu_step::log_line::Subject;
use quipu_step::step_context::StepContext;
use quipu_storage::ops::LogFailure;

use crate::Replicas;
use crate::disks::failing_logs::{Access, FORGOTTEN_MS, Failure};
use crate::disks::truncate_retry;
use crate::events::{Event, MetadataEvent};
use crate::waiting::completion::WaitingRequests;

/// Truncates a log to its durable end after an append found the disk full, and refuses the
/// requests that waited.
pub(crate) fn undo_failed_appends(
    metadata: &Metadata,
    replicas: &mut Replicas,
    step: &mut StepContext,
    failure: &LogFailure,
) {
    replicas.access_failed(metadata, step, failure.log, Access::Write, &failure.message);
    if failure.log == LogId::METADATA {
        return replicas.emit(MetadataEvent::DiskFull(failure.message.clone()));
    }

    let Some(partition) = replicas.partitions.get(&failure.log) else { return };
    let to = partition.log.flushed().max(partition.log.high_watermark());
    step.warn(
        partition
            .line(format!("{partition}: the log is truncated to offset {to}: {}", failure.message)),
    );
    undo_appends(metadata, replicas, step, failure.log, to, &failure.message);
}

/// Truncates uncommitted records, and refuses the requests that waited. A leader continues in a
/// new epoch.
pub(crate) fn undo_appends(
    metadata: &Metadata,
    replicas: &mut Replicas,
    step: &mut StepContext,
    log: LogId,
    to: Offset,
    why: &str,
) {
    let Some(partition) = replicas.partitions.get_mut(&log) else { return };

    let had_more = to < partition.log.end();
    replicas.gaps.lost(step.now.mono, &partition.topic, &partition.log, to);
    partition.log.truncate(to, &mut replicas.tails);
    let waiting = WaitingRequests { answers: partition.take_waiting(), fetches: Vec::new() };

    // Followers may have the records that are truncated now.
    let shared = matches!(&partition.role, Role::Leads(leading) if leading.is_shared());
    if shared {
        partition.role = Role::Idle;
    }
    if let Role::Follows(following) = &partition.role {
        replicas.replication.found_no_room(step.now.mono, following.leader(), log);
    }
    truncate_retry::truncate_refused(replicas, step, log, had_more);
    replicas.trim_again(step, log);
    if shared {
        replicas.events.push_back(Event::NeedsNewRun);
    }
    waiting.refuse(metadata, replicas, step, ErrorCode::KAFKA_STORAGE_ERROR, why);
    replicas.events.push_back(Event::AppendsUndone(log));
}

/// Takes a damaged log offline, and refuses the requests that waited for it.
pub(crate) fn take_offline(
    metadata: &Metadata,
    replicas: &mut Replicas,
    step: &mut StepContext,
    log: LogId,
    why: &str,
) {
    if log == LogId::METADATA {
        return replicas.emit(MetadataEvent::DiskFailed(format!("the metadata log: {why}")));
    }
    if let Some(partition) = replicas.partitions.get(&log).filter(|p| !p.is_offline()) {
        step.warn(partition.line(format!("{partition} is offline: {why}")));
    }
    stop_serving(metadata, replicas, step, log, why);
}

/// Does the same without a line in the log.
pub(crate) fn stop_serving(
    metadata: &Metadata,
    replicas: &mut Replicas,
    step: &mut StepContext,
    log: LogId,
    why: &str,
) {
    let Some(partition) = replicas.partitions.get_mut(&log).filter(|it| !it.is_offline()) else {
        return;
    };
    partition.condition.go_offline(why.to_owned(), partition.epoch);

    if let Role::Follows(following) = &partition.role {
        replicas.replication.unfollow(following.leader(), log);
        partition.role = Role::Idle;
    }

    let committed = partition.log.high_watermark();
    replicas.gaps.lost(step.now.mono, &partition.topic, &partition.log, committed);
    let waiting = WaitingRequests {
        answers: partition.take_waiting(),
        ..WaitingRequests::fetches_at(partition)
    };
    let shard_of = StateTopic::named(&partition.topic);

    replicas.report_damage_soon(log);
    waiting.refuse(metadata, replicas, step, ErrorCode::KAFKA_STORAGE_ERROR, why);
    replicas.events.push_back(Event::Resigned { log, shard_of });
}

impl Replicas {
    /// Refuses the requests that wait for the disk, after the directory with the metadata has failed.
    pub(crate) fn refuse_all_writes(
        &mut self,
        metadata: &Metadata,
        step: &mut StepContext,
        why: &str,
    ) {
        assert!(metadata.is_dead(), "writes are refused while {:?}", metadata.phase());

        let answers = self.partitions.iter_mut().flat_map(|(_, it)| it.take_waiting()).collect();
        let waiting = WaitingRequests { answers, fetches: Vec::new() };
        waiting.refuse(metadata, self, step, ErrorCode::KAFKA_STORAGE_ERROR, why);
    }

    /// Notes a failed operation on a log. Returns for how long such operations have failed.
    pub(crate) fn access_failed(
        &mut self,
        metadata: &Metadata,
        step: &mut StepContext,
        log: LogId,
        access: Access,
        why: &str,
    ) -> Duration {
        if self.log(log).is_none() {
            return Duration::ZERO;
        }

        let now = step.now.mono;
        self.failing.forget_at.get_or_insert(now.after_ms(FORGOTTEN_MS));

        let fresh = Failure { first: now, last: now, lasts: false };
        let failure = self.failing.failures.entry((log, access)).or_insert(fresh);
        failure.last = now;

        let failing_for = now.since(failure.first);
        if !failure.lasts && failing_for >= metadata.config().disk_timeout {
            failure.lasts = true;

            let topic = self.topic_of(log).unwrap_or_default();
            step.warn(Subject::partition(topic, log.partition).line(format!(
                "{}-{} could not be {} for {} ms: {why}. Check the disk, its free space and the \
                 limit on open files",
                topic,
                log.partition,
                if access == Access::Write { "written" } else { "read" },
                failing_for.as_millis()
            )));
        }
        failing_for
    }

    /// Notes that the shard of a coordinator is loaded.
    pub(crate) fn shard_loaded(&mut self, log: LogId) {
        self.failing.end(log, Access::Load);
    }

    /// Notes that the disk has returned an error for a read of a log.
    pub fn read_failed(
        &mut self,
        metadata: &Metadata,
        step: &mut StepContext,
        log: LogId,
        why: &str,
    ) {
        self.access_failed(metadata, step, log, Access::Read, why);
    }
}

/// Handles damage that keeps a follower from catching up. If this broker is alone in the ISR
/// and the follower is eligible, neither would ever commit a record again.
pub(crate) fn follower_blocked(
    metadata: &Metadata,
    replicas: &mut Replicas,
    step: &mut StepContext,
    log: LogId,
    follower: BrokerId,
) {
    let Some(state) = metadata.image().partition(log) else { return };
    let Some(partition) = replicas.partitions.get(&log) else { return };
    let Role::Leads(leading) = &partition.role else { return };

    // A crash may have cost the follower records that only this log has, behind the damage.
    let has_committed = leading
        .progress()
        .any(|(id, at)| id == follower && at.records().at() >= partition.log.high_watermark());
    let can_lead = state.isr == [metadata.me()] && state.elr.contains(&follower) && has_committed;
    if !can_lead {
        return;
    }

    let message =
        format!("its damage keeps broker {follower} from catching up, which becomes the leader");
    take_offline(metadata, replicas, step, log, &message);
}
