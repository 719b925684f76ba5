//! Requests and timers of the transaction coordinator, and the markers that end a transaction in
//! its partitions.

use quipu_metadata::Metadata;
use quipu_metadata::cache::state_topic::StateTopic;
use quipu_metadata::cluster::topic_names;
use quipu_protocol::ids::{BrokerId, LogId, Offset, ProducerId};
use quipu_protocol::record::commit_link::CommitLink;
use quipu_protocol::wire::{ErrorCode, Request, Response};
use quipu_replicas::Replicas;
use quipu_step::peer::message::PeerMessage;
use quipu_step::reply::reply;
use quipu_step::step_context::StepContext;

use crate::Coordinators;
use crate::peer_requests::broker_requests;
use crate::peer_requests::broker_requests::RequestPurpose;
use crate::runtime::concurrent_transactions::TransactionRequest;
use crate::runtime::coordinator_lookup::Topics;
use crate::runtime::{commit_links, decisions, producer_ids, undecided_markers};
use crate::transaction::{Id, Markers, Outcome, Partitions};

/// The most requests that are answered in one wake because they have waited long enough.
const EXPIRED_PER_WAKE: usize = 256;

/// Decides a request for the transaction coordinator. The caller carries out the outcome.
pub(crate) fn decide_transaction_request(
    metadata: &Metadata,
    coordinators: &mut Coordinators,
    step: &StepContext,
    asked: TransactionRequest,
) -> Outcome {
    let TransactionRequest { to, version_flags, request } = asked;
    if let Some(topic) = metadata.image().topic(topic_names::TRANSACTION_STATE) {
        let limit = metadata.topic_config(topic.id).max_message_bytes;
        coordinators.transactions.limit_records(limit as usize);
    }

    let transactions = &mut coordinators.transactions;
    let topics = Topics(metadata.image());
    match request {
        Request::InitProducerId(r) => transactions.init_producer_id(step.now, to, version_flags, r),
        Request::AddPartitionsToTxn(r) => {
            transactions.add_partitions_to_txn(step.now, to, version_flags, r, &topics)
        }
        Request::AddOffsetsToTxn(r) => {
            let shard = coordinators.groups.shard_of(&r.group_id);
            let stored_in = (topic_names::GROUP_OFFSETS, shard);
            transactions.add_offsets_to_txn(step.now, to, version_flags, &r, stored_in)
        }
        Request::EndTxn(r) => transactions.end_txn(step.now, to, version_flags, r),
        Request::DescribeTransactions(r) => transactions.describe(to, r),
        other => panic!("{} is not for the transaction coordinator", other.key().name()),
    }
}

/// Appends and applies the records of an outcome. Its answers and markers wait until the
/// records are committed.
pub(crate) fn carry_out_transactions(
    metadata: &Metadata,
    replicas: &mut Replicas,
    coordinators: &mut Coordinators,
    step: &mut StepContext,
    outcome: Outcome,
) {
    decisions::carry_out(
        metadata,
        replicas,
        coordinators,
        step,
        StateTopic::Transactions,
        outcome.decision,
    );
    outcome.markers.into_iter().for_each(|markers| {
        send_markers_once_committed(metadata, replicas, coordinators, step, markers)
    });
}

/// Gives new producer ids to the transactional ids that wait for one.
pub(crate) fn give_producer_ids(
    metadata: &Metadata,
    replicas: &mut Replicas,
    coordinators: &mut Coordinators,
    step: &mut StepContext,
) {
    while coordinators.transactions.wants_producer_id() {
        let Some(id) = coordinators.producer_ids.take() else {
            return producer_ids::ask_for_producer_ids(metadata, coordinators);
        };

        let outcome = coordinators.transactions.producer_id_given(step.now, ProducerId(id));
        carry_out_transactions(metadata, replicas, coordinators, step, outcome);
    }
}

