//! The requests of the transaction coordinator's APIs.

use std::collections::BTreeSet;

use quipu_base::caller::ReplyTo;
use quipu_protocol::ids::ProducerId;
use quipu_protocol::time::Now;
use quipu_protocol::wire::messages::add_offsets_to_txn::{
    AddOffsetsToTxnRequest, AddOffsetsToTxnResponse,
};
use quipu_protocol::wire::messages::add_partitions_to_txn as ap;
use quipu_protocol::wire::messages::describe_transactions::{
    DescribeTransactionsRequest, DescribeTransactionsResponse,
};
use quipu_protocol::wire::messages::end_txn::EndTxnRequest;
use quipu_protocol::wire::messages::init_producer_id::InitProducerIdRequest;
use quipu_protocol::wire::messages::list_transactions::{
    ListTransactionsRequest, ListTransactionsResponse,
};
use quipu_protocol::wire::version_flags::VersionFlags;
use quipu_protocol::wire::{ErrorCode, Response};

use super::add_or_verify_partitions::Addition;
use super::context::Outcome;
use super::coordinator::Transactions;
use super::id_filter::IdFilter;
use super::producer_id_waits::{Request, WaitingRequest};
use super::state::{Partitions, Producer};
use super::{add_or_verify_partitions, init, list};
use crate::coordinator::TopicView;

impl Transactions {
    /// Handles InitProducerId with a transactional id. The answer may wait for a producer id.
    pub fn init_producer_id(
        &mut self,
        now: Now,
        to: impl Into<ReplyTo>,
        version_flags: VersionFlags,
        request: InitProducerIdRequest,
    ) -> Outcome {
        let request = Request::Init(request);
        self.decide(now, WaitingRequest { to: to.into(), version_flags, request }, None)
    }

    /// Handles EndTxn. The answer may wait for a producer id.
    pub fn end_txn(
        &mut self,
        now: Now,
        to: impl Into<ReplyTo>,
        version_flags: VersionFlags,
        request: EndTxnRequest,
    ) -> Outcome {
        let request = Request::End(request);
        self.decide(now, WaitingRequest { to: to.into(), version_flags, request }, None)
    }

    /// Decides a request that may need the new producer id `given`. Without one, it waits.
    pub(super) fn decide(
        &mut self,
        now: Now,
        asked: WaitingRequest,
        given: Option<ProducerId>,
    ) -> Outcome {
        let mut out = Outcome::default();
        let shard = match self.admit(&asked) {
            Ok(shard) => shard,
            Err(error) => {
                out.decision.replies.push(asked.refused(error));
                return out;
            }
        };

        let mut context = self.context(shard, now, &mut out);
        let response: Option<Response> = match &asked.request {
            Request::Init(request) => {
                context.init(request, asked.version_flags, given).map(Response::from)
            }
            Request::End(request) => {
                context.end_txn(request, asked.version_flags, given).map(Response::from)
            }
        };

        if let Some(response) = response {
            out.answer(asked.to, response, [shard]);
        } else if self.waiting.len() < self.config.max_waiting {
            self.waiting.push_back(asked);
        } else {
            out.decision.replies.push(asked.refused(ErrorCode::COORDINATOR_NOT_AVAILABLE));
        }

        self.decided(out)
    }

    /// Validates a request, and returns its shard if this broker leads it.
    fn admit(&self, asked: &WaitingRequest) -> Result<i32, ErrorCode> {
        if let Request::Init(request) = &asked.request {
            init::check(request, self.config.max_timeout_ms)?;
        }
        self.check(asked.transactional_id())
    }

    /// Handles AddPartitionsToTxn.
    pub fn add_partitions_to_txn(
        &mut self,
        now: Now,
        to: impl Into<ReplyTo>,
        version_flags: VersionFlags,
        request: ap::AddPartitionsToTxnRequest,
        topics: &dyn TopicView,
    ) -> Outcome {
        let to = to.into();
        let mut out = Outcome::default();
        let mut after = BTreeSet::new();
        let mut seen = BTreeSet::new();
        let transactions = if version_flags.txn_from_broker {
            request.transactions
        } else {
            vec![single(request)]
        };

        let mut results = Vec::new();
        for asked in transactions {
            // A second entry for an id would not see the partitions that the first one adds.
            let is_first = seen.insert(asked.transactional_id.clone());
            let shard = if is_first {
                self.check(&asked.transactional_id)
            } else {
                Err(ErrorCode::INVALID_REQUEST)
            };

            let missing = add_or_verify_partitions::missing(&asked.topics, topics);
            let topic_results = match (missing, shard) {
                (Some(errors), _) => errors,
                (None, Ok(shard)) => {
                    after.insert(shard);
                    self.context(shard, now, &mut out).add_or_verify(version_flags, &asked)
                }
                (None, Err(error)) => {
                    add_or_verify_partitions::same_for_all(&asked.topics, version_flags, error)
                }
            };

            let transactional_id = asked.transactional_id;
            results.push(ap::AddPartitionsToTxnResult { transactional_id, topic_results });
        }

        let mut response = ap::AddPartitionsToTxnResponse::default();
        if version_flags.txn_from_broker {
            response.results_by_transaction = results;
        } else {
            response.results_by_topic_v3_and_below =
                results.into_iter().flat_map(|r| r.topic_results).collect();
        }

        out.answer(to, response, after);
        self.decided(out)
    }

