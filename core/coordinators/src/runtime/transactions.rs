//! Requests and timers of the transaction coordinator, and the markers that end a transaction in
//! its partitions.

use quipu_base::topic_names;
use quipu_metadata::cache::state_topic::StateTopic;
use quipu_protocol::ids::{BrokerId, LogId, Offset, ProducerId};
use quipu_protocol::wire::{ErrorCode, Request, Response};
use quipu_step::peer::request_details::RequestDetails;

use crate::Coordinators;
use crate::peer_requests::broker_requests::{self, RequestPurpose};
use crate::runtime::concurrent_transactions::TransactionRequest;
use crate::runtime::node::{Node, Requester};
use crate::runtime::{commit_links, foreign_transactions, marker_requests, producer_ids};
use crate::transaction::{Id, Markers, Outcome, Partitions};

/// The most requests that are answered in one wake because they have waited long enough.
const EXPIRED_PER_WAKE: usize = 256;

/// The longest time that a request waits for the previous transaction of its id.
const LONGEST_WAIT_MS: i64 = 100;

impl Coordinators {
    /// Has the coordinator decide a request. If the previous transaction of its id is still ending, a
    /// producer's request waits.
    pub(crate) fn transaction_request(
        &mut self,
        node: &mut Node,
        from: &Requester,
        request: Request,
    ) {
        let id = Id::from(match &request {
            Request::InitProducerId(r) => r.transactional_id.as_deref().unwrap_or(""),
            Request::AddOffsetsToTxn(r) => &r.transactional_id,
            Request::EndTxn(r) => &r.transactional_id,
            // The id is empty in the versions that brokers send, so their requests never wait: in the
            // meantime, their own partitions may get the markers.
            Request::AddPartitionsToTxn(r) => &r.v3_and_below_transactional_id,
            _ => "",
        });
        let asked = TransactionRequest { to: from.to, version_flags: from.version_flags, request };
        if id.is_empty() {
            return self.answer_transaction_request(node, asked);
        }

        let mut outcome = self.decide_transaction_request(node, asked.clone());
        let until = node.step.now.mono.after_ms(LONGEST_WAIT_MS);
        if self.concurrent_transactions.len() < node.metadata.bounds().transaction_requests {
            self.concurrent_transactions.hold(asked, &id, until, &mut outcome);
        }

        self.carry_out_transactions(node, outcome);
        self.give_producer_ids(node);
        self.answer_after_transaction(node, &id);
    }

    /// Decides a request for the transaction coordinator. The caller carries out the outcome.
    fn decide_transaction_request(&mut self, node: &Node, asked: TransactionRequest) -> Outcome {
        let TransactionRequest { to, version_flags, request } = asked;
        if let Some(topic) = node.metadata.image().topic(topic_names::TRANSACTION_STATE) {
            let limit = node.metadata.topic_config(topic.id).max_message_bytes;
            self.transactions.limit_records(limit as usize);
        }

        let transactions = &mut self.transactions;
        let now = node.step.now;
        match request {
            Request::InitProducerId(r) => {
                let safeguards = node.metadata.image().safeguards();
                transactions.trust_producer_ids(safeguards.first_trusted_producer_id());
                transactions.init_producer_id(now, to, version_flags, r)
            }
            Request::AddPartitionsToTxn(r) => {
                transactions.add_partitions_to_txn(now, to, version_flags, r, node.metadata.image())
            }
            Request::AddOffsetsToTxn(r) => {
                let shard = self.groups.shard_of(&r.group_id);
                let stored_in = (topic_names::GROUP_OFFSETS, shard);
                transactions.add_offsets_to_txn(now, to, version_flags, &r, stored_in)
            }
            Request::EndTxn(r) => transactions.end_txn(now, to, version_flags, r),
            Request::DescribeTransactions(r) => transactions.describe(to, r),
            other => panic!("{} is not for the transaction coordinator", other.key().name()),
        }
    }

    /// Appends and applies the records of an outcome. Its answers and markers wait until the
    /// records are committed.
    pub(crate) fn carry_out_transactions(&mut self, node: &mut Node, outcome: Outcome) {
        self.carry_out(node, StateTopic::Transactions, outcome.decision);
        for markers in outcome.markers {
            self.send_markers_once_committed(node, markers);
        }
    }

    /// Gives new producer ids to the transactional ids that wait for one.
    fn give_producer_ids(&mut self, node: &mut Node) {
        while self.transactions.wants_producer_id() {
            let Some(id) = self.producer_ids.take() else {
                return self.ask_for_producer_ids(node.metadata);
            };

            let outcome = self.transactions.producer_id_given(node.step.now, ProducerId(id));
            self.carry_out_transactions(node, outcome);
        }
    }

    fn answer_transaction_request(&mut self, node: &mut Node, asked: TransactionRequest) {
        let outcome = self.decide_transaction_request(node, asked);
        self.carry_out_transactions(node, outcome);
        self.give_producer_ids(node);
    }

    /// Answers the request that waits for the end of a transaction, if that has ended.
    fn answer_after_transaction(&mut self, node: &mut Node, id: &Id) {
        if !self.transactions.is_ending(id)
            && let Some(asked) = self.concurrent_transactions.take(id)
        {
            self.answer_transaction_request(node, asked);
        }
    }

