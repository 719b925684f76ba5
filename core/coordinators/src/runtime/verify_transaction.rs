//! Before the first write of a transaction to a partition, the transaction's coordinator confirms
//! that the partition belongs to it, or adds it (KIP-890). Otherwise a late write could begin a
//! transaction that nobody ends.

use std::collections::BTreeMap;

use quipu_log::replica::divergence::OffsetAndEpoch;
use quipu_metadata::Metadata;
use quipu_metadata::cache::state_topic::StateTopic;
use quipu_metadata::cluster::api_error::ApiError;
use quipu_protocol::ids::{LogId, Offset, ProducerId};
use quipu_protocol::producer_state::Admission;
use quipu_protocol::quoted::quoted;
use quipu_protocol::record::BatchHeader;
use quipu_protocol::wire::messages::add_partitions_to_txn::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnResponse, AddPartitionsToTxnTopic,
    AddPartitionsToTxnTransaction,
};
use quipu_protocol::wire::messages::txn_offset_commit::TxnOffsetCommitRequest;
use quipu_protocol::wire::{ErrorCode, Request as Api, Response};
use quipu_replicas::{CoordinatorLogs, Refusals};
use quipu_step::authorization::refusals::refusal;
use quipu_step::interface::Produce;
use quipu_step::peer::request_details::{DETAILS_LEVEL, RequestDetails};
use quipu_step::request_context::RequestContext;

use crate::Coordinators;
use crate::peer_requests::broker_requests::RequestPurpose;
use crate::runtime::node::{Node, Requester};
use crate::runtime::unverified_writes::{TopicPartition, TransactionCheck, TxnWrite, Verification};
use crate::transaction::Producer;

/// The longest time to wait before the coordinator is asked again while it ends the producer's
/// previous transaction (Kafka: `add.partitions.to.txn.retry.backoff.ms`). The first times are
/// shorter: the markers need little more than a write to disk.
const LONGEST_WAIT_MS: i64 = 20;

/// How often it is asked again. Then the client has to retry.
const MAX_RETRIES: u32 = 12;

impl Coordinators {
    /// Appends the records of a transaction, once its coordinator has confirmed their partitions.
    pub fn produce_in_transaction(
        &mut self,
        context: RequestContext,
        metadata: &Metadata,
        replicas: &mut dyn CoordinatorLogs,
        produce: Produce,
    ) {
        let write = TxnWrite::Produce(Requester::of(&context), produce);
        self.write_in_transaction(&mut Node { metadata, replicas, step: context.step }, write);
    }

    /// Handles a write in a transaction: at once, or after the transaction's coordinator has
    /// confirmed it.
    pub(crate) fn write_in_transaction(&mut self, node: &mut Node, write: TxnWrite) {
        if let Some(write) = self.unverified.queue(write) {
            self.ask_coordinator(node, write, 0);
        }
    }

    /// Continues a write after the response of the transaction's coordinator, or without one. Then
    /// the writes behind it follow.
    pub(crate) fn write_verified(&mut self, node: &mut Node, id: &str, response: Option<Response>) {
        let Some(verification) = self.unverified.take(id) else { return };
        let answers = match response {
            Some(Response::AddPartitionsToTxn(response)) => codes(response),
            _ => BTreeMap::new(),
        };
        let adds = verification
            .write
            .as_ref()
            .is_some_and(|write| write.requester().version_flags.txn_adds_partitions);
        let ends = answers.values().any(|code| *code == ErrorCode::CONCURRENT_TRANSACTIONS);

        if adds && ends && verification.attempts < MAX_RETRIES {
            // The producer's previous transaction gets its markers now.
            let wait_ms = LONGEST_WAIT_MS.min(1 << verification.attempts);
            let until = node.step.now.mono.after_ms(wait_ms);
            return self.unverified.postpone(id, verification, until);
        }

        let Verification { question, write, behind, .. } = verification;
        if let Some(write) = write {
            let refused = self.validate_write(node, &write, &question, &answers);

            // The coordinator logs what it has refused itself.
            let is_confirmed = |place| answers.get(place) == Some(&ErrorCode::NONE);
            if let Some(((topic, index), (code, why))) =
                refused.iter().find(|(it, _)| is_confirmed(*it))
            {
                node.step.warn(format!(
                    "transactional id \"{}\": refused a write to {topic}-{index} with {code}, \
                     although the transaction was Ongoing when it arrived: {why}",
                    quoted(id)
                ));
            }

            self.finish_write(node, write, &refused);
        }

        behind.into_iter().for_each(|next| self.write_in_transaction(node, next));
    }

