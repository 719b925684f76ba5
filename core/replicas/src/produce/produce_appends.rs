//! The appends of a produce request: each batch is validated against its partition and its
//! producer, appended, and acknowledged once it is durable (Kafka: `ReplicaManager.appendRecords`).

use std::collections::BTreeMap;

use quipu_base::caller::Client;
use quipu_base::config::min_isr::TooFew;
use quipu_base::topic_names;
use quipu_lanes::log_dirs::LogDir;
use quipu_log::replica::Role;
use quipu_log::replica::refused_batches::Sequence;
use quipu_metadata::Metadata;
use quipu_metadata::cluster::api_error::ApiError;
use quipu_protocol::ids::{LogId, Offset, TopicId};
use quipu_protocol::producer_state::{Admission, last_sequence};
use quipu_protocol::quoted::quoted;
use quipu_protocol::record::check::{Refused, RefusedKind};
use quipu_protocol::record::{Batch, BatchHeader};
use quipu_protocol::time::{Instant, Timestamp};
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::produce::{
    BatchIndexAndErrorMessage, PartitionProduceResponse, ProduceResponse, TopicProduceResponse,
};
use quipu_step::interface::Produce;
use quipu_step::request_context::RequestContext;
use quipu_step::step_context::StepContext;

use crate::Replicas;
use crate::disks::disk_budget::Writer;
use crate::produce::produce_acks::{ALL, Waits, acknowledge};
use crate::waiting::delayed_answers::AnswerPart;

/// The client id of Kafka's admin client, which may write to internal topics.
const ADMIN_CLIENT: &str = "__admin_client";

/// The partitions of a request whose batches are refused, each with the error.
pub type Refusals = BTreeMap<(String, i32), ApiError>;

type Verdict = Result<(LogId, Placed), ApiError>;

/// The partition that a batch is for, and what its request says about it.
#[derive(Clone, Copy)]
struct Target<'a> {
    from: &'a Client,
    topic: &'a str,
    index: i32,
    acks: i16,
    /// True if the request names a transaction.
    in_transaction: bool,
    /// Why the request or this partition is refused, if it is.
    refusal: Option<&'a ApiError>,
}

/// The position of a batch in the log.
struct Placed {
    base: Offset,
    end: Offset,
    /// The broker's timestamp, if the topic uses log append time; else -1.
    appended_at: i64,
}

impl Replicas {
    /// Handles a produce request. The batches for the partitions in `refused` are not appended.
    pub fn append_records(
        &mut self,
        context: RequestContext,
        metadata: &Metadata,
        request: Produce,
        refused: &Refusals,
    ) {
        let acks = request.acks;
        let timeout_ms = i64::from(request.timeout_ms);
        let in_transaction = request.transactional_id.is_some();
        let refusal = refuse_request(metadata, self, acks, in_transaction);
        let answer = self.answers.reserve();
        let mut response = ProduceResponse::default();
        response.responses.reserve_exact(request.topics.len());
        let mut waits = Vec::with_capacity(request.topics.len());

        self.tails.arrive(Some(request.frame_bytes));
        for (t, topic) in request.topics.into_iter().enumerate() {
            let mut results = Vec::with_capacity(topic.partitions.len());
            for (p, (index, batch)) in topic.partitions.into_iter().enumerate() {
                let target = Target {
                    from: context.client,
                    topic: &topic.name,
                    index,
                    acks,
                    in_transaction,
                    refusal: refusal.as_ref().or_else(|| refusal_of(refused, &topic.name, index)),
                };
                let verdict = append_checked(metadata, self, context.step, target, batch);

                if let Ok(Ok((log, placed))) = &verdict {
                    waits.push((*log, placed.end, AnswerPart { answer, topic: t, partition: p }));
                }

                let by_id = |refusal| error_by_id(topic.id, &topic.name, refusal);
                results.push(match verdict {
                    Ok(verdict) => partition_result(metadata, self, index, verdict.map_err(by_id)),
                    Err(refused) => refused_batch(index, refused),
                });
            }

            response.responses.push(TopicProduceResponse {
                name: topic.name,
                topic_id: topic.id.unwrap_or_default(),
                partition_responses: results,
            });
        }
        self.tails.arrive(None);

        let waits = Waits { answer, acks, timeout_ms, batches: waits };
        acknowledge(context, metadata, self, response, waits);
    }
}