    /// Sends the markers whose decisions are committed now.
    pub(crate) fn decisions_committed(&mut self, node: &mut Node, log: LogId, high: Offset) {
        // A broker that is stopping leaves the markers to the next coordinator.
        while node.metadata.is_ready()
            && let Some(markers) = self.undecided_markers.next_committed(log, high)
        {
            self.send_markers(node, log, &markers);
        }
    }

    /// Handles a leader's response to markers. Without one, they are sent again.
    pub(crate) fn markers_answered(
        &mut self,
        node: &mut Node,
        sent: &Markers,
        response: Option<Response>,
    ) {
        let Some(Response::WriteTxnMarkers(response)) = response else {
            return self.markers_written(node, sent, &sent.partitions);
        };

        let mut written = Partitions::new();
        for topic in response.markers.into_iter().flat_map(|marker| marker.topics) {
            // A producer with a newer epoch has begun after the end of this transaction.
            let is_done =
                |code| matches!(code, ErrorCode::NONE | ErrorCode::INVALID_PRODUCER_EPOCH);
            let done = topic.partitions.iter().filter(|part| is_done(part.error_code));
            written.entry(topic.name).or_default().extend(done.map(|part| part.partition_index));
        }

        self.markers_written(node, sent, &marker_requests::without(&sent.partitions, &written));
    }

    /// Takes the committed block that this broker requested, and answers the waiting requests.
    pub(crate) fn producer_ids_granted(&mut self, node: &mut Node, first: i64, end: i64) {
        self.producer_ids.asked = false;
        (self.producer_ids.next, self.producer_ids.end) = (first, end);
        while let Some(to) = self.producer_ids.waiting.pop_front() {
            match self.producer_ids.take() {
                Some(id) => node.reply(to, producer_ids::granted(id)),
                None => {
                    self.producer_ids.waiting.push_front(to);
                    return self.ask_for_producer_ids(node.metadata);
                }
            }
        }

        self.give_producer_ids(node);
    }

    /// Handles transactions that have timed out, markers to send again, and ids that have expired.
    pub(crate) fn wake_transactions(&mut self, node: &mut Node) {
        if self.transactions.next_deadline().is_some_and(|at| at <= node.step.now.mono) {
            self.transactions.trust_clock(node.step.is_clock_trusted);
            let outcome = self.transactions.on_wake(node.step.now);
            self.carry_out_transactions(node, outcome);
        }

        // These requests have waited long enough.
        let mut budget = EXPIRED_PER_WAKE;
        while let Some(asked) =
            self.concurrent_transactions.next_expired(node.step.now.mono, &mut budget)
        {
            self.answer_transaction_request(node, asked);
        }
    }

    /// Sends markers once the decision about their transaction, which has just been appended, is
    /// committed.
    fn send_markers_once_committed(&mut self, node: &mut Node, markers: Markers) {
        let Some(log) = node.metadata.shard_log(StateTopic::Transactions, markers.shard) else {
            return;
        };
        let Some(partition) = node.replicas.get(log) else { return };

        let end = partition.log.end();
        if partition.log.high_watermark() >= end {
            self.send_markers(node, log, &markers);
        } else {
            self.undecided_markers.push(log, end, markers);
        }
    }

    fn send_markers(&mut self, node: &mut Node, log: LogId, markers: &Markers) {
        let coordinator_epoch = node.replicas.get(log).map_or(-1, |shard| shard.epoch.0);
        let by_leader = marker_requests::by_leader(node.metadata, markers);
        let mut existing = Partitions::new();

        for (topic, indexes) in by_leader.values().flatten() {
            existing.entry(topic.clone()).or_default().extend(indexes);
        }

        let deleted = marker_requests::without(&markers.partitions, &existing);
        if !deleted.is_empty() || markers.partitions.is_empty() {
            let part = Markers { partitions: deleted, ..markers.clone() };
            self.markers_written(node, &part, &Partitions::new());
        }

        let links = commit_links::of(node.metadata, &self.transactions, markers);
        let begins = foreign_transactions::begins(node.metadata, &self.transactions, markers);

        for (leader, partitions) in by_leader {
            let links = commit_links::among(node.metadata, &links, &partitions);
            let details = RequestDetails { links, begins: begins.clone(), log_ends: Vec::new() };
            let part = Markers { partitions, ..markers.clone() };
            let sent = leader
                .and_then(|to| self.send_markers_to(node, to, &part, coordinator_epoch, details));

            if sent.is_none() {
                self.markers_written(node, &part, &part.partitions);
            }
        }
    }

    /// Sends markers to the leader of their partitions. Returns `None` if too many requests wait.
    fn send_markers_to(
        &mut self,
        node: &mut Node,
        leader: BrokerId,
        markers: &Markers,
        coordinator_epoch: i32,
        details: RequestDetails,
    ) -> Option<()> {
        let request = marker_requests::request(markers, coordinator_epoch).into();
        let frame = broker_requests::encode(node.metadata, &request)?;
        let purpose = RequestPurpose::Markers(markers.clone());
        let id = self.requests.await_response(node, leader, purpose)?;

        let message = marker_requests::message(
            node.metadata,
            &self.transactions,
            markers,
            id,
            frame,
            details,
        );
        node.step.send(leader, message);
        Some(())
    }

    fn markers_written(&mut self, node: &mut Node, sent: &Markers, failed: &Partitions) {
        let outcome = self.transactions.markers_done(node.step.now, sent, failed);
        self.carry_out_transactions(node, outcome);
        self.answer_after_transaction(node, &sent.transactional_id);
    }
}
