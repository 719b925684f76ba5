//! The shards of all coordinators: this broker loads those whose partitions it leads.

use std::time::Duration;

use crate::broker::coordinators::coordinator_lookup::Topics;
use crate::broker::coordinators::state::Coordinators;
use crate::broker::coordinators::state_topic::StateTopic;
use crate::broker::coordinators::{configs, decisions, share_state};
use crate::broker::log_line::Subject;
use crate::broker::metadata::state::Metadata;
use crate::broker::partitions::failing_logs::Access;
use crate::broker::partitions::log_loads::Loads;
use crate::broker::partitions::logs::Logs;
use crate::broker::parts::Parts;
use crate::broker::reply::reply;
use crate::broker::shares::dead_letter_reminders;
use crate::broker::step_context::StepContext;
use crate::cluster::image::MetadataImage;
use crate::coordinator::{Coordinator, CoordinatorRecord};
use crate::group::Groups;
use crate::ids::TopicId;
use crate::ids::{LogId, Offset};
use crate::record::Batch;
use crate::record::control::{Marker, Outcome};
use crate::record::iter::Record;
use crate::share::coordinator::ShareCoordinator;
use crate::wire::ErrorCode;

/// The shortest pause before a failed load is retried.
const FIRST_RETRY: Duration = Duration::from_millis(100);

/// The longest such pause. Each try reads the log from its start.
const LONGEST_RETRY: Duration = Duration::from_secs(2);

impl Coordinators {
    /// Returns the coordinator that stores its state in a topic.
    pub(crate) fn of(&mut self, topic: StateTopic) -> &mut dyn Coordinator {
        match topic {
            StateTopic::GroupOffsets => &mut self.groups,
            StateTopic::Transactions => &mut self.transactions,
            StateTopic::ShareState => &mut self.shares,
        }
    }

    /// Checks that the state of a shard can change: while the shard is loading, a marker would be
    /// lost.
    pub(crate) fn check_shard(&mut self, topic: StateTopic, shard: i32) -> Result<(), ErrorCode> {
        self.of(topic).shard_logs().check_shard(shard)
    }

    /// Applies a marker that was appended to the log of a shard, which now ends at `end`.
    pub(crate) fn transaction_ended(
        &mut self,
        topic: StateTopic,
        shard: i32,
        marker: &Marker,
        end: Offset,
    ) {
        let shards = self.of(topic).shard_logs();

        shards.appended(shard, end);
        shards.end_transaction(shard, marker.producer_id, marker.outcome == Outcome::Commit);
    }

    /// Passes a new high watermark to the shard in a log, if the log has one.
    pub(crate) fn shard_committed(&mut self, logs: &Logs, log: LogId, high_watermark: Offset) {
        if let Some(topic) = state_topic(logs, log) {
            self.of(topic).shard_logs().committed(log.partition, high_watermark);
        }
    }

    /// Resigns as the coordinator of the shard in a log, and answers the requests that wait for it.
    pub(crate) fn resign_shard(
        &mut self,
        metadata: &Metadata,
        loads: &mut Loads,
        step: &mut StepContext,
        topic: StateTopic,
        log: LogId,
    ) {
        loads.cancel(log);
        self.shards_behind.remove(&log);
        self.undecided_markers.forget(log);
        self.share_askers_left.extend(
            self.share_verdicts.remove(&log).into_iter().flatten().map(|(_, asker, _)| asker),
        );
        let answers = self.of(topic).resign(log.partition);

        answers.into_iter().for_each(|answer| reply(metadata, step, answer.to, answer.response));
    }
}

/// Sets the number of a coordinator's shards to the number of partitions that its topic has,
/// whatever is configured today, since the shard of an id depends on it.
pub(crate) fn count_shards(
    metadata: &Metadata,
    coordinators: &mut Coordinators,
    topic: StateTopic,
) {
    let known = metadata.image().topic(topic.name());
    let Some(count) = known.map(|t| t.partitions.len() as i32).filter(|count| *count > 0) else {
        return;
    };

    match topic {
        StateTopic::GroupOffsets => {
            let config = configs::group_config(metadata.config(), coordinators.seed);
            coordinators.groups = Groups::new(config, count);
        }
        StateTopic::ShareState => coordinators.shares = ShareCoordinator::new(count),
        StateTopic::Transactions => {
            coordinators.transactions.recount(count);
        }
    }
}

/// Counts the shards again of each topic that a snapshot of the metadata has replaced. `before`
/// is the previous metadata.
pub(crate) fn count_replaced_shards(
    metadata: &Metadata,
    coordinators: &mut Coordinators,
    before: &MetadataImage,
) {
    for topic in StateTopic::ALL {
        let id = |image: &MetadataImage| image.topic(topic.name()).map(|known| known.id);
        if id(before) != id(metadata.image()) {
            count_shards(metadata, coordinators, topic);
        }
    }
}

/// Starts the share coordinator anew, after its topic has become a user's or ceased to be one, or a
/// user has added partitions to it.
pub(crate) fn share_state_topic_changed(parts: &mut Parts, step: &mut StepContext, id: TopicId) {
    let Parts { metadata, logs, loads, coordinators, .. } = parts;
    let topic = StateTopic::ShareState;
    let own = logs.logs_of(id);

    for log in &own {
        coordinators.resign_shard(metadata, loads, step, topic, *log);
    }

    count_shards(metadata, coordinators, topic);
    own.into_iter().for_each(|log| lead_shard(parts, step, log));
}

