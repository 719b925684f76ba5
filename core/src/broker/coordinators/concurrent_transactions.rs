//! Requests for a transactional id whose last transaction is still ending.
//!
//! Kafka answers them with CONCURRENT_TRANSACTIONS, and the client tries again after a while. Here
//! they first wait until the markers are written, which mostly takes less time than the client's
//! pause.

use std::collections::BTreeMap;

use crate::broker::Broker;
use crate::broker::interface::Caller;
use crate::broker::step_context::StepContext;
use crate::coordinator::timers::Alarms;
use crate::ids::ConnId;
use crate::time::Instant;
use crate::transaction::{Id, Outcome};
use crate::wire::version_flags::VersionFlags;
use crate::wire::{ErrorCode, Request, Response};

/// The longest time that a request waits.
const LONGEST_WAIT_MS: i64 = 100;
/// The most requests that are answered in one wake because they have waited long enough.
const EXPIRED_PER_WAKE: usize = 256;

/// A request with its sender.
#[derive(Debug)]
pub(crate) struct Asked {
    pub(crate) to: Caller,
    pub(crate) version_flags: VersionFlags,
    pub(crate) request: Request,
}

/// The requests that wait, at most one for each transactional id.
#[derive(Debug, Default)]
pub(crate) struct ConcurrentTransactions {
    waiting: BTreeMap<Id, Asked>,
    deadlines: Alarms<Id>,
}

impl ConcurrentTransactions {
    /// Returns when the first request has waited long enough.
    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        self.deadlines.next()
    }

    /// Drops the requests of a closed connection.
    pub(crate) fn gone(&mut self, conn: ConnId) {
        let ConcurrentTransactions { waiting, deadlines } = self;
        waiting.retain(|id, asked| {
            let stays = asked.to.conn != conn;
            if !stays {
                deadlines.cancel(id);
            }
            stays
        });
    }

    /// Lets a request wait, if its response in `outcome` says that a transaction is ending and no
    /// other request of its id waits. Then its response is dropped.
    fn hold(&mut self, asked: Asked, id: &Id, until: Instant, outcome: &mut Outcome) {
        let replies = &mut outcome.decision.replies;
        let is_first = !self.waiting.contains_key(id);
        if is_first && replies.pop_if(|answer| is_concurrent(&answer.response)).is_some() {
            self.waiting.insert(id.clone(), asked);
            self.deadlines.set(id.clone(), until);
        }
    }

    /// Takes the next request that has waited long enough.
    fn next_expired(&mut self, now: Instant, budget: &mut usize) -> Option<Asked> {
        let id = self.deadlines.pop(now, budget)?;
        self.waiting.remove(&id)
    }

    fn take(&mut self, id: &Id) -> Option<Asked> {
        self.deadlines.cancel(id);
        self.waiting.remove(id)
    }
}

impl Broker {
    /// Handles a request for the transaction coordinator. If the last transaction of its id is
    /// still ending, it waits.
    pub(crate) fn transaction_request(
        &mut self,
        step: &mut StepContext,
        to: Caller,
        version_flags: VersionFlags,
        request: Request,
    ) {
        let Some(id) = transactional_id(&request).map(Id::from) else {
            return self.answer_transaction_request(step, Asked { to, version_flags, request });
        };
        let again = Asked { to, version_flags, request: request.clone() };
        let mut outcome =
            self.decide_transaction_request(step, Asked { to, version_flags, request });
        let until = step.now.mono.after_ms(LONGEST_WAIT_MS);
        let concurrent = &mut self.coordinators.concurrent_transactions;
        if concurrent.waiting.len() < self.cluster.bounds.transaction_requests {
            concurrent.hold(again, &id, until, &mut outcome);
        }
        self.carry_out_transactions(step, outcome);
        self.give_producer_ids(step);
        self.answer_after_transaction(step, &id);
    }

    fn answer_transaction_request(&mut self, step: &mut StepContext, asked: Asked) {
        let outcome = self.decide_transaction_request(step, asked);
        self.carry_out_transactions(step, outcome);
        self.give_producer_ids(step);
    }

    /// Answers the request that waits for the end of a transaction, if that has ended.
    pub(crate) fn answer_after_transaction(&mut self, step: &mut StepContext, id: &Id) {
        if !self.coordinators.transactions.is_ending(id)
            && let Some(asked) = self.coordinators.concurrent_transactions.take(id)
        {
            self.answer_transaction_request(step, asked);
        }
    }

    /// Answers the requests that have waited long enough.
    pub(crate) fn wake_concurrent_transactions(&mut self, step: &mut StepContext) {
        let mut budget = EXPIRED_PER_WAKE;
        while let Some(asked) =
            self.coordinators.concurrent_transactions.next_expired(step.now.mono, &mut budget)
        {
            self.answer_transaction_request(step, asked);
        }
    }
}

/// Returns the transactional id of a client's request that needs the end of the transaction before.
/// A broker that adds partitions must ask again: in the meantime, its own partitions may have got
/// the markers.
fn transactional_id(request: &Request) -> Option<&str> {
    let id = match request {
        Request::InitProducerId(r) => r.transactional_id.as_deref()?,
        Request::AddPartitionsToTxn(r) => &r.v3_and_below_transactional_id,
        Request::AddOffsetsToTxn(r) => &r.transactional_id,
        Request::EndTxn(r) => &r.transactional_id,
        _ => return None,
    };
    (!id.is_empty()).then_some(id)
}

fn is_concurrent(response: &Response) -> bool {
    let code = match response {
        Response::InitProducerId(r) => r.error_code,
        Response::AddOffsetsToTxn(r) => r.error_code,
        Response::EndTxn(r) => r.error_code,
        Response::AddPartitionsToTxn(r) => {
            let topics = r.results_by_topic_v3_and_below.iter();
            let mut partitions = topics.flat_map(|topic| &topic.results_by_partition);
            partitions.next().map_or(ErrorCode::NONE, |partition| partition.partition_error_code)
        }
        _ => ErrorCode::NONE,
    };
    code == ErrorCode::CONCURRENT_TRANSACTIONS
}
