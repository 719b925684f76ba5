//! A coordinator with one shard, a clock and a log. Every record is applied and stored, and no
//! request is answered twice.

mod ending;
mod failover;
mod fencing;
mod partitions;
mod random_walk;
mod timeouts;

use std::collections::BTreeMap;

use quipu_base::caller::Caller;
use quipu_base::config::BrokerConfig;
use quipu_protocol::ids::{ConnId, ProducerId};
use quipu_protocol::time::{Instant, Now, Timestamp};
use quipu_protocol::wire::messages::add_partitions_to_txn as ap;
use quipu_protocol::wire::messages::describe_transactions::{
    DescribeTransactionsRequest, TransactionState,
};
use quipu_protocol::wire::messages::end_txn::{EndTxnRequest, EndTxnResponse};
use quipu_protocol::wire::messages::init_producer_id::{
    InitProducerIdRequest, InitProducerIdResponse,
};
use quipu_protocol::wire::version_flags::VersionFlags;
use quipu_protocol::wire::{ApiKey, ErrorCode, Response};

use super::shard::Markers;
use super::state::{Partitions, Producer};
use super::{Outcome, TransactionConfig, Transactions};
use crate::coordinator::{Coordinator, CoordinatorRecord, ShardLogs, TopicView};

/// Every topic has ten partitions, except `missing`.
struct Topics;

impl TopicView for Topics {
    fn partitions(&self, topic: &str) -> Option<i32> {
        (topic != "missing").then_some(10)
    }
}

pub(super) struct World {
    pub transactions: Transactions,
    pub now: Now,
    pub log: Vec<(CoordinatorRecord, Timestamp)>,
    /// The markers that were sent and not reported yet.
    pub markers: Vec<Markers>,
    pub warnings: Vec<String>,
    answers: BTreeMap<u64, Response>,
    asked: u64,
    next_id: i64,
}

pub(super) const START: Timestamp = Timestamp(1_700_000_000_000);

/// The versions of EndTxn before and since each transaction has its own epoch.
pub(super) const V1: i16 = 4;
pub(super) const V2: i16 = 5;

impl World {
    pub(super) fn new() -> World {
        World::with(TransactionConfig::default())
    }

    pub(super) fn with(config: TransactionConfig) -> World {
        let mut world = World {
            transactions: Transactions::new(config, 1),
            now: Now { mono: Instant(1_000_000), wall: START },
            log: Vec::new(),
            markers: Vec::new(),
            warnings: Vec::new(),
            answers: BTreeMap::new(),
            asked: 0,
            next_id: 1000,
        };
        world.load();
        world
    }

    /// Applies and stores the records of an outcome, and collects its answers and markers. Then
    /// gives producer ids to the requests that wait for one.
    pub(super) fn absorb(&mut self, outcome: Outcome) {
        for (shard, record) in outcome.decision.records {
            self.transactions.shards.apply(shard, &record, None);
            self.log.push((record, self.now.wall));
        }
        for answer in outcome.decision.replies {
            let before = self.answers.insert(answer.to.connection().0, answer.response);
            assert!(before.is_none(), "request {} is answered twice", answer.to.connection().0);
        }
        self.warnings.extend(outcome.decision.warnings);
        self.markers.extend(outcome.markers);
        while self.transactions.wants_producer_id() {
            self.next_id += 1;
            let outcome = self.transactions.producer_id_given(self.now, ProducerId(self.next_id));
            self.absorb(outcome);
        }
    }

    pub(super) fn caller(&mut self) -> Caller {
        self.asked += 1;
        Caller { conn: ConnId(self.asked), seq: 0 }
    }

    /// Initializes a producer, which continues from `sender` if there is one.
    pub(super) fn init(&mut self, id: &str, sender: Option<Producer>) -> InitProducerIdResponse {
        let request = InitProducerIdRequest {
            transactional_id: Some(id.into()),
            transaction_timeout_ms: 60_000,
            producer_id: sender.map_or(-1, |s| s.id.0),
            producer_epoch: sender.map_or(-1, |s| s.epoch),
        };
        let to = self.caller();
        let version_flags = VersionFlags::of(ApiKey::InitProducerId, 4);
        let outcome = self.transactions.init_producer_id(self.now, to, version_flags, request);
        self.absorb(outcome);
        match &self.answers[&to.conn.0] {
            Response::InitProducerId(response) => response.clone(),
            other => panic!("{other:?}"),
        }
    }

    /// Initializes a producer that must succeed.
    pub(super) fn producer(&mut self, id: &str) -> Producer {
        let response = self.init(id, None);
        assert_eq!(response.error_code, ErrorCode::NONE);
        Producer { id: ProducerId(response.producer_id), epoch: response.producer_epoch }
    }