pub(crate) fn answer_transaction_request(
    metadata: &Metadata,
    replicas: &mut Replicas,
    coordinators: &mut Coordinators,
    step: &mut StepContext,
    asked: TransactionRequest,
) {
    let outcome = decide_transaction_request(metadata, coordinators, step, asked);
    carry_out_transactions(metadata, replicas, coordinators, step, outcome);
    give_producer_ids(metadata, replicas, coordinators, step);
}

/// Answers the request that waits for the end of a transaction, if that has ended.
pub(crate) fn answer_after_transaction(
    metadata: &Metadata,
    replicas: &mut Replicas,
    coordinators: &mut Coordinators,
    step: &mut StepContext,
    id: &Id,
) {
    if !coordinators.transactions.is_ending(id)
        && let Some(asked) = coordinators.concurrent_transactions.take(id)
    {
        answer_transaction_request(metadata, replicas, coordinators, step, asked);
    }
}

/// Sends the markers whose decisions are committed now.
pub(crate) fn decisions_committed(
    metadata: &Metadata,
    replicas: &mut Replicas,
    coordinators: &mut Coordinators,
    step: &mut StepContext,
    log: LogId,
    high: Offset,
) {
    // A broker that is stopping leaves the markers to the next coordinator.
    while metadata.is_ready()
        && let Some(markers) = coordinators.undecided_markers.next_committed(log, high)
    {
        send_markers(metadata, replicas, coordinators, step, log, &markers);
    }
}

/// Handles a leader's response to markers. Without one, they are sent again.
pub(crate) fn markers_answered(
    metadata: &Metadata,
    replicas: &mut Replicas,
    coordinators: &mut Coordinators,
    step: &mut StepContext,
    sent: &Markers,
    response: Option<Response>,
) {
    let Some(Response::WriteTxnMarkers(response)) = response else {
        return markers_written(metadata, replicas, coordinators, step, sent, &sent.partitions);
    };

    let mut written = Partitions::new();
    for topic in response.markers.into_iter().flat_map(|marker| marker.topics) {
        // A producer with a newer epoch has begun after the end of this transaction.
        let is_done = |code| matches!(code, ErrorCode::NONE | ErrorCode::INVALID_PRODUCER_EPOCH);
        let done = topic.partitions.iter().filter(|part| is_done(part.error_code));
        written.entry(topic.name).or_default().extend(done.map(|part| part.partition_index));
    }

    markers_written(
        metadata,
        replicas,
        coordinators,
        step,
        sent,
        &undecided_markers::without(&sent.partitions, &written),
    );
}

/// Takes the committed block that this broker requested, and answers the waiting requests.
pub(crate) fn producer_ids_granted(
    metadata: &Metadata,
    replicas: &mut Replicas,
    coordinators: &mut Coordinators,
    step: &mut StepContext,
    first: i64,
    end: i64,
) {
    coordinators.producer_ids.asked = false;
    (coordinators.producer_ids.next, coordinators.producer_ids.end) = (first, end);
    while let Some(to) = coordinators.producer_ids.waiting.pop_front() {
        match coordinators.producer_ids.take() {
            Some(id) => reply(metadata, step, to, producer_ids::granted(id).into()),
            None => {
                coordinators.producer_ids.waiting.push_front(to);
                return producer_ids::ask_for_producer_ids(metadata, coordinators);
            }
        }
    }

    give_producer_ids(metadata, replicas, coordinators, step);
}

/// Handles transactions that have timed out, markers to send again, and ids that have expired.
pub(crate) fn wake_transactions(
    metadata: &Metadata,
    replicas: &mut Replicas,
    coordinators: &mut Coordinators,
    step: &mut StepContext,
) {
    if coordinators.transactions.next_deadline().is_some_and(|at| at <= step.now.mono) {
        coordinators.transactions.trust_clock(step.is_clock_trusted);
        let outcome = coordinators.transactions.on_wake(step.now);
        carry_out_transactions(metadata, replicas, coordinators, step, outcome);
    }

    wake_concurrent_transactions(metadata, replicas, coordinators, step);
}