/// Becomes the coordinator of the shard in a log, if the log has one. The shard answers
/// requests once its log is replayed.
pub(crate) fn lead_shard(parts: &mut Parts, step: &mut StepContext, log: LogId) {
    let Some(topic) = state_topic(&parts.logs, log) else { return };
    let Ok(partition) = parts.logs.usable(&parts.metadata, log) else { return };
    if parts.metadata.shard_log(topic, log.partition).is_none() {
        return;
    }

    let start = partition.log.start();
    let end = partition.log.end();
    let flushed = partition.log.flushed();
    let shards = parts.coordinators.of(topic).shard_logs();

    // The shard may already be loading, if it had to wait for the disk.
    if !shards.is_loading(log.partition) {
        shards.lead(log.partition);
    }

    if flushed < end {
        // Only records on disk are read back, and the previous coordinator may have relied on
        // the rest.
        parts.coordinators.shards_behind.insert(log, end);
        return;
    }

    if start < end {
        parts.loads.begin(step, parts.metadata.bounds(), log, start..end)
    } else {
        shard_loaded(parts, step, log)
    }
}

/// Continues to load a shard that waited until its log is on disk. `flushed` is how far it is.
pub(crate) fn shard_flushed(
    parts: &mut Parts,
    step: &mut StepContext,
    log: LogId,
    flushed: Offset,
) {
    if parts.coordinators.shards_behind.get(&log).is_some_and(|end| *end <= flushed) {
        parts.coordinators.shards_behind.remove(&log);
        lead_shard(parts, step, log);
    }
}

/// Replays one record of a batch in a coordinator's log.
pub(crate) fn replay_shard_record(
    logs: &Logs,
    coordinators: &mut Coordinators,
    log: LogId,
    batch: &Batch,
    record: Record,
) {
    let Some(topic) = state_topic(logs, log) else { return };
    let shards = coordinators.of(topic).shard_logs();
    let header = batch.header();

    if let Some(marker) = Marker::read(batch) {
        shards.end_transaction(
            log.partition,
            marker.producer_id,
            marker.outcome == Outcome::Commit,
        );
    } else if let Some(key) = record.key {
        let transaction = header.is_transactional().then_some(header.producer_id);
        shards.replay(log.partition, &CoordinatorRecord { key, value: record.value }, transaction);
    }
}

/// Starts to answer requests for a shard whose log is replayed.
pub(crate) fn shard_loaded(parts: &mut Parts, step: &mut StepContext, log: LogId) {
    let Parts { metadata, logs, coordinators, .. } = parts;

    let Some(topic) = state_topic(logs, log) else { return };
    logs.failing.end(log, Access::Load);
    coordinators.groups.set_defaults(&metadata.config().groups.consumer);
    coordinators.groups.configure(metadata.image().group_configs());

    let coordinator = coordinators.of(topic);
    let decision = coordinator.loaded(step.now, log.partition, &Topics(metadata.image()));
    let shards = coordinator.shard_logs();
    let loaded = &logs.partitions[&log].log;
    shards.appended(log.partition, loaded.end());
    shards.committed(log.partition, loaded.high_watermark());

    let skipped = shards.skipped(log.partition);
    if skipped > 0 {
        step.warn(Subject::partition(topic.name(), log.partition).line(format!(
            "{}-{}: {skipped} records were skipped, because they are damaged or of a type that \
             this version of Quipu does not support; what they store is not in effect",
            topic.name(),
            log.partition
        )));
    }

    decisions::carry_out(parts, step, topic, decision);
    if topic == StateTopic::ShareState {
        share_state::prune_share_state(parts, step, Some(log.partition));
        dead_letter_reminders::watch(
            &parts.coordinators,
            &mut parts.shares,
            step.now.mono,
            log.partition,
        );
    }
}

/// Drops what was loaded of a shard whose log cannot be read, and schedules another try.
pub(crate) fn shard_unreadable(
    metadata: &Metadata,
    logs: &mut Logs,
    loads: &mut Loads,
    coordinators: &mut Coordinators,
    step: &mut StepContext,
    log: LogId,
    why: String,
) {
    let Some(topic) = state_topic(logs, log) else { return };
    step.warn(Subject::partition(topic.name(), log.partition).line(format!(
        "{}-{} cannot be read, its {} are not available until a retry succeeds: {why}",
        topic.name(),
        log.partition,
        topic.contents()
    )));
    coordinators.resign_shard(metadata, loads, step, topic, log);

    let failing_for = logs.access_failed(metadata, step, log, Access::Load, &why);
    let pause = failing_for.clamp(FIRST_RETRY, LONGEST_RETRY);
    loads.retry_at(log, step.now.mono + pause);
}

/// Reloads a shard whose log was truncated, since its state may come from truncated records.
pub(crate) fn reload_shard(parts: &mut Parts, step: &mut StepContext, log: LogId) {
    if let Some(topic) = state_topic(&parts.logs, log) {
        parts.coordinators.resign_shard(&parts.metadata, &mut parts.loads, step, topic, log);
        lead_shard(parts, step, log);
    }
}

/// Returns the coordinator's topic that a log belongs to, if this broker has the log.
fn state_topic(logs: &Logs, log: LogId) -> Option<StateTopic> {
    StateTopic::named(&logs.partitions.get(&log)?.topic)
}

/// Loads the shards again whose pause after a failed load is over.
pub(crate) fn retry_shard_loads(parts: &mut Parts, step: &mut StepContext) {
    for log in parts.loads.take_due_retries(step.now.mono) {
        if parts.logs.is_ready() {
            lead_shard(parts, step, log);
        }
    }
}