fn refusal_of<'a>(refused: &'a Refusals, topic: &str, index: i32) -> Option<&'a ApiError> {
    if refused.is_empty() { None } else { refused.get(&(topic.to_owned(), index)) }
}

/// Returns the position of a batch that an idempotent producer has sent before, or an error if
/// the batch does not follow the producer's last one.
fn known_already(
    metadata: &Metadata,
    replicas: &mut Replicas,
    now: Instant,
    log: LogId,
    batch: &BatchHeader,
) -> Result<Option<Placed>, ApiError> {
    let partition = &replicas.partitions[&log];
    let Some(sequence) = Sequence::of(&partition.topic, log.partition, batch) else {
        return Ok(None);
    };

    let first = batch.base_sequence;
    let who = || format!("producer {} (epoch {})", batch.producer_id, batch.producer_epoch);

    let is_forgotten = || {
        replicas.forgotten.includes(
            metadata.image(),
            &partition.topic,
            &partition.forgotten,
            batch.producer_id,
        )
    };
    let admission = match partition.log.producers().check(batch) {
        Admission::Midway if !is_forgotten() => Admission::OutOfOrder { expected: 0 },
        other => other,
    };

    let last_marker = partition.log.producers().transactions().last_marker_of(batch.producer_id);
    let has_ended = |offset: Offset| last_marker.is_some_and(|marker| marker.offset > offset);

    match admission {
        Admission::Next => Ok(None),
        Admission::Midway => match replicas.gaps.before(now, sequence, first) {
            Some(missing) => Err(behind_refused(&who(), first, missing)),
            None => Ok(None),
        },
        // No producer waits for a retry after it has ended the transaction. So these may be new
        // records, from a second producer with this epoch.
        Admission::Duplicate(past) if has_ended(past.last_offset) => Err((
            ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER,
            format!(
                "{} sent sequence {first} to {partition}, where a transaction that has ended used \
                 it. Abort, or start the producer again",
                who()
            ),
        )),
        Admission::Duplicate(past) => {
            let appended_at = appended_at(batch, past.timestamp);
            Ok(Some(Placed { base: past.base_offset, end: past.last_offset + 1, appended_at }))
        }
        Admission::OutOfOrder { expected }
            if replicas.gaps.has_made(now, sequence, expected, first) =>
        {
            Err(behind_refused(&who(), first, expected))
        }
        Admission::OutOfOrder { expected } => Err((
            ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER,
            format!("{} sent sequence {first} to {partition}; {expected} is next", who()),
        )),
        Admission::Fenced { current } => Err((
            ErrorCode::INVALID_PRODUCER_EPOCH,
            format!("{} is fenced: a producer with epoch {current} has written since", who()),
        )),
    }
}

fn partition_result(
    metadata: &Metadata,
    replicas: &Replicas,
    index: i32,
    verdict: Verdict,
) -> PartitionProduceResponse {
    match verdict {
        Ok((log, placed)) => PartitionProduceResponse {
            index,
            base_offset: placed.base.0,
            log_append_time_ms: placed.appended_at,
            log_start_offset: metadata.image().remote().log_start(&replicas.partitions[&log].log).0,
            ..Default::default()
        },
        Err((error_code, why)) => PartitionProduceResponse {
            index,
            error_code,
            base_offset: -1,
            error_message: Some(why),
            ..Default::default()
        },
    }
}

