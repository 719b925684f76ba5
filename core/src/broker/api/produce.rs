//! Produce: check each batch against its partition and its producer, append it, and answer once it
//! is durable.

use std::collections::BTreeMap;

use crate::broker::api::topic_ids::told_by_id;
use crate::broker::cluster::Cluster;
use crate::broker::interface::{Caller, Client, Produce};
use crate::broker::logs::Logs;
use crate::broker::step_context::StepContext;
use crate::broker::waiting::DelayedRequests;
use crate::broker::waiting::delayed_answers::{AnswerId, Part};
use crate::broker::waiting::unverified_writes::Place;
use crate::cluster::topic_names;
use crate::config::min_isr::TooFew;
use crate::ids::{LogId, Offset};
use crate::log::Log;
use crate::producer_state::{Admission, last_sequence};
use crate::quoted::quoted;
use crate::record::check::{Refused, RefusedKind};
use crate::record::{Batch, BatchHeader};
use crate::replica::Role;
use crate::replica::refused_batches::Sequence;
use crate::time::{Instant, Timestamp};
use crate::wire::error::ErrorCode;
use crate::wire::messages::produce::{
    BatchIndexAndErrorMessage, PartitionProduceResponse, ProduceResponse, TopicProduceResponse,
};

/// The client id of Kafka's admin client, which may write to internal topics.
const ADMIN_CLIENT: &str = "__admin_client";
/// The value of acks for every in-sync replica.
const ALL: i16 = -1;

/// An error code for the response, and its message.
type Refusal = (ErrorCode, String);
/// The partitions of a request whose batches are refused, each with the error.
pub(crate) type Refusals = BTreeMap<Place, Refusal>;
type Verdict = Result<(LogId, Placed), Refusal>;

/// The parts of a request that apply to all of its batches.
#[derive(Clone, Copy)]
struct Terms<'a> {
    acks: i16,
    /// True if the request names a transaction.
    in_transaction: bool,
    /// Why the request is refused, if it is.
    refusal: Option<&'a Refusal>,
}

impl<'a> Terms<'a> {
    /// Returns the same for one partition, which may be refused by itself.
    fn of(self, refused: &'a Refusals, topic: &str, index: i32) -> Terms<'a> {
        if refused.is_empty() || self.refusal.is_some() {
            return self;
        }
        Terms { refusal: refused.get(&(topic.to_owned(), index)), ..self }
    }
}

/// The position of a batch in the log.
struct Placed {
    base: Offset,
    end: Offset,
    /// The broker's timestamp, if the topic uses log append time; else -1.
    appended_at: i64,
}

impl Logs {
    /// Returns the position of a batch that an idempotent producer has sent before, or an error if
    /// the batch does not follow the producer's last one.
    fn known_already(
        &mut self,
        now: Instant,
        log: LogId,
        batch: &BatchHeader,
    ) -> Result<Option<Placed>, Refusal> {
        let partition = &self.partitions[&log];
        let Some(sequence) = Sequence::of(&partition.topic, log.partition, batch) else {
            return Ok(None);
        };
        let first = batch.base_sequence;
        let who = format_args!("producer {} (epoch {})", batch.producer_id, batch.producer_epoch)
            .to_string();
        match partition.log.producers().check(batch) {
            Admission::Next => Ok(None),
            Admission::Midway => match self.gaps.before(now, sequence, first) {
                Some(missing) => Err(behind_refused(&who, first, missing)),
                None => Ok(None),
            },
            Admission::Duplicate(past) => {
                let appended_at = appended_at(batch, past.timestamp);
                Ok(Some(Placed { base: past.base_offset, end: past.last_offset + 1, appended_at }))
            }
            Admission::OutOfOrder { expected }
                if self.gaps.has_made(now, sequence, expected, first) =>
            {
                Err(behind_refused(&who, first, expected))
            }
            Admission::OutOfOrder { expected } => Err((
                ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER,
                format!(
                    "{who} sent sequence {} to {}-{}; {expected} is next",
                    first, partition.topic, log.partition
                ),
            )),
            Admission::Fenced { current } => Err((
                ErrorCode::INVALID_PRODUCER_EPOCH,
                format!("{who} is fenced: a producer with epoch {current} has written since"),
            )),
        }
    }

