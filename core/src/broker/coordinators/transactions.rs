//! Requests and timers of the transaction coordinator, and the markers that end a transaction in
//! its partitions.

use crate::broker::coordinators::concurrent_transactions::TransactionRequest;
use crate::broker::coordinators::coordinator_lookup::Topics;
use crate::broker::coordinators::state::Coordinators;
use crate::broker::coordinators::state_topic::StateTopic;
use crate::broker::coordinators::{decisions, producer_ids, undecided_markers};
use crate::broker::metadata::state::Metadata;
use crate::broker::parts::Parts;
use crate::broker::peers::broker_requests;
use crate::broker::peers::pending_requests::RequestPurpose;
use crate::broker::remote::commit_links;
use crate::broker::reply::reply;
use crate::broker::step_context::StepContext;
use crate::cluster::topic_names;
use crate::ids::BrokerId;
use crate::ids::{LogId, Offset, ProducerId};
use crate::peer::message::PeerMessage;
use crate::record::commit_link::CommitLink;
use crate::transaction::{Id, Markers, Outcome, Partitions};
use crate::wire::{ErrorCode, Request, Response};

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
pub(crate) fn carry_out_transactions(parts: &mut Parts, step: &mut StepContext, outcome: Outcome) {
    decisions::carry_out(parts, step, StateTopic::Transactions, outcome.decision);
    outcome
        .markers
        .into_iter()
        .for_each(|markers| send_markers_once_committed(parts, step, markers));
}

/// Gives new producer ids to the transactional ids that wait for one.
pub(crate) fn give_producer_ids(parts: &mut Parts, step: &mut StepContext) {
    while parts.coordinators.transactions.wants_producer_id() {
        let Some(id) = parts.coordinators.producer_ids.take() else {
            return producer_ids::ask_for_producer_ids(
                &mut parts.metadata,
                &parts.metadata_log,
                &parts.lifecycle,
                &mut parts.logs,
                &mut parts.coordinators,
                step,
            );
        };

        let outcome = parts.coordinators.transactions.producer_id_given(step.now, ProducerId(id));
        carry_out_transactions(parts, step, outcome);
    }
}

pub(crate) fn answer_transaction_request(
    parts: &mut Parts,
    step: &mut StepContext,
    asked: TransactionRequest,
) {
    let outcome = decide_transaction_request(&parts.metadata, &mut parts.coordinators, step, asked);
    carry_out_transactions(parts, step, outcome);
    give_producer_ids(parts, step);
}

/// Answers the request that waits for the end of a transaction, if that has ended.
pub(crate) fn answer_after_transaction(parts: &mut Parts, step: &mut StepContext, id: &Id) {
    if !parts.coordinators.transactions.is_ending(id)
        && let Some(asked) = parts.coordinators.concurrent_transactions.take(id)
    {
        answer_transaction_request(parts, step, asked);
    }
}

/// Sends the markers whose decisions are committed now.
pub(crate) fn decisions_committed(
    parts: &mut Parts,
    step: &mut StepContext,
    log: LogId,
    high: Offset,
) {
    // A broker that is stopping leaves the markers to the next coordinator.
    while parts.logs.is_ready()
        && let Some(markers) = parts.coordinators.undecided_markers.next_committed(log, high)
    {
        send_markers(parts, step, log, &markers);
    }
}

/// Handles a leader's response to markers. Without one, they are sent again.
pub(crate) fn markers_answered(
    parts: &mut Parts,
    step: &mut StepContext,
    sent: &Markers,
    response: Option<Response>,
) {
    let Some(Response::WriteTxnMarkers(response)) = response else {
        return markers_written(parts, step, sent, &sent.partitions);
    };

    let mut written = Partitions::new();
    for topic in response.markers.into_iter().flat_map(|marker| marker.topics) {
        // A producer with a newer epoch has begun after the end of this transaction.
        let is_done = |code| matches!(code, ErrorCode::NONE | ErrorCode::INVALID_PRODUCER_EPOCH);
        let done = topic.partitions.iter().filter(|part| is_done(part.error_code));
        written.entry(topic.name).or_default().extend(done.map(|part| part.partition_index));
    }

    markers_written(parts, step, sent, &undecided_markers::without(&sent.partitions, &written));
}

