//! The shards of all coordinators: this broker loads those whose partitions it leads.

use std::time::Duration;

use quipu_metadata::Metadata;
use quipu_metadata::bounds::MAX_REPLAYED_BATCH_BYTES;
use quipu_metadata::cache::state_topic::StateTopic;
use quipu_protocol::ids::{LogId, Offset, TopicId};
use quipu_protocol::record::control::{Marker, Outcome};
use quipu_protocol::record::iter::Record;
use quipu_protocol::record::{Batch, Records};
use quipu_protocol::wire::ErrorCode;
use quipu_replicas::{Access, Loaded, Replicas};
use quipu_step::log_line::Subject;
use quipu_step::reply::reply;
use quipu_step::step_context::StepContext;

use crate::Coordinators;
use crate::coordinator::{Coordinator, CoordinatorRecord};
use crate::group::Groups;
use crate::runtime::coordinator_lookup::Topics;
use crate::runtime::{configs, decisions, share_state};
use crate::share::coordinator::ShareCoordinator;
use crate::share_partitions::dead_letter_reminders;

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
            StateTopic::ShareState => &mut self.share_state,
        }
    }

    /// Checks that the state of a shard can change: while the shard is loading, a marker would be
    /// lost.
    pub fn check_shard(&mut self, topic: StateTopic, shard: i32) -> Result<(), ErrorCode> {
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
    pub(crate) fn shard_committed(
        &mut self,
        replicas: &Replicas,
        log: LogId,
        high_watermark: Offset,
    ) {
        if let Some(topic) = state_topic(replicas, log) {
            self.of(topic).shard_logs().committed(log.partition, high_watermark);
        }
    }

    /// Resigns as the coordinator of the shard in a log, and answers the requests that wait for it.
    pub(crate) fn resign_shard(
        &mut self,
        metadata: &Metadata,
        replicas: &mut Replicas,
        step: &mut StepContext,
        topic: StateTopic,
        log: LogId,
    ) {
        replicas.cancel_replay(log);
        self.shard_retries.remove(&log);
        self.shards_behind.remove(&log);
        self.undecided_markers.forget(log);

        for (_, asker, _) in self.share_verdicts.remove(&log).into_iter().flatten() {
            share_state::share_question_dropped(step, &asker);
        }

        let answers = self.of(topic).resign(log.partition);

        answers.into_iter().for_each(|answer| reply(metadata, step, answer.to, answer.response));
    }

    /// Becomes the coordinator of the shard in a log, if the log has one. The shard answers
    /// requests once its log is replayed.
    pub fn lead_shard(
        &mut self,
        metadata: &Metadata,
        replicas: &mut Replicas,
        step: &mut StepContext,
        log: LogId,
    ) {
        let Some(topic) = state_topic(replicas, log) else { return };
        let Ok(partition) = replicas.usable(metadata, log) else { return };
        if metadata.shard_log(topic, log.partition).is_none() {
            return;
        }

        let start = partition.log.start();
        let end = partition.log.end();
        let flushed = partition.log.flushed();
        let shards = self.of(topic).shard_logs();

        // The shard may already be loading, if it had to wait for the disk.
        if !shards.is_loading(log.partition) {
            shards.lead(log.partition);
        }

        if flushed < end {
            // Only records on disk are read back, and the previous coordinator may have relied on
            // the rest.
            self.shards_behind.insert(log, end);
            return;
        }

        if start < end {
            replicas.replay(metadata, step, log, start..end)
        } else {
            shard_loaded(metadata, replicas, self, step, log)
        }
    }

    /// Continues to load a shard that waited until its log is on disk. `flushed` is how far it is.
    pub fn shard_flushed(
        &mut self,
        metadata: &Metadata,
        replicas: &mut Replicas,
        step: &mut StepContext,
        log: LogId,
        flushed: Offset,
    ) {
        if self.shards_behind.get(&log).is_some_and(|end| *end <= flushed) {
            self.shards_behind.remove(&log);
            self.lead_shard(metadata, replicas, step, log);
        }
    }

    /// Replays batches that were read from the log of a shard, and reads the next ones below `upto`.
    pub fn shard_read(
        &mut self,
        metadata: &Metadata,
        replicas: &mut Replicas,
        step: &mut StepContext,
        log: LogId,
        upto: Offset,
        result: Loaded,
    ) {
        let batches = match result {
            Ok(batches) => batches,
            Err(error) => {
                return shard_unreadable(metadata, replicas, self, step, log, error.to_string());
            }
        };
        let Some(next) = batches.last().map(|last| last.header().next_offset()) else {
            return shard_unreadable(
                metadata,
                replicas,
                self,
                step,
                log,
                format!("nothing could be read below offset {upto}"),
            );
        };

        for batch in &batches {
            match Records::read_all(batch, MAX_REPLAYED_BATCH_BYTES) {
                Ok(records) => records
                    .into_iter()
                    .for_each(|record| replay_shard_record(replicas, self, log, batch, record)),
                Err(cause) => {
                    let offset = batch.header().base_offset;
                    return shard_unreadable(
                        metadata,
                        replicas,
                        self,
                        step,
                        log,
                        format!("the batch at offset {offset} is damaged: {cause}"),
                    );
                }
            }
        }

        if next < upto {
            replicas.replay(metadata, step, log, next..upto)
        } else {
            shard_loaded(metadata, replicas, self, step, log)
        }
    }

    /// Lets the coordinators refuse the requests for the shards in doubt, and serve all others.
    pub fn suspend_shards(&mut self, metadata: &Metadata, in_doubt: &[LogId]) {
        for topic in StateTopic::ALL {
            let id = metadata.image().topic(topic.name()).map(|topic| topic.id);
            let shards =
                in_doubt.iter().filter(|log| Some(log.topic) == id).map(|log| log.partition);

            self.of(topic).shard_logs().suspend(shards.collect());
        }
    }

    /// Reloads a shard whose log was truncated, since its state may come from truncated records.
    pub fn reload_shard(
        &mut self,
        metadata: &Metadata,
        replicas: &mut Replicas,
        step: &mut StepContext,
        log: LogId,
    ) {
        if let Some(topic) = state_topic(replicas, log) {
            self.resign_shard(metadata, replicas, step, topic, log);
            self.lead_shard(metadata, replicas, step, log);
        }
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
        StateTopic::ShareState => coordinators.share_state = ShareCoordinator::new(count),
        StateTopic::Transactions => {
            coordinators.transactions.recount(count);
        }
    }
}

