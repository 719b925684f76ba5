//! The shards of all coordinators: this broker loads those whose partitions it leads, and appends
//! their records there. Answers wait until the records are committed, for
//! `offsets.commit.timeout.ms` at most.

use std::time::Duration;

use crate::broker::Broker;
use crate::broker::coordinators::state_topics::{StateTopic, Topics};
use crate::broker::coordinators::{Coordinators, groups};
use crate::broker::partitions::failing_logs::Access;
use crate::broker::step_context::StepContext;
use crate::broker::waiting::delayed_answers::Part;
use crate::cluster::image::MetadataImage;
use crate::coordinator::{Answer, Coordinator, CoordinatorRecord, Decision};
use crate::group::Groups;
use crate::ids::{LogId, Offset, ProducerId};
use crate::record::Batch;
use crate::record::build::BatchBuilder;
use crate::record::control::{Marker, Outcome};
use crate::record::iter::Record;
use crate::share::coordinator::ShareCoordinator;
use crate::wire::ErrorCode;

/// The size in bytes at which a batch ends, so that batches are not much larger than those that
/// clients may send.
const FULL_BATCH_BYTES: usize = 512 << 10;
/// The sequence number of batches that a coordinator writes for a producer.
const NO_SEQUENCE: i32 = -1;
/// The shortest pause before a failed load is retried.
const FIRST_RETRY: Duration = Duration::from_millis(100);
/// The longest such pause. Each try reads the log from its start.
const LONGEST_RETRY: Duration = Duration::from_secs(2);

impl Coordinators {
    /// Returns the coordinator that stores its state in a topic.
    fn of(&mut self, topic: StateTopic) -> &mut dyn Coordinator {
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

    /// Applies a marker that was appended to the log of a shard.
    pub(crate) fn transaction_ended(&mut self, topic: StateTopic, shard: i32, marker: &Marker) {
        let is_committed = marker.outcome == Outcome::Commit;
        self.of(topic).shard_logs().end_transaction(shard, marker.producer_id, is_committed);
    }

    /// Resigns as the coordinator of the shard in a log, and answers the requests that wait for it.
    pub(crate) fn resign_shard(&mut self, step: &mut StepContext, topic: StateTopic, log: LogId) {
        self.loads.cancel(log);
        self.shards_behind.remove(&log);
        self.undecided_markers.forget(log);
        self.share_askers_left.extend(
            self.share_verdicts.remove(&log).into_iter().flatten().map(|(_, asker, _)| asker),
        );
        let answers = self.of(topic).resign(log.partition);
        answers.into_iter().for_each(|answer| step.reply(answer.to, answer.response));
    }
}

impl Broker {
    /// Returns the coordinator's topic that a log belongs to, if this broker has the log.
    fn state_topic(&self, log: LogId) -> Option<StateTopic> {
        StateTopic::named(&self.logs.partitions.get(&log)?.topic)
    }

    /// Sets the number of a coordinator's shards to the number of partitions that its topic has,
    /// whatever is configured today, since the shard of an id depends on it.
    pub(crate) fn count_shards(&mut self, topic: StateTopic) {
        let known = self.cluster.image().topic(topic.name());
        let Some(count) = known.map(|t| t.partitions.len() as i32).filter(|count| *count > 0)
        else {
            return;
        };
        match topic {
            StateTopic::GroupOffsets => {
                let config = groups::config(&self.cluster.config, self.cluster.seed);
                self.coordinators.groups = Groups::new(config, count);
            }
            StateTopic::ShareState => self.coordinators.shares = ShareCoordinator::new(count),
            StateTopic::Transactions => {
                self.coordinators.transactions.recount(count);
            }
        }
    }

    /// Counts the shards again of each topic that a snapshot of the metadata has replaced. `before`
    /// is the previous metadata.
    pub(crate) fn count_replaced_shards(&mut self, before: &MetadataImage) {
        for topic in StateTopic::ALL {
            let id = |image: &MetadataImage| image.topic(topic.name()).map(|known| known.id);
            if id(before) != id(self.cluster.image()) {
                self.count_shards(topic);
            }
        }
    }

    /// Becomes the coordinator of the shard in a log, if the log has one. The shard answers
    /// requests once its log is replayed.
    pub(crate) fn lead_shard(&mut self, step: &mut StepContext, log: LogId) {
        let Some(topic) = self.state_topic(log) else { return };
        let Ok(partition) = self.logs.usable(&self.cluster, log) else { return };
        let start = partition.log.start();
        let end = partition.log.end();
        let flushed = partition.log.flushed();
        let shards = self.coordinators.of(topic).shard_logs();
        // The shard may already be loading, if it had to wait for the disk.
        if !shards.is_loading(log.partition) {
            shards.lead(log.partition);
        }
        if flushed < end {
            // Only records on disk are read back, and the previous coordinator may have relied on
            // the rest.
            self.coordinators.shards_behind.insert(log, end);
            return;
        }
        if start < end {
            self.coordinators.loads.begin(step, &self.cluster.bounds, log, start..end)
        } else {
            self.shard_loaded(step, log)
        }
    }

    /// Continues to load a shard that waited until its log is on disk. `flushed` is how far it is.
    pub(crate) fn shard_flushed(&mut self, step: &mut StepContext, log: LogId, flushed: Offset) {
        if self.coordinators.shards_behind.get(&log).is_some_and(|end| *end <= flushed) {
            self.coordinators.shards_behind.remove(&log);
            self.lead_shard(step, log);
        }
    }