/// Takes the committed block that this broker requested, and answers the waiting requests.
pub(crate) fn producer_ids_granted(
    parts: &mut Parts,
    step: &mut StepContext,
    first: i64,
    end: i64,
) {
    let Parts { metadata, metadata_log, lifecycle, logs, coordinators, .. } = parts;

    coordinators.producer_ids.asked = false;
    (coordinators.producer_ids.next, coordinators.producer_ids.end) = (first, end);
    while let Some(to) = coordinators.producer_ids.waiting.pop_front() {
        match coordinators.producer_ids.take() {
            Some(id) => reply(metadata, step, to, producer_ids::granted(id).into()),
            None => {
                coordinators.producer_ids.waiting.push_front(to);
                return producer_ids::ask_for_producer_ids(
                    metadata,
                    metadata_log,
                    lifecycle,
                    logs,
                    coordinators,
                    step,
                );
            }
        }
    }

    give_producer_ids(parts, step);
}

/// Handles transactions that have timed out, markers to send again, and ids that have expired.
pub(crate) fn wake_transactions(parts: &mut Parts, step: &mut StepContext) {
    if parts.coordinators.transactions.next_deadline().is_some_and(|at| at <= step.now.mono) {
        parts
            .coordinators
            .transactions
            .trust_clock(parts.lifecycle.clock_is_trusted(&parts.metadata, step.now));
        let outcome = parts.coordinators.transactions.on_wake(step.now);
        carry_out_transactions(parts, step, outcome);
    }

    wake_concurrent_transactions(parts, step);
}

/// Answers the requests that have waited long enough.
fn wake_concurrent_transactions(parts: &mut Parts, step: &mut StepContext) {
    let mut budget = EXPIRED_PER_WAKE;
    while let Some(asked) =
        parts.coordinators.concurrent_transactions.next_expired(step.now.mono, &mut budget)
    {
        answer_transaction_request(parts, step, asked);
    }
}

/// Sends markers once the decision about their transaction, which has just been appended, is
/// committed.
fn send_markers_once_committed(parts: &mut Parts, step: &mut StepContext, markers: Markers) {
    let Some(log) = parts.metadata.shard_log(StateTopic::Transactions, markers.shard) else {
        return;
    };
    let Some(partition) = parts.logs.partitions.get(&log) else { return };

    let end = partition.log.end();
    if partition.log.high_watermark() >= end {
        send_markers(parts, step, log, &markers);
    } else {
        parts.coordinators.undecided_markers.0.entry(log).or_default().push_back((end, markers));
    }
}

fn send_markers(parts: &mut Parts, step: &mut StepContext, log: LogId, markers: &Markers) {
    let coordinator_epoch = parts.logs.partitions.get(&log).map_or(-1, |shard| shard.epoch.0);
    let by_leader = undecided_markers::by_leader(&parts.metadata, markers);
    let mut existing = Partitions::new();

    for (topic, indexes) in by_leader.values().flatten() {
        existing.entry(topic.clone()).or_default().extend(indexes);
    }

    let deleted = undecided_markers::without(&markers.partitions, &existing);
    if !deleted.is_empty() || markers.partitions.is_empty() {
        let part = Markers { partitions: deleted, ..markers.clone() };
        markers_written(parts, step, &part, &Partitions::new());
    }

    let links = commit_links::of(&parts.metadata, &parts.coordinators.transactions, markers);
    for (leader, partitions) in by_leader {
        let links = commit_links::among(&parts.metadata, &links, &partitions);
        let part = Markers { partitions, ..markers.clone() };
        let sent = leader.and_then(|to| send_to(parts, step, to, &part, coordinator_epoch, links));

        if sent.is_none() {
            markers_written(parts, step, &part, &part.partitions);
        }
    }
}

/// Sends markers to the leader of their partitions. Returns `None` if too many requests wait.
fn send_to(
    parts: &mut Parts,
    step: &mut StepContext,
    leader: BrokerId,
    markers: &Markers,
    coordinator_epoch: i32,
    links: Vec<(LogId, CommitLink)>,
) -> Option<()> {
    let Parts { metadata, lifecycle, broker_requests: requests, .. } = parts;

    let request = undecided_markers::request(markers, coordinator_epoch).into();
    let frame = broker_requests::encode(metadata, &request)?;
    let purpose = RequestPurpose::Markers(markers.clone());
    let id = broker_requests::await_response(metadata, lifecycle, requests, step, leader, purpose)
        .ok()?;

    let message = match links.is_empty() {
        true => PeerMessage::Request { id, frame },
        false => PeerMessage::LinkedMarkers { id, frame, links },
    };
    step.send(leader, message);
    Some(())
}

fn markers_written(parts: &mut Parts, step: &mut StepContext, sent: &Markers, failed: &Partitions) {
    let outcome = parts.coordinators.transactions.markers_done(step.now, sent, failed);
    carry_out_transactions(parts, step, outcome);
    answer_after_transaction(parts, step, &sent.transactional_id);
}