/// Starts the share coordinator anew, after its topic has become a user's or ceased to be one, or a
/// user has added partitions to it.
pub(crate) fn share_state_topic_changed(
    metadata: &Metadata,
    replicas: &mut Replicas,
    coordinators: &mut Coordinators,
    step: &mut StepContext,
    id: TopicId,
) {
    let topic = StateTopic::ShareState;
    let own = replicas.logs_of(id);

    for log in &own {
        coordinators.resign_shard(metadata, replicas, step, topic, *log);
    }

    count_shards(metadata, coordinators, topic);
    own.into_iter().for_each(|log| coordinators.lead_shard(metadata, replicas, step, log));
}

/// Replays one record of a batch in a coordinator's log.
pub(crate) fn replay_shard_record(
    replicas: &Replicas,
    coordinators: &mut Coordinators,
    log: LogId,
    batch: &Batch,
    record: Record,
) {
    let Some(topic) = state_topic(replicas, log) else { return };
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
pub(crate) fn shard_loaded(
    metadata: &Metadata,
    replicas: &mut Replicas,
    coordinators: &mut Coordinators,
    step: &mut StepContext,
    log: LogId,
) {
    let Some(topic) = state_topic(replicas, log) else { return };
    replicas.shard_loaded(log);
    coordinators.groups.set_defaults(&metadata.config().groups.consumer);
    coordinators.groups.configure(metadata.image().group_configs());

    let coordinator = coordinators.of(topic);
    let decision = coordinator.loaded(step.now, log.partition, &Topics(metadata.image()));
    let shards = coordinator.shard_logs();
    let loaded = &replicas[log].log;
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

    decisions::carry_out(metadata, replicas, coordinators, step, topic, decision);
    if topic == StateTopic::ShareState {
        share_state::prune_share_state(metadata, replicas, coordinators, step, Some(log.partition));
        dead_letter_reminders::watch(coordinators, step.now.mono, log.partition);
    }
}

/// Drops what was loaded of a shard whose log cannot be read, and schedules another try.
pub(crate) fn shard_unreadable(
    metadata: &Metadata,
    replicas: &mut Replicas,
    coordinators: &mut Coordinators,
    step: &mut StepContext,
    log: LogId,
    why: String,
) {
    let Some(topic) = state_topic(replicas, log) else { return };
    step.warn(Subject::partition(topic.name(), log.partition).line(format!(
        "{}-{} cannot be read, its {} are not available until a retry succeeds: {why}",
        topic.name(),
        log.partition,
        topic.contents()
    )));
    coordinators.resign_shard(metadata, replicas, step, topic, log);

    let failing_for = replicas.access_failed(metadata, step, log, Access::Load, &why);
    let pause = failing_for.clamp(FIRST_RETRY, LONGEST_RETRY);
    coordinators.shard_retries.insert(log, step.now.mono + pause);
}

/// Returns the coordinator's topic that a log belongs to, if this broker has the log.
fn state_topic(replicas: &Replicas, log: LogId) -> Option<StateTopic> {
    StateTopic::named(&replicas.get(log)?.topic)
}

/// Loads the shards again whose pause after a failed load is over.
pub(crate) fn retry_shard_loads(
    metadata: &Metadata,
    replicas: &mut Replicas,
    coordinators: &mut Coordinators,
    step: &mut StepContext,
) {
    let due = coordinators.shard_retries.extract_if(.., |_, at| *at <= step.now.mono);

    for (log, _) in due.collect::<Vec<_>>() {
        if metadata.is_ready() {
            coordinators.lead_shard(metadata, replicas, step, log);
        }
    }
}