/// Validates what the connection has checked: a batch, or why it is damaged. That is an error of
/// its own, unless the whole request is refused.
fn append_checked(
    metadata: &Metadata,
    replicas: &mut Replicas,
    step: &mut StepContext,
    target: Target<'_>,
    batch: Result<Batch, Refused>,
) -> Result<Verdict, Refused> {
    let validated = match (batch, target.refusal) {
        (Ok(batch), _) => Ok(append_in_sequence(metadata, replicas, step, target, batch)),
        (Err(refused), Some(refusal))
            if !matches!(refused.kind, RefusedKind::Denied | RefusedKind::Transactional) =>
        {
            Ok(Err(refusal.clone()))
        }
        (Err(refused), _) => Err(refused),
    };

    if !matches!(validated, Ok(Ok(_)))
        && let Some(topic) = metadata.image().topic(target.topic)
    {
        replicas.counters.produced.entry(topic.id).or_default().refused += 1;
    }

    validated
}

/// Appends a batch or refuses it. Remembers the sequence number of a batch that was refused
/// with a retriable error: the producer has already sent the batches that follow it
/// ([`quipu_log::replica::refused_batches`]).
fn append_in_sequence(
    metadata: &Metadata,
    replicas: &mut Replicas,
    step: &mut StepContext,
    target: Target<'_>,
    batch: Batch,
) -> Verdict {
    let first = batch.header().base_sequence;
    let last = last_sequence(batch.header());
    let sequence = Sequence::of(target.topic, target.index, batch.header());
    let verdict = match target.refusal {
        Some(refusal) => Err(refusal.clone()),
        None => validate_and_append(metadata, replicas, step, target, batch),
    };

    match (sequence, &verdict) {
        (Some(sequence), Ok(_)) => replicas.gaps.appended(sequence, last),
        (Some(sequence), Err((code, _))) if code.retriable() => {
            replicas.gaps.refused(step.now.mono, sequence, first);
        }
        _ => {}
    }

    verdict
}

fn refuse_request(
    metadata: &Metadata,
    replicas: &Replicas,
    acks: i16,
    transactional: bool,
) -> Option<ApiError> {
    if !matches!(acks, -1..=1) {
        return Some((
            ErrorCode::INVALID_REQUIRED_ACKS,
            format!("acks is {acks}; it must be 0, 1 or -1 (all)"),
        ));
    }

    if transactional && acks != ALL {
        let why = "a transaction needs acks=all: with fewer, a failover could lose a part of it";
        return Some((ErrorCode::INVALID_REQUIRED_ACKS, why.into()));
    }

    replicas.disk_is_low(metadata).then(|| nearly_full(replicas.dirs.fullest()))
}

fn nearly_full(dir: &LogDir) -> ApiError {
    let why = format!(
        "the disk is nearly full: {} bytes are free; free some space on the broker",
        dir.free
    );
    (ErrorCode::KAFKA_STORAGE_ERROR, why)
}

fn validate_and_append(
    metadata: &Metadata,
    replicas: &mut Replicas,
    step: &mut StepContext,
    target: Target<'_>,
    batch: Batch,
) -> Verdict {
    let log = writable(metadata, replicas, target)?;
    if batch.header().is_transactional() && !target.in_transaction {
        let why = "the batch belongs to a transaction that the request does not name";
        return Err((ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED, why.into()));
    }

    let transactions = replicas.partitions[&log].log.producers().transactions();
    if !batch.header().is_transactional()
        && transactions.open_of(batch.header().producer_id).is_some()
    {
        let why = "the batch belongs to no transaction, but its producer has an open one in this \
                   partition";
        step.warn(format!("refused a batch of producer {}: {why}", batch.header().producer_id.0));
        return Err((ErrorCode::INVALID_TXN_STATE, why.into()));
    }

    if let Some(placed) = known_already(metadata, replicas, step.now.mono, log, batch.header())? {
        return Ok((log, placed));
    }

    if !replicas.has_room(metadata, log, || Writer::InSync, batch.size()) {
        replicas.measure_again(step.now.mono, log);
        return Err(nearly_full(replicas.dir_of(log)));
    }

    let batch = match step.corrected_wall.filter(|_| batch.header().is_log_append_time()) {
        Some(max_timestamp) => batch.with_header(BatchHeader { max_timestamp, ..*batch.header() }),
        None => batch,
    };

    let appended_at = appended_at(batch.header(), batch.header().max_timestamp);
    let counted = replicas.counters.produced.entry(log.topic).or_default();
    counted.batches += 1;
    counted.records += batch.header().count as u64;
    counted.bytes += batch.size() as u64;
    let appended = replicas.append(metadata, step, log, batch);

    Ok((log, Placed { base: appended.base, end: appended.end, appended_at }))
}