    /// Asks the coordinator about a write, if necessary. `attempts` is how often it was asked
    /// before.
    fn ask_coordinator(&mut self, node: &mut Node, write: TxnWrite, attempts: u32) {
        let question = match &write {
            TxnWrite::Produce(_, produce) => question_about_records(node, produce),
            TxnWrite::Offsets(_, request) => Some(self.question_about_offsets(node, request)),
        };
        let Some(question) = question else {
            return self.finish_write(node, write, &Refusals::new());
        };

        let id = write.transactional_id().to_owned();
        let verify_only = !write.requester().version_flags.txn_adds_partitions;
        let request = request(id.clone(), &question, verify_only);
        let needs_offsets = verify_only && node.metadata.image().level() >= DETAILS_LEVEL;
        let details = needs_offsets
            .then(|| RequestDetails { log_ends: log_ends(node, &question), ..Default::default() });
        self.unverified.wait(write, question, attempts);

        let coordinator = self.coordinator_of(node.metadata, StateTopic::Transactions, &id);
        let purpose = RequestPurpose::Verify(id.clone());
        let sent = coordinator
            .and_then(|to| self.requests.ask_broker(node, to, &request, details, purpose));

        if sent.is_none() {
            self.write_verified(node, &id, None);
        }
    }

    /// Notes where a transaction begins in the partitions whose leader asks for a verification.
    pub fn note_log_ends(
        &mut self,
        metadata: &Metadata,
        request: &AddPartitionsToTxnRequest,
        log_ends: &[(LogId, OffsetAndEpoch)],
    ) {
        let [asked] = &request.transactions[..] else { return };
        let producer = Producer { id: ProducerId(asked.producer_id), epoch: asked.producer_epoch };

        for (log, end) in log_ends {
            if let Some(topic) = metadata.image().topic_by_id(log.topic) {
                let place = (topic.name.clone(), log.partition);
                self.transactions.note_begin(&asked.transactional_id, producer, place, *end);
            }
        }
    }

    /// Returns what the coordinator must confirm before these offsets are written: that the
    /// partition which stores the group belongs to the transaction.
    fn question_about_offsets(
        &self,
        node: &Node,
        request: &TxnOffsetCommitRequest,
    ) -> TransactionCheck {
        let producer = (ProducerId(request.producer_id), request.producer_epoch);
        let partitions = [self.offsets_place(node, &request.group_id, producer.0)].into();
        TransactionCheck { producer, partitions }
    }

    fn offsets_place(
        &self,
        node: &Node,
        group: &str,
        producer: ProducerId,
    ) -> (TopicPartition, Option<Offset>) {
        let topic = StateTopic::GroupOffsets;
        let shard = self.groups.shard_of(group);
        let log = node.metadata.shard_log(topic, shard).and_then(|log| node.replicas.get(log));
        let last = log.and_then(|p| p.log.producers().transactions().last_marker_of(producer));
        ((topic.name().to_owned(), shard), last.map(|last| last.offset))
    }

    /// Asks the coordinators again that were ending a transaction.
    pub(crate) fn wake_unverified_writes(&mut self, node: &mut Node) {
        while let Some(Verification { write, behind, attempts, .. }) =
            self.unverified.next_due(node.step.now.mono)
        {
            if let Some(write) = write {
                self.ask_coordinator(node, write, attempts + 1);
            }
            behind.into_iter().for_each(|next| self.write_in_transaction(node, next));
        }
    }