    fn partition_result(&self, index: i32, verdict: Verdict) -> PartitionProduceResponse {
        match verdict {
            Ok((log, placed)) => PartitionProduceResponse {
                index,
                base_offset: placed.base.0,
                log_append_time_ms: placed.appended_at,
                log_start_offset: self.partitions[&log].log.start().0,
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

    /// Judges what the connection has checked: a batch, or why it is damaged. That is an error of
    /// its own, unless the whole request is refused.
    fn judge_checked(
        &mut self,
        cluster: &Cluster,
        step: &mut StepContext,
        place: (&Client, &str, i32),
        terms: Terms<'_>,
        batch: Result<Batch, Refused>,
    ) -> Result<Verdict, Refused> {
        let judged = match (batch, terms.refusal) {
            (Ok(batch), _) => Ok(self.judge(cluster, step, place, terms, batch)),
            (Err(refused), _)
                if matches!(refused.kind, RefusedKind::Denied | RefusedKind::Transactional) =>
            {
                Err(refused)
            }
            (Err(_), Some(refusal)) => Ok(Err(refusal.clone())),
            (Err(refused), None) => Err(refused),
        };
        if !matches!(judged, Ok(Ok(_)))
            && let Some(topic) = cluster.image().topic(place.1)
        {
            self.counters.produced.entry(topic.id).or_default().refused += 1;
        }
        judged
    }

    /// Appends a batch or refuses it. Remembers the sequence number of a batch that was refused
    /// with a retriable error: the producer has already sent the batches that follow it
    /// ([`crate::replica::gaps`]).
    fn judge(
        &mut self,
        cluster: &Cluster,
        step: &mut StepContext,
        (from, topic, index): (&Client, &str, i32),
        terms: Terms<'_>,
        batch: Batch,
    ) -> Verdict {
        let first = batch.header().base_sequence;
        let last = last_sequence(batch.header());
        let sequence = Sequence::of(topic, index, batch.header());
        let verdict = match terms.refusal {
            Some(refusal) => Err(refusal.clone()),
            None => self.produce_one(cluster, step, (from, topic, index), terms, batch),
        };
        match (sequence, &verdict) {
            (Some(sequence), Ok(_)) => self.gaps.appended(sequence, last),
            (Some(sequence), Err((code, _))) if code.retriable() => {
                self.gaps.refused(step.now.mono, sequence, first);
            }
            _ => {}
        }
        verdict
    }

    fn refuse_request(&self, cluster: &Cluster, acks: i16, transactional: bool) -> Option<Refusal> {
        if !matches!(acks, -1..=1) {
            return Some((
                ErrorCode::INVALID_REQUIRED_ACKS,
                format!("acks is {acks}; it must be 0, 1 or -1 (all)"),
            ));
        }
        if transactional && let Err((_, why)) = cluster.check_transactions() {
            return Some((ErrorCode::INVALID_TXN_STATE, why));
        }
        if transactional && acks != ALL {
            let why =
                "a transaction needs acks=all: with fewer, a failover could lose a part of it";
            return Some((ErrorCode::INVALID_REQUIRED_ACKS, why.into()));
        }
        self.disk_is_low(cluster).then(|| {
            let why = format!(
                "the disk is nearly full: {} bytes are free; free some space on the broker",
                self.space.free
            );
            (ErrorCode::KAFKA_STORAGE_ERROR, why)
        })
    }

    fn produce_one(
        &mut self,
        cluster: &Cluster,
        step: &mut StepContext,
        (from, topic, index): (&Client, &str, i32),
        terms: Terms<'_>,
        batch: Batch,
    ) -> Verdict {
        let log = self.writable(cluster, from, topic, index, terms.acks)?;
        if batch.header().is_transactional() && !terms.in_transaction {
            let why = "the batch belongs to a transaction that the request does not name";
            return Err((ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED, why.into()));
        }
        let transactions = self.partitions[&log].log.producers().transactions();
        if !batch.header().is_transactional()
            && transactions.open_of(batch.header().producer_id).is_some()
        {
            let why = "the batch belongs to no transaction, but its producer has an open one in \
                       this partition";
            return Err((ErrorCode::INVALID_TXN_STATE, why.into()));
        }
        if let Some(placed) = self.known_already(step.now.mono, log, batch.header())? {
            return Ok((log, placed));
        }
        let appended_at = appended_at(batch.header(), batch.header().max_timestamp);
        let counted = self.counters.produced.entry(log.topic).or_default();
        counted.batches += 1;
        counted.records += batch.header().count as u64;
        counted.bytes += batch.size() as u64;
        let appended = self.append(cluster, step, log, batch);
        Ok((log, Placed { base: appended.base, end: appended.end, appended_at }))
    }

    fn writable(
        &self,
        cluster: &Cluster,
        from: &Client,
        topic: &str,
        index: i32,
        acks: i16,
    ) -> Result<LogId, Refusal> {
        let unknown = || {
            let why = format!("there is no partition {}-{index}", quoted(topic));
            (ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, why)
        };
        let state = cluster.image().topic(topic).ok_or_else(unknown)?;
        usize::try_from(index).ok().and_then(|i| state.partitions.get(i)).ok_or_else(unknown)?;
        if topic_names::is_internal(topic) && from.client_id != ADMIN_CLIENT {
            return Err((
                ErrorCode::INVALID_TOPIC_EXCEPTION,
                format!("only brokers write to {topic}"),
            ));
        }
        let log = LogId { topic: state.id, partition: index };
        let min_isr = cluster.min_isr(log);
        let enough = match &self.usable(cluster, log)?.role {
            Role::Leads(leading) if acks == ALL => leading.check_isr(min_isr),
            _ => Ok(()),
        };
        match enough {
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
}

impl DelayedRequests {
    /// Handles a produce request. The batches for the partitions in `refused` are not appended.
    pub(crate) fn produce(
        &mut self,
        cluster: &Cluster,
        logs: &mut Logs,
        step: &mut StepContext,
        (to, from): (Caller, &Client),
        request: Produce,
        refused: &Refusals,
    ) {
        let acks = request.acks;
        let timeout_ms = i64::from(request.timeout_ms);
        let in_transaction = request.transactional_id.is_some();
        let refusal = logs.refuse_request(cluster, acks, in_transaction);
        let terms = Terms { acks, in_transaction, refusal: refusal.as_ref() };
        let answer = self.answers.reserve();
        let mut response = ProduceResponse::default();
        let mut waits = Vec::new();
        logs.tails.arrive(Some(request.frame_bytes));
        for (t, topic) in request.topics.into_iter().enumerate() {
            let mut results = Vec::with_capacity(topic.partitions.len());
            for (p, (index, batch)) in topic.partitions.into_iter().enumerate() {
                let place = (from, &*topic.name, index);
                let terms = terms.of(refused, &topic.name, index);
                let verdict = logs.judge_checked(cluster, step, place, terms, batch);
                if let Ok(Ok((log, placed))) = &verdict {
                    waits.push((*log, placed.end, Part { answer, topic: t, partition: p }));
                }
                let by_id = |refusal| told_by_id((topic.id, &topic.name), refusal);
                results.push(match verdict {
                    Ok(verdict) => logs.partition_result(index, verdict.map_err(by_id)),
                    Err(refused) => refused_batch(index, refused),
                });
            }
            let name = topic.name;
            let topic_id = topic.id.unwrap_or_default();
            response.responses.push(TopicProduceResponse {
                name,
                topic_id,
                partition_responses: results,
            });
        }
        logs.tails.arrive(None);

        // Only a late answer slows a producer down. Otherwise the followers would fall behind until
        // they leave the ISR.
        let is_overloaded =
            |(log, ..): &(LogId, _, _)| logs.is_overloaded(cluster, step.now.mono, *log);
        let acks = if acks == 1 && waits.iter().any(is_overloaded) { ALL } else { acks };

        match acks {
            0 => close_on_error(step, to, &response),
            _ => self.answer_when_durable(
                logs,
                step,
                (to, answer, acks),
                response,
                waits,
                timeout_ms,
            ),
        }
    }

    /// Answers once the batches are durable: with acks=1 on this broker's disk, with acks=all on
    /// every in-sync replica's.
    fn answer_when_durable(
        &mut self,
        logs: &mut Logs,
        step: &mut StepContext,
        (to, answer, acks): (Caller, AnswerId, i16),
        response: ProduceResponse,
        waits: Vec<(LogId, Offset, Part)>,
        timeout_ms: i64,
    ) {
        let far = |log: &Log| if acks == ALL { log.high_watermark() } else { log.flushed() };
        let missing: Vec<_> = waits
            .into_iter()
            .filter(|(log, end, _)| far(&logs.partitions[log].log) < *end)
            .collect();
        if missing.is_empty() {
            return step.reply(to, response.into());
        }
        let parts = missing.len();
        for (log, _, part) in missing {
            // A duplicate may end below the offsets that others already wait for. It waits for no
            // less than they do.
            let partition = logs.partitions.get_mut(&log).expect("it was appended to");
            let end = partition.log.end();
            if acks == ALL {
                partition.waiters.push(end, part)
            } else {
                partition.local.push(end, part)
            }
        }
        let deadline = step.now.mono.after_ms(timeout_ms);
        self.answers.wait(answer, to, response.into(), parts, Some(deadline));
    }
}

/// Returns the broker's timestamp of a batch for the response, or -1 if timestamps are the
/// producer's.
fn appended_at(batch: &BatchHeader, stored: Timestamp) -> i64 {
    if batch.is_log_append_time() { stored.0 } else { -1 }
}

/// Returns the error for a batch behind a gap that this broker has caused. The producer must send
/// both batches again, and must not get an out-of-order error.
fn behind_refused(who: &str, first: i32, missing: i32) -> Refusal {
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

/// Closes the connection if a partition failed: a produce request with acks=0 has no response that
/// could contain the error.
fn close_on_error(step: &mut StepContext, to: Caller, response: &ProduceResponse) {
    let results = response
        .responses
        .iter()
        .flat_map(|t| t.partition_responses.iter().map(move |p| (&t.name, p)));
    if let Some((topic, failed)) =
        results.into_iter().find(|(_, p)| p.error_code != ErrorCode::NONE)
    {
        let why = failed.error_message.as_deref().unwrap_or(failed.error_code.message());
        step.close(
            to.conn,
            format!("a produce with acks=0 to {}-{} failed: {why}", quoted(topic), failed.index),
        );
    }
}