/// Answers the requests that have waited long enough.
fn wake_concurrent_transactions(
    metadata: &Metadata,
    replicas: &mut Replicas,
    coordinators: &mut Coordinators,
    step: &mut StepContext,
) {
    let mut budget = EXPIRED_PER_WAKE;
    while let Some(asked) =
        coordinators.concurrent_transactions.next_expired(step.now.mono, &mut budget)
    {
        answer_transaction_request(metadata, replicas, coordinators, step, asked);
    }
}

/// Sends markers once the decision about their transaction, which has just been appended, is
/// committed.
fn send_markers_once_committed(
    metadata: &Metadata,
    replicas: &mut Replicas,
    coordinators: &mut Coordinators,
    step: &mut StepContext,
    markers: Markers,
) {
    let Some(log) = metadata.shard_log(StateTopic::Transactions, markers.shard) else {
        return;
    };
    let Some(partition) = replicas.get(log) else { return };

    let end = partition.log.end();
    if partition.log.high_watermark() >= end {
        send_markers(metadata, replicas, coordinators, step, log, &markers);
    } else {
        coordinators.undecided_markers.0.entry(log).or_default().push_back((end, markers));
    }
}

fn send_markers(
    metadata: &Metadata,
    replicas: &mut Replicas,
    coordinators: &mut Coordinators,
    step: &mut StepContext,
    log: LogId,
    markers: &Markers,
) {
    let coordinator_epoch = replicas.get(log).map_or(-1, |shard| shard.epoch.0);
    let by_leader = undecided_markers::by_leader(metadata, markers);
    let mut existing = Partitions::new();

    for (topic, indexes) in by_leader.values().flatten() {
        existing.entry(topic.clone()).or_default().extend(indexes);
    }

    let deleted = undecided_markers::without(&markers.partitions, &existing);
    if !deleted.is_empty() || markers.partitions.is_empty() {
        let part = Markers { partitions: deleted, ..markers.clone() };
        markers_written(metadata, replicas, coordinators, step, &part, &Partitions::new());
    }

    let links = commit_links::of(metadata, &coordinators.transactions, markers);
    for (leader, partitions) in by_leader {
        let links = commit_links::among(metadata, &links, &partitions);
        let part = Markers { partitions, ..markers.clone() };
        let sent = leader.and_then(|to| {
            send_to(metadata, coordinators, step, to, &part, coordinator_epoch, links)
        });

        if sent.is_none() {
            markers_written(metadata, replicas, coordinators, step, &part, &part.partitions);
        }
    }
}

/// Sends markers to the leader of their partitions. Returns `None` if too many requests wait.
fn send_to(
    metadata: &Metadata,
    coordinators: &mut Coordinators,
    step: &mut StepContext,
    leader: BrokerId,
    markers: &Markers,
    coordinator_epoch: i32,
    links: Vec<(LogId, CommitLink)>,
) -> Option<()> {
    let request = undecided_markers::request(markers, coordinator_epoch).into();
    let frame = broker_requests::encode(metadata, &request)?;
    let purpose = RequestPurpose::Markers(markers.clone());
    let id = broker_requests::await_response(
        metadata,
        &mut coordinators.requests,
        step,
        leader,
        purpose,
    )
    .ok()?;

    let message = match links.is_empty() {
        true => PeerMessage::Request { id, frame },
        false => PeerMessage::LinkedMarkers { id, frame, links },
    };
    step.send(leader, message);
    Some(())
}

fn markers_written(
    metadata: &Metadata,
    replicas: &mut Replicas,
    coordinators: &mut Coordinators,
    step: &mut StepContext,
    sent: &Markers,
    failed: &Partitions,
) {
    let outcome = coordinators.transactions.markers_done(step.now, sent, failed);
    carry_out_transactions(metadata, replicas, coordinators, step, outcome);
    answer_after_transaction(metadata, replicas, coordinators, step, &sent.transactional_id);
}