    /// Returns the partitions of a write that the coordinator has not confirmed, each with the
    /// error.
    fn validate_write(
        &self,
        node: &Node,
        write: &TxnWrite,
        question: &TransactionCheck,
        answers: &BTreeMap<TopicPartition, ErrorCode>,
    ) -> Refusals {
        let (id, epoch) = question.producer;
        // Partitions whose transaction has ended meanwhile, or whose batch has another producer.
        let mut stale = Vec::new();

        // Partitions that needed no confirmation before. Meanwhile their transaction has ended, or
        // this broker leads them.
        let mut unasked = Vec::new();

        match write {
            TxnWrite::Produce(_, produce) => {
                for (topic, index, header) in headers(produce) {
                    let place = (topic.to_owned(), index);
                    let now = begins_transaction(node, topic, index, header);
                    let Some(before) = question.partitions.get(&place) else {
                        unasked.extend(now.map(|_| place));
                        continue;
                    };

                    let is_same = (header.producer_id, header.producer_epoch) == (id, epoch);
                    if !is_same || now.is_some_and(|now| now != *before) {
                        stale.push(place);
                    }
                }
            }
            TxnWrite::Offsets(_, request) => {
                let (place, now) = self.offsets_place(node, &request.group_id, id);
                stale.extend(
                    Some(place).filter(|place| question.partitions.get(place) != Some(&now)),
                );
            }
        }

        let validated = question.partitions.keys().chain(&unasked).filter_map(|place| {
            let (code, why) = refusal_of(answers.get(place).copied(), stale.contains(place))?;
            Some((place.clone(), (write.requester().version_flags.txn_error(code), why)))
        });
        validated.collect()
    }

    fn finish_write(&mut self, node: &mut Node, write: TxnWrite, refused: &Refusals) {
        match write {
            TxnWrite::Produce(Requester { to, client, version_flags }, produce) => {
                let context =
                    RequestContext { step: node.step, to, client: &client, version_flags };
                node.replicas.append_records(context, node.metadata, produce, refused);
            }
            TxnWrite::Offsets(from, request) => match refused.values().next() {
                Some((code, why)) => {
                    node.reply(from.to, refusal(&request.into(), offsets_error(*code), why))
                }
                None => self.offset_request(node, &from, request.into()),
            },
        }
    }
}

/// Returns whether a batch would begin a transaction in its partition, and with it the offset
/// of the producer's last marker there. Returns `None` also for batches that will be refused
/// for another reason.
fn begins_transaction(
    node: &Node,
    topic: &str,
    index: i32,
    batch: &BatchHeader,
) -> Option<Option<Offset>> {
    let log = node.metadata.log_of(topic, index).ok()?;
    let producers = node.replicas.surely_led(node.metadata, log).ok()?.log.producers();
    let is_open = producers.transactions().open_of(batch.producer_id).is_some()
        && producers.newest_epoch(batch.producer_id) == Some(batch.producer_epoch);
    let begins = batch.is_transactional()
        && !is_open
        && !matches!(producers.check(batch), Admission::Duplicate(_));

    begins
        .then(|| producers.transactions().last_marker_of(batch.producer_id).map(|last| last.offset))
}

/// Returns what the coordinator must confirm before these records are appended, or `None` if
/// they continue transactions that are open.
fn question_about_records(node: &Node, produce: &Produce) -> Option<TransactionCheck> {
    let mut partitions = BTreeMap::new();
    let mut producer = None;
    for (topic, index, header) in headers(produce) {
        if let Some(marker) = begins_transaction(node, topic, index, header) {
            producer = producer.or(Some((header.producer_id, header.producer_epoch)));
            partitions.insert((topic.to_owned(), index), marker);
        }
    }

    Some(TransactionCheck { producer: producer?, partitions })
}

