//! Decisions of coordinators: their records are appended, and their answers wait until those are
//! committed, for `offsets.commit.timeout.ms` at most.

use quipu_base::status::EventKind;
use quipu_metadata::Metadata;
use quipu_metadata::cache::state_topic::StateTopic;
use quipu_protocol::ids::ProducerId;
use quipu_protocol::record::Batch;
use quipu_protocol::record::build::BatchBuilder;
use quipu_protocol::time::Timestamp;
use quipu_protocol::wire::messages::write_txn_markers::WriteTxnMarkersResponse;
use quipu_protocol::wire::{ErrorCode, Response};
use quipu_replicas::CommitWait;

use crate::Coordinators;
use crate::coordinator::{Answer, CoordinatorRecord, Decision};
use crate::runtime::node::Node;

/// The size in bytes at which a batch ends, so that batches are not much larger than those that
/// clients may send.
const FULL_BATCH_BYTES: usize = 512 << 10;

/// The sequence number of batches that a coordinator writes for a producer.
const NO_SEQUENCE: i32 = -1;

impl Coordinators {
    /// Appends and applies the records of a decision. Its answers wait until the records are
    /// committed.
    pub(crate) fn carry_out(&mut self, node: &mut Node, topic: StateTopic, decision: Decision) {
        let metadata = node.metadata;
        decision.warnings.into_iter().for_each(|warning| node.step.warn(warning));
        for line in decision.rebalances {
            node.step.note_event(EventKind::Rebalance, None, line.clone());
            node.step.audit().rebalanced(line);
        }

        let producer = decision.transaction.map(|(id, _)| id);
        let mut records = decision.records.into_iter().peekable();

        while let Some((shard, first)) = records.next() {
            let mut bytes = first.bytes();
            let mut batch = vec![first];
            while batch.len() < metadata.bounds().records_in_a_batch
                && bytes < FULL_BATCH_BYTES
                && let Some((_, record)) = records.next_if(|(next, _)| *next == shard)
            {
                bytes += record.bytes();
                batch.push(record);
            }

            let log =
                metadata.shard_log(topic, shard).expect("records of a shard that is led here");
            let built =
                build_batch(metadata, node.step.now.wall, topic, decision.transaction, &batch);
            let end = node.replicas.append(metadata, node.step, log, built).end;

            let shards = self.of(topic).shard_logs();
            shards.appended(shard, end);
            batch.iter().for_each(|record| shards.apply(shard, record, producer));
        }

        decision.replies.into_iter().for_each(|answer| answer_after(node, topic, answer));
    }
}

fn build_batch(
    metadata: &Metadata,
    now: Timestamp,
    topic: StateTopic,
    transaction: Option<(ProducerId, i16)>,
    records: &[CoordinatorRecord],
) -> Batch {
    let mut batch = match transaction {
        Some((id, epoch)) => BatchBuilder::new().producer(id, epoch, NO_SEQUENCE).transactional(),
        None => BatchBuilder::new(),
    };
    if topic == StateTopic::GroupOffsets {
        batch = batch.compression(metadata.config().groups.offsets_codec, None);
    }

    records.iter().for_each(|record| batch.push(now, Some(&record.key), record.value.as_deref()));
    batch.build()
}

fn answer_after(node: &mut Node, topic: StateTopic, answer: Answer) {
    let Node { metadata, replicas, step } = node;
    let Answer { to, response, after } = answer;
    let logs = after.into_iter().filter_map(|shard| metadata.shard_log(topic, shard)).collect();
    let deadline =
        step.now.mono.after_ms(i64::from(metadata.config().groups.offsets_commit_timeout_ms));

    let waiting = CommitWait { to, response, logs, deadline, take_back: taken_back };
    replicas.answer_once_committed(metadata, step, waiting);
}

/// Replaces a response that reports something that was not committed. Returns `None` if it is not
/// from a coordinator, and not about markers.
pub(crate) fn taken_back(response: Response, error: ErrorCode) -> Option<Response> {
    match response {
        Response::InitProducerId(_)
        | Response::AddPartitionsToTxn(_)
        | Response::AddOffsetsToTxn(_)
        | Response::EndTxn(_)
        | Response::DescribeTransactions(_)
        | Response::ListTransactions(_) => crate::transaction::taken_back(response, error),
        Response::WriteTxnMarkers(markers) => Some(markers_not_written(markers).into()),
        of_groups => crate::group::taken_back(of_groups, error),
    }
}

/// The coordinator of the transaction sends all markers again. Those that were written are not
/// written twice.
fn markers_not_written(mut response: WriteTxnMarkersResponse) -> WriteTxnMarkersResponse {
    let topics = response.markers.iter_mut().flat_map(|marker| &mut marker.topics);
    for partition in topics.flat_map(|topic| &mut topic.partitions) {
        partition.error_code = ErrorCode::NOT_LEADER_OR_FOLLOWER;
    }
    response
}