fn writable(
    metadata: &Metadata,
    replicas: &Replicas,
    target: Target<'_>,
) -> Result<LogId, ApiError> {
    let Target { from, topic, index, acks, .. } = target;
    let unknown = || {
        let why = format!("there is no partition {}-{index}", quoted(topic));
        (ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, why)
    };
    let state = metadata.image().topic(topic).ok_or_else(unknown)?;

    usize::try_from(index).ok().and_then(|i| state.partitions.get(i)).ok_or_else(unknown)?;
    if topic_names::stores_state(topic, &state.configs) && from.client_id != ADMIN_CLIENT {
        return Err((ErrorCode::INVALID_TOPIC_EXCEPTION, format!("only brokers write to {topic}")));
    }

    let log = LogId { topic: state.id, partition: index };
    let min_isr = metadata.min_isr(log);
    let enough = match &replicas.surely_led(metadata, log)?.role {
        Role::Leads(leading) if acks == ALL => leading.check_isr(min_isr),
        _ => Ok(()),
    };

    let dir = replicas.dir_of(log);
    match enough {
        Ok(()) if dir.is_low(metadata.config()) => Err(nearly_full(dir)),
        Ok(()) => Ok(log),
        Err(TooFew { in_sync, needed }) => {
            let why = format!(
                "{topic}-{index} has {in_sync} in-sync replica(s), min.insync.replicas is \
                 {needed}"
            );
            Err((ErrorCode::NOT_ENOUGH_REPLICAS, why))
        }
    }
}

/// Returns the broker's timestamp of a batch for the response, or -1 if timestamps are the
/// producer's.
fn appended_at(batch: &BatchHeader, stored: Timestamp) -> i64 {
    if batch.is_log_append_time() { stored.0 } else { -1 }
}

/// Returns the error for a batch behind a gap that this broker has caused. The producer must send
/// both batches again, and must not get an out-of-order error.
fn behind_refused(who: &str, first: i32, missing: i32) -> ApiError {
    let why = format!(
        "{who} sent sequence {first} after sequence {missing}, which this broker has just \
         refused; send both again, in order"
    );
    (ErrorCode::LEADER_NOT_AVAILABLE, why)
}

fn refused_batch(index: i32, refused: Refused) -> PartitionProduceResponse {
    let record_errors =
        refused.record_errors.iter().map(|(batch_index, message)| BatchIndexAndErrorMessage {
            batch_index: *batch_index,
            batch_index_error_message: message.clone(),
        });

    PartitionProduceResponse {
        index,
        error_code: ErrorCode(refused.code()),
        base_offset: -1,
        record_errors: record_errors.collect(),
        error_message: Some(refused.message),
        ..Default::default()
    }
}

/// Returns the error for a batch whose topic was named by id: if no topic has that id, the error is
/// about the id.
fn error_by_id(id: Option<TopicId>, name: &str, refusal: ApiError) -> ApiError {
    let (code, why) = refusal;

    match id {
        Some(id) if name.is_empty() && code == ErrorCode::UNKNOWN_TOPIC_OR_PARTITION => {
            (ErrorCode::UNKNOWN_TOPIC_ID, format!("there is no topic with id {id}"))
        }
        _ => (code, why),
    }
}