    /// Handles AddOffsetsToTxn. `stored_in` is the partition of `__consumer_offsets` that stores
    /// the group: it gets a marker like every other partition of the transaction.
    pub fn add_offsets_to_txn(
        &mut self,
        now: Now,
        to: impl Into<ReplyTo>,
        version_flags: VersionFlags,
        request: &AddOffsetsToTxnRequest,
        stored_in: (&str, i32),
    ) -> Outcome {
        let to = to.into();
        let mut out = Outcome::default();
        let mut after = None;
        let addition = Addition {
            transactional_id: &request.transactional_id,
            sender: Producer { id: ProducerId(request.producer_id), epoch: request.producer_epoch },
            partitions: Partitions::from([(stored_in.0.to_owned(), [stored_in.1].into())]),
            version: 0,
        };

        let result = self.check(&request.transactional_id).and_then(|shard| {
            after = Some(shard);
            self.context(shard, now, &mut out).add(&addition)
        });
        let error_code =
            result.map_or_else(|error| version_flags.txn_error(error), |()| ErrorCode::NONE);

        out.answer(to, AddOffsetsToTxnResponse { error_code, ..Default::default() }, after);
        self.decided(out)
    }

    /// Handles DescribeTransactions.
    pub fn describe(
        &self,
        to: impl Into<ReplyTo>,
        request: DescribeTransactionsRequest,
    ) -> Outcome {
        let to = to.into();
        let mut out = Outcome::default();
        let mut after = BTreeSet::new();
        let states = request.transactional_ids.into_iter().map(|id| match self.check(&id) {
            Ok(shard) => {
                let (description, is_committed) = list::describe(self.shards.state(shard), id);
                after.extend((!is_committed).then_some(shard));
                description
            }
            Err(error) => list::refused(id, error),
        });

        let transaction_states = states.collect();
        out.answer(
            to,
            DescribeTransactionsResponse { transaction_states, ..Default::default() },
            after,
        );

        out
    }

    /// Returns the filter for the pattern of a request. An empty pattern is no filter.
    pub(crate) fn id_filter(
        &self,
        request: &ListTransactionsRequest,
    ) -> Result<Option<IdFilter>, ErrorCode> {
        let text = request.transactional_id_pattern.as_ref().filter(|text| !text.is_empty());
        let ids =
            || self.shards.led().flat_map(|shard| self.shards.state(shard).transactions.keys());

        text.map(|text| IdFilter::new(text, ids().cloned().collect())).transpose()
    }

    /// Answers ListTransactions. While a shard is loading, the list would be incomplete.
    pub(crate) fn list(
        &self,
        now: Now,
        to: ReplyTo,
        request: &ListTransactionsRequest,
        filter: Result<Option<IdFilter>, ErrorCode>,
    ) -> Outcome {
        let mut response = ListTransactionsResponse::default();
        let mut out = Outcome::default();
        let is_loading = self.shards.any_loading();
        let filter = if is_loading { Err(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS) } else { filter };

        let filter = match filter {
            Ok(filter) => filter,
            Err(error_code) => {
                out.answer(to, ListTransactionsResponse { error_code, ..response }, []);
                return out;
            }
        };

        let mut after = Vec::new();
        for shard in self.shards.led() {
            let (mut all, is_committed) = list::all(self.shards.state(shard));
            all.retain(|id, known| {
                list::matches(request, known, now.wall)
                    && filter.as_ref().is_none_or(|filter| filter.matches(id))
            });

            let entries = all.into_iter().map(|(id, known)| list::entry(id, known));
            response.transaction_states.extend(entries);
            after.extend((!is_committed).then_some(shard));
        }

        response.unknown_state_filters = list::unknown_states(request);
        out.answer(to, response, after);
        out
    }

    /// Returns the transactional ids under which some producers have partitions in a transaction.
    pub(crate) fn running_ids(&self, producers: &BTreeSet<i64>) -> impl Iterator<Item = &str> {
        let all = self.shards.led().flat_map(|shard| &self.shards.state(shard).transactions);
        let running = all
            .filter(|(_, it)| producers.contains(&it.producer.id.0) && !it.partitions.is_empty());

        running.map(|(id, _)| &**id)
    }

    /// Returns the shard of an id, if the id is valid and this broker leads the shard.
    fn check(&self, transactional_id: &str) -> Result<i32, ErrorCode> {
        if transactional_id.is_empty() {
            return Err(ErrorCode::INVALID_REQUEST);
        }
        self.shards.check(transactional_id)
    }
}

/// Returns the only transaction in a request of a client.
fn single(request: ap::AddPartitionsToTxnRequest) -> ap::AddPartitionsToTxnTransaction {
    ap::AddPartitionsToTxnTransaction {
        transactional_id: request.v3_and_below_transactional_id,
        producer_id: request.v3_and_below_producer_id,
        producer_epoch: request.v3_and_below_producer_epoch,
        verify_only: false,
        topics: request.v3_and_below_topics,
    }
}
