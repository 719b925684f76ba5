//! Decisions of coordinators: their records are appended, and their answers wait until those are
//! committed, for `offsets.commit.timeout.ms` at most.

use crate::broker::coordinators::state_topic::StateTopic;
use crate::broker::history::EventKind;
use crate::broker::metadata::state::Metadata;
use crate::broker::partitions::logs::Logs;
use crate::broker::parts::Parts;
use crate::broker::reply::reply;
use crate::broker::step_context::StepContext;
use crate::broker::waiting::delayed_answers::AnswerPart;
use crate::broker::waiting::state::DelayedRequests;
use crate::coordinator::{Answer, CoordinatorRecord, Decision};
use crate::ids::{LogId, ProducerId};
use crate::record::build::BatchBuilder;

/// The size in bytes at which a batch ends, so that batches are not much larger than those that
/// clients may send.
const FULL_BATCH_BYTES: usize = 512 << 10;

/// The sequence number of batches that a coordinator writes for a producer.
const NO_SEQUENCE: i32 = -1;

/// Appends and applies the records of a decision. Its answers wait until the records are
/// committed.
pub(crate) fn carry_out(
    parts: &mut Parts,
    step: &mut StepContext,
    topic: StateTopic,
    decision: Decision,
) {
    decision.warnings.into_iter().for_each(|warning| step.warn(warning));
    for line in decision.rebalances {
        step.note_event(EventKind::Rebalance, None, line.clone());
        step.audit().rebalanced(line);
    }

    let mut records = decision.records.into_iter().peekable();

    while let Some((shard, first)) = records.next() {
        let mut bytes = first.bytes();
        let mut batch = vec![first];
        while batch.len() < parts.metadata.bounds().records_in_a_batch
            && bytes < FULL_BATCH_BYTES
            && let Some((_, record)) = records.next_if(|(next, _)| *next == shard)
        {
            bytes += record.bytes();
            batch.push(record);
        }

        append_records(parts, step, topic, shard, decision.transaction, batch);
    }

    decision.replies.into_iter().for_each(|answer| {
        answer_after(&parts.metadata, &mut parts.logs, &mut parts.waiting, step, topic, answer)
    });
}

fn append_records(
    parts: &mut Parts,
    step: &mut StepContext,
    topic: StateTopic,
    shard: i32,
    transaction: Option<(ProducerId, i16)>,
    records: Vec<CoordinatorRecord>,
) {
    let log = parts.metadata.shard_log(topic, shard).expect("records of a shard that is led here");
    let mut batch = match transaction {
        Some((id, epoch)) => BatchBuilder::new().producer(id, epoch, NO_SEQUENCE).transactional(),
        None => BatchBuilder::new(),
    };
    if topic == StateTopic::GroupOffsets {
        batch = batch.compression(parts.metadata.config().groups.offsets_codec, None);
    }

    records
        .iter()
        .for_each(|record| batch.push(step.now.wall, Some(&record.key), record.value.as_deref()));
    let end = parts.logs.append(&parts.metadata, step, log, batch.build()).end;
    let shards = parts.coordinators.of(topic).shard_logs();

    shards.appended(shard, end);
    records.iter().for_each(|record| shards.apply(shard, record, transaction.map(|(id, _)| id)));
}

fn answer_after(
    metadata: &Metadata,
    logs: &mut Logs,
    waiting: &mut DelayedRequests,
    step: &mut StepContext,
    topic: StateTopic,
    answer: Answer,
) {
    let Answer { to, response, after } = answer;
    let behind = |log: &LogId| {
        logs.partitions.get(log).is_some_and(|p| p.log.high_watermark() < p.log.end())
    };
    let uncommitted: Vec<LogId> = after
        .into_iter()
        .filter_map(|shard| metadata.shard_log(topic, shard))
        .filter(behind)
        .collect();
    if uncommitted.is_empty() {
        return reply(metadata, step, to, response);
    }

    let answer = waiting.answers.reserve();
    let count = uncommitted.len();
    for log in uncommitted {
        let end = logs.partitions[&log].log.end();
        logs.wait_at(log, end, AnswerPart { answer, topic: 0, partition: 0 });
    }

    let deadline =
        step.now.mono.after_ms(i64::from(metadata.config().groups.offsets_commit_timeout_ms));
    waiting.answers.wait(answer, to, response, count, Some(deadline));
}
