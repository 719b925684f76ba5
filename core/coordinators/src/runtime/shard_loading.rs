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
use quipu_replicas::{Access, CoordinatorLogs, Loaded, Replicas};
use quipu_step::log_line::Subject;
use quipu_step::share::snapshot::Verdict;
use quipu_step::step_context::StepContext;

use crate::Coordinators;
use crate::coordinator::{Coordinator, CoordinatorRecord, ShardLogs};
use crate::group::{GroupConfig, Groups};
use crate::runtime::node::Node;
use crate::runtime::share_state;
use crate::share::coordinator::ShareCoordinator;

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
    pub(crate) fn resign_shard(&mut self, node: &mut Node, topic: StateTopic, log: LogId) {
        node.replicas.cancel_replay(log);
        self.shard_retries.remove(&log);
        self.shards_behind.remove(&log);

        // The next coordinator sends the markers, and the brokers with questions ask again.
        self.undecided_markers.remove(log);
        for (asker, _) in self.share_verdicts.remove(log) {
            share_state::respond(node.step, &asker, &Verdict::Unavailable);
        }

        let answers = self.of(topic).resign(log.partition);

        answers.into_iter().for_each(|answer| node.reply(answer.to, answer.response));
    }

    /// Becomes the coordinator of the shard in a log, if the log has one. The shard answers
    /// requests once its log is replayed.
    pub fn lead_shard(
        &mut self,
        metadata: &Metadata,
        replicas: &mut dyn CoordinatorLogs,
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
            self.shard_loaded(&mut Node { metadata, replicas, step }, log)
        }
    }

    /// Continues to load a shard that waited until its log is on disk. `flushed` is how far it is.
    pub fn shard_flushed(
        &mut self,
        metadata: &Metadata,
        replicas: &mut dyn CoordinatorLogs,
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
        replicas: &mut dyn CoordinatorLogs,
        step: &mut StepContext,
        log: LogId,
        upto: Offset,
        result: Loaded,
    ) {
        let node = &mut Node { metadata, replicas, step };

        match self.replay_batches(node.replicas, log, upto, result) {
            Ok(next) if next < upto => node.replicas.replay(metadata, node.step, log, next..upto),
            Ok(_) => self.shard_loaded(node, log),
            Err(why) => self.shard_unreadable(node, log, why),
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
        replicas: &mut dyn CoordinatorLogs,
        step: &mut StepContext,
        log: LogId,
    ) {
        if let Some(topic) = state_topic(replicas, log) {
            self.resign_shard(&mut Node { metadata, replicas, step }, topic, log);
            self.lead_shard(metadata, replicas, step, log);
        }
    }

    /// Sets the number of a coordinator's shards to the number of partitions that its topic has,
    /// whatever is configured today, since the shard of an id depends on it.
    pub(crate) fn count_shards(&mut self, metadata: &Metadata, topic: StateTopic) {
        let known = metadata.image().topic(topic.name());
        let Some(count) = known.map(|t| t.partitions.len() as i32).filter(|count| *count > 0)
        else {
            return;
        };

        match topic {
            StateTopic::GroupOffsets => {
                let config = GroupConfig::new(metadata.config(), self.seed);
                self.groups = Groups::new(config, count);
            }
            StateTopic::ShareState => self.share_state = ShareCoordinator::new(count),
            StateTopic::Transactions => self.transactions.recount(count),
        }
    }

    /// Starts the share coordinator anew, after its topic has become a user's or ceased to be one, or a
    /// user has added partitions to it.
    pub(crate) fn share_state_topic_changed(&mut self, node: &mut Node, id: TopicId) {
        let topic = StateTopic::ShareState;
        let own = node.replicas.logs_of(id);

        for log in &own {
            self.resign_shard(node, topic, *log);
        }

        self.count_shards(node.metadata, topic);
        own.into_iter()
            .for_each(|log| self.lead_shard(node.metadata, node.replicas, node.step, log));
    }

    /// Replays batches of a coordinator's log. Returns the offset after them, or why they cannot be read.
    fn replay_batches(
        &mut self,
        replicas: &Replicas,
        log: LogId,
        upto: Offset,
        result: Loaded,
    ) -> Result<Offset, String> {
        let batches = result.map_err(|error| error.to_string())?;
        let last =
            batches.last().ok_or_else(|| format!("nothing could be read below offset {upto}"))?;

        for batch in &batches {
            let offset = batch.header().base_offset;
            let records = Records::read_all(batch, MAX_REPLAYED_BATCH_BYTES)
                .map_err(|cause| format!("the batch at offset {offset} is damaged: {cause}"))?;

            if let Some(topic) = state_topic(replicas, log) {
                let shards = self.of(topic).shard_logs();
                records.into_iter().for_each(|record| replay(shards, log.partition, batch, record));
            }
        }

        Ok(last.header().next_offset())
    }

    /// Starts to answer requests for a shard whose log is replayed.
    fn shard_loaded(&mut self, node: &mut Node, log: LogId) {
        let Some(topic) = state_topic(node.replicas, log) else { return };
        node.replicas.shard_loaded(log);
        let image = node.metadata.image();
        self.groups.configure(&node.metadata.config().groups.consumer, image.group_configs());

        let coordinator = self.of(topic);
        let decision = coordinator.loaded(node.step.now, log.partition, image);
        let shards = coordinator.shard_logs();
        let loaded = &node.replicas[log].log;
        shards.appended(log.partition, loaded.end());
        shards.committed(log.partition, loaded.high_watermark());

        let skipped = shards.skipped(log.partition);
        if skipped > 0 {
            node.step.warn(Subject::partition(topic.name(), log.partition).line(format!(
                "{}-{}: {skipped} records were skipped, because they are damaged or of a type that \
                 this version of Quipu does not support; what they store is not in effect",
                topic.name(),
                log.partition
            )));
        }

        self.carry_out(node, topic, decision);
        if topic == StateTopic::ShareState {
            self.prune_share_state(node, Some(log.partition));
            self.watch_dead_letters(node.step.now.mono, log.partition);
        }
    }

    /// Drops what was loaded of a shard whose log cannot be read, and schedules another try.
    fn shard_unreadable(&mut self, node: &mut Node, log: LogId, why: String) {
        let Some(topic) = state_topic(node.replicas, log) else { return };
        node.step.warn(Subject::partition(topic.name(), log.partition).line(format!(
            "{}-{} cannot be read, its {} are not available until a retry succeeds: {why}",
            topic.name(),
            log.partition,
            topic.contents()
        )));
        self.resign_shard(node, topic, log);

        let failing_for =
            node.replicas.access_failed(node.metadata, node.step, log, Access::Load, &why);
        let pause = failing_for.clamp(FIRST_RETRY, LONGEST_RETRY);
        self.shard_retries.insert(log, node.step.now.mono + pause);
    }

    /// Loads the shards again whose pause after a failed load is over.
    pub(crate) fn retry_shard_loads(&mut self, node: &mut Node) {
        let due = self.shard_retries.extract_if(.., |_, at| *at <= node.step.now.mono);

        for (log, _) in due.collect::<Vec<_>>() {
            if node.metadata.is_ready() {
                self.lead_shard(node.metadata, node.replicas, node.step, log);
            }
        }
    }
}

/// Returns the coordinator's topic that a log belongs to, if this broker has the log.
fn state_topic(replicas: &Replicas, log: LogId) -> Option<StateTopic> {
    StateTopic::named(&replicas.get(log)?.topic)
}

/// Replays one record of a batch in the log of a shard.
fn replay(shards: &mut dyn ShardLogs, shard: i32, batch: &Batch, record: Record) {
    let header = batch.header();

    if let Some(marker) = Marker::read(batch) {
        shards.end_transaction(shard, marker.producer_id, marker.outcome == Outcome::Commit);
    } else if let Some(key) = record.key {
        let transaction = header.is_transactional().then_some(header.producer_id);
        shards.replay(shard, &CoordinatorRecord { key, value: record.value }, transaction);
    }
}