/// Returns the lowest offset that the transaction of a question can have in each of its partitions.
fn log_ends(node: &Node, question: &TransactionCheck) -> Vec<(LogId, OffsetAndEpoch)> {
    let of_partition = |(topic, index): &TopicPartition| {
        let log = node.metadata.log_of(topic, *index).ok()?;
        let replica = node.replicas.usable(node.metadata, log).ok()?;

        // Each commit of offsets is verified, also if its transaction is open already.
        let open = replica.log.producers().transactions().open_of(question.producer.0);
        let end = open.map_or(replica.log.end(), |open| open.first_offset);
        Some((log, OffsetAndEpoch { epoch: replica.epoch, end }))
    };

    question.partitions.keys().filter_map(of_partition).collect()
}

/// Returns the headers of all valid batches in a request, with their partitions.
fn headers(produce: &Produce) -> impl Iterator<Item = (&str, i32, &BatchHeader)> {
    produce.topics.iter().flat_map(|topic| {
        let batches = topic
            .partitions
            .iter()
            .filter_map(|(index, batch)| Some((*index, batch.as_ref().ok()?)));
        batches.map(|(index, batch)| (topic.name.as_str(), index, batch.header()))
    })
}

fn request(transactional_id: String, question: &TransactionCheck, verify_only: bool) -> Api {
    let mut topics: Vec<AddPartitionsToTxnTopic> = Vec::new();
    for (name, index) in question.partitions.keys() {
        match topics.last_mut().filter(|last| last.name == *name) {
            Some(last) => last.partitions.push(*index),
            None => topics
                .push(AddPartitionsToTxnTopic { name: name.clone(), partitions: vec![*index] }),
        }
    }

    let transaction = AddPartitionsToTxnTransaction {
        transactional_id,
        producer_id: question.producer.0.0,
        producer_epoch: question.producer.1,
        verify_only,
        topics,
    };

    AddPartitionsToTxnRequest { transactions: vec![transaction], ..Default::default() }.into()
}

/// Returns the error code of each partition in the coordinator's response.
fn codes(response: AddPartitionsToTxnResponse) -> BTreeMap<TopicPartition, ErrorCode> {
    let topics = response
        .results_by_transaction
        .into_iter()
        .flat_map(|transaction| transaction.topic_results);
    let partitions = topics.flat_map(|topic| {
        let name = topic.name;
        let results = topic.results_by_partition.into_iter();
        results.map(move |result| {
            ((name.clone(), result.partition_index), result.partition_error_code)
        })
    });

    partitions.collect()
}

/// Returns the error for a write, or `None` if it belongs to the open transaction. Errors of the
/// coordinator that pass by themselves become one that every producer retries (Kafka:
/// `AddPartitionsToTxnManager`).
fn refusal_of(answer: Option<ErrorCode>, is_stale: bool) -> Option<ApiError> {
    let (code, why) = match answer {
        Some(ErrorCode::NONE) if !is_stale => return None,
        Some(ErrorCode::NONE) => (
            ErrorCode::TRANSACTION_ABORTABLE,
            "the transaction of this batch has ended, or has another producer",
        ),
        Some(ErrorCode::PRODUCER_FENCED) => (
            ErrorCode::INVALID_PRODUCER_EPOCH,
            "the transaction has timed out, or a newer producer has the transactional id",
        ),
        Some(ErrorCode::TRANSACTION_ABORTABLE | ErrorCode::INVALID_TXN_STATE) => (
            ErrorCode::TRANSACTION_ABORTABLE,
            "the partition does not belong to the producer's open transaction",
        ),
        Some(code) if !code.retriable() && code != ErrorCode::CONCURRENT_TRANSACTIONS => {
            (code, "the transaction coordinator refuses the write")
        }
        _ => {
            let why = "the transaction coordinator cannot confirm the transaction now; try again";
            (ErrorCode::NOT_ENOUGH_REPLICAS, why)
        }
    };

    Some((code, why.to_owned()))
}

/// Returns the error for TxnOffsetCommit, whose clients do not know errors of partitions.
fn offsets_error(code: ErrorCode) -> ErrorCode {
    if code == ErrorCode::NOT_ENOUGH_REPLICAS { ErrorCode::COORDINATOR_NOT_AVAILABLE } else { code }
}