    /// Replays one record of a batch in a coordinator's log.
    pub(crate) fn replay_shard_record(&mut self, log: LogId, batch: &Batch, record: Record) {
        let Some(topic) = self.state_topic(log) else { return };
        let shards = self.coordinators.of(topic).shard_logs();
        let header = batch.header();
        if let Some(marker) = Marker::read(batch) {
            shards.end_transaction(
                log.partition,
                marker.producer_id,
                marker.outcome == Outcome::Commit,
            );
        } else if let Some(key) = record.key {
            let transaction = header.is_transactional().then_some(header.producer_id);
            shards.replay(
                log.partition,
                &CoordinatorRecord { key, value: record.value },
                transaction,
            );
        }
    }

    /// Starts to answer requests for a shard whose log is replayed.
    pub(crate) fn shard_loaded(&mut self, step: &mut StepContext, log: LogId) {
        let Some(topic) = self.state_topic(log) else { return };
        self.logs.failing.end(log, Access::Load);
        self.coordinators.groups.configure(self.cluster.image().group_configs());
        let coordinator = self.coordinators.of(topic);
        let decision = coordinator.loaded(step.now, log.partition, &Topics(self.cluster.image()));
        let skipped = coordinator.shard_logs().skipped(log.partition);
        if skipped > 0 {
            step.warn(format!(
                "{}-{}: {skipped} records were skipped, because they are damaged or of a type \
                 that this version of Quipu does not support; what they store is not in effect",
                topic.name(),
                log.partition
            ));
        }
        self.carry_out(step, topic, decision);
        if topic == StateTopic::ShareState {
            self.prune_share_state(step, Some(log.partition));
        }
    }

    /// Drops what was loaded of a shard whose log cannot be read, and schedules another try.
    pub(crate) fn shard_unreadable(&mut self, step: &mut StepContext, log: LogId, why: String) {
        let Some(topic) = self.state_topic(log) else { return };
        step.warn(format!(
            "{}-{} cannot be read, its {} are not available until a retry succeeds: {why}",
            topic.name(),
            log.partition,
            topic.contents()
        ));
        self.coordinators.resign_shard(step, topic, log);

        let failing_for = self.logs.access_failed(&self.cluster, step, log, Access::Load, &why);
        let pause = failing_for.clamp(FIRST_RETRY, LONGEST_RETRY);
        self.coordinators.loads.retry_at(log, step.now.mono + pause);
    }

    /// Loads the shards again whose pause after a failed load is over.
    pub(crate) fn retry_shard_loads(&mut self, step: &mut StepContext) {
        for log in self.coordinators.loads.take_due_retries(step.now.mono) {
            if self.logs.is_ready() {
                self.lead_shard(step, log);
            }
        }
    }

    /// Reloads a shard whose log was truncated, since its state may come from truncated records.
    pub(crate) fn reload_shard(&mut self, step: &mut StepContext, log: LogId) {
        if let Some(topic) = self.state_topic(log) {
            self.coordinators.resign_shard(step, topic, log);
            self.lead_shard(step, log);
        }
    }

    /// Appends and applies the records of a decision. Its answers wait until the records are
    /// committed.
    pub(crate) fn carry_out(
        &mut self,
        step: &mut StepContext,
        topic: StateTopic,
        decision: Decision,
    ) {
        decision.warnings.into_iter().for_each(|warning| step.warn(warning));
        decision.rebalances.into_iter().for_each(|line| self.audit_log.rebalanced(step, line));
        let mut records = decision.records.into_iter().peekable();
        while let Some((shard, first)) = records.next() {
            let mut bytes = first.bytes();
            let mut batch = vec![first];
            while batch.len() < self.cluster.bounds.records_in_a_batch
                && bytes < FULL_BATCH_BYTES
                && let Some((_, record)) = records.next_if(|(next, _)| *next == shard)
            {
                bytes += record.bytes();
                batch.push(record);
            }
            self.append_records(step, (topic, shard), decision.transaction, batch);
        }
        decision.replies.into_iter().for_each(|answer| self.answer_after(step, topic, answer));
    }

    fn append_records(
        &mut self,
        step: &mut StepContext,
        (topic, shard): (StateTopic, i32),
        transaction: Option<(ProducerId, i16)>,
        records: Vec<CoordinatorRecord>,
    ) {
        let log =
            self.cluster.shard_log(topic, shard).expect("records of a shard that is led here");
        let mut batch = match transaction {
            Some((id, epoch)) => {
                BatchBuilder::new().producer(id, epoch, NO_SEQUENCE).transactional()
            }
            None => BatchBuilder::new(),
        };
        records.iter().for_each(|record| {
            batch.push(step.now.wall, Some(&record.key), record.value.as_deref())
        });
        self.logs.append(&self.cluster, step, log, batch.build());
        let shards = self.coordinators.of(topic).shard_logs();
        records
            .iter()
            .for_each(|record| shards.apply(shard, record, transaction.map(|(id, _)| id)));
    }

    fn answer_after(
        &mut self,
        step: &mut StepContext,
        topic: StateTopic,
        Answer { to, response, after }: Answer,
    ) {
        let behind = |log: &LogId| {
            self.logs.partitions.get(log).is_some_and(|p| p.log.high_watermark() < p.log.end())
        };
        let logs: Vec<LogId> = after
            .into_iter()
            .filter_map(|shard| self.cluster.shard_log(topic, shard))
            .filter(behind)
            .collect();
        if logs.is_empty() {
            return step.reply(to, response);
        }
        let answer = self.waiting.answers.reserve();
        let parts = logs.len();
        for log in logs {
            let end = self.logs.partitions[&log].log.end();
            self.logs.wait_at(log, end, Part { answer, topic: 0, partition: 0 });
        }
        let deadline =
            step.now.mono.after_ms(i64::from(self.cluster.config.groups.offsets_commit_timeout_ms));
        self.waiting.answers.wait(answer, to, response, parts, Some(deadline));
    }
}