    /// Adds partitions of topic t as a client, and returns the error of the first.
    pub(super) fn add(&mut self, id: &str, sender: Producer, partitions: &[i32]) -> ErrorCode {
        let request = ap::AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: id.into(),
            v3_and_below_producer_id: sender.id.0,
            v3_and_below_producer_epoch: sender.epoch,
            v3_and_below_topics: vec![topic("t", partitions)],
            ..Default::default()
        };
        self.add_in(3, request).results_by_topic_v3_and_below[0].results_by_partition[0]
            .partition_error_code
    }

    pub(super) fn add_in(
        &mut self,
        version: i16,
        request: ap::AddPartitionsToTxnRequest,
    ) -> ap::AddPartitionsToTxnResponse {
        let to = self.caller();
        let version_flags = VersionFlags::of(ApiKey::AddPartitionsToTxn, version);
        let outcome =
            self.transactions.add_partitions_to_txn(self.now, to, version_flags, request, &Topics);
        self.absorb(outcome);
        match &self.answers[&to.conn.0] {
            Response::AddPartitionsToTxn(response) => response.clone(),
            other => panic!("{other:?}"),
        }
    }

    pub(super) fn end(
        &mut self,
        version: i16,
        id: &str,
        sender: Producer,
        committed: bool,
    ) -> EndTxnResponse {
        let request = EndTxnRequest {
            transactional_id: id.into(),
            producer_id: sender.id.0,
            producer_epoch: sender.epoch,
            committed,
        };
        let to = self.caller();
        let outcome = self.transactions.end_txn(
            self.now,
            to,
            VersionFlags::of(ApiKey::EndTxn, version),
            request,
        );
        self.absorb(outcome);
        match &self.answers[&to.conn.0] {
            Response::EndTxn(response) => response.clone(),
            other => panic!("{other:?}"),
        }
    }

    /// Reports all markers as written.
    pub(super) fn write_markers(&mut self) -> Vec<Markers> {
        let sent = std::mem::take(&mut self.markers);
        for markers in &sent {
            let outcome = self.transactions.markers_done(self.now, markers, &Partitions::new());
            self.absorb(outcome);
        }
        sent
    }

    pub(super) fn describe(&mut self, id: &str) -> TransactionState {
        let to = self.caller();
        let request = DescribeTransactionsRequest { transactional_ids: vec![id.into()] };
        let outcome = self.transactions.describe(to, request);
        self.absorb(outcome);
        match &self.answers[&to.conn.0] {
            Response::DescribeTransactions(response) => response.transaction_states[0].clone(),
            other => panic!("{other:?}"),
        }
    }

    pub(super) fn state(&mut self, id: &str) -> String {
        self.describe(id).transaction_state
    }

    /// Lets time pass, and wakes the coordinator at each deadline.
    pub(super) fn pass(&mut self, ms: u64) {
        let end = Instant(self.now.mono.0 + ms * 1000);
        while let Some(at) = self.transactions.next_deadline().filter(|at| *at <= end) {
            let at = at.max(self.now.mono);
            self.now.wall.0 += (at.0 - self.now.mono.0) as i64 / 1000;
            self.now.mono = at;
            let outcome = self.transactions.on_wake(self.now);
            self.absorb(outcome);
        }
        self.now.wall.0 += (end.0 - self.now.mono.0) as i64 / 1000;
        self.now.mono = end;
    }

    fn load(&mut self) {
        self.transactions.shards.lead(0);
        for (record, _) in &self.log {
            self.transactions.shards.replay(0, record, None);
        }
        let decision = self.transactions.loaded(self.now, 0, &Topics);
        self.absorb(Outcome { decision, markers: Vec::new() });
        self.pass(1);
    }

    /// Replaces the coordinator by a new one that replays the log. Markers under way are lost.
    pub(super) fn fail_over(&mut self) {
        assert_eq!(self.transactions.resign(0).len(), 0, "no request is left to wait");
        self.markers.clear();
        self.load();
    }
}

pub(super) fn topic(name: &str, partitions: &[i32]) -> ap::AddPartitionsToTxnTopic {
    ap::AddPartitionsToTxnTopic { name: name.into(), partitions: partitions.into() }
}

/// Returns the error for the opposite of the end that a transaction has had. With version 2, a commit
/// after an abort looks like one after a timeout.
pub(super) fn reversal_error(version: i16, was_committed: bool) -> ErrorCode {
    if version == V2 && !was_committed {
        ErrorCode::PRODUCER_FENCED
    } else {
        ErrorCode::INVALID_TXN_STATE
    }
}

/// Returns the producer id and epoch of an EndTxn response.
pub(super) fn next(response: &EndTxnResponse) -> Producer {
    assert_eq!(response.error_code, ErrorCode::NONE);
    Producer { id: ProducerId(response.producer_id), epoch: response.producer_epoch }
}

impl Default for TransactionConfig {
    fn default() -> TransactionConfig {
        TransactionConfig::new(&BrokerConfig::default())
    }
}
