//! Requests for a transactional id whose last transaction is still ending.
//!
//! Kafka answers them with CONCURRENT_TRANSACTIONS, and the client tries again after a while. Here
//! they first wait until the markers are written, which mostly takes less time than the client's
//! pause.

use std::collections::BTreeMap;

use quipu_base::caller::ReplyTo;
use quipu_protocol::ids::ConnId;
use quipu_protocol::time::Instant;
use quipu_protocol::wire::version_flags::VersionFlags;
use quipu_protocol::wire::{ErrorCode, Request, Response};

use crate::coordinator::timers::Alarms;
use crate::transaction::{Id, Outcome};

/// A request with its sender.
#[derive(Clone, Debug)]
pub(crate) struct TransactionRequest {
    pub(crate) to: ReplyTo,
    pub(crate) version_flags: VersionFlags,
    pub(crate) request: Request,
}

/// The requests that wait, at most one for each transactional id.
#[derive(Debug, Default)]
pub(crate) struct ConcurrentTransactions {
    waiting: BTreeMap<Id, TransactionRequest>,
    deadlines: Alarms<Id>,
}

impl ConcurrentTransactions {
    /// Returns the number of requests that wait.
    pub(crate) fn len(&self) -> usize {
        self.waiting.len()
    }

    /// Returns when the first request has waited long enough.
    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        self.deadlines.next()
    }

    /// Drops the requests of a closed connection.
    pub(crate) fn gone(&mut self, conn: ConnId) {
        for (id, _) in self.waiting.extract_if(.., |_, asked| asked.to.is_on(conn)) {
            self.deadlines.cancel(&id);
        }
    }

    /// Lets a request wait, if its response in `outcome` says that a transaction is ending and no
    /// other request of its id waits. Then its response is dropped.
    pub(crate) fn hold(
        &mut self,
        asked: TransactionRequest,
        id: &Id,
        until: Instant,
        outcome: &mut Outcome,
    ) {
        let replies = &mut outcome.decision.replies;
        let is_first = !self.waiting.contains_key(id);
        if is_first && replies.pop_if(|answer| is_concurrent(&answer.response)).is_some() {
            self.waiting.insert(id.clone(), asked);
            self.deadlines.set(id.clone(), until);
        }
    }

    /// Takes the next request that has waited long enough.
    pub(crate) fn next_expired(
        &mut self,
        now: Instant,
        budget: &mut usize,
    ) -> Option<TransactionRequest> {
        let id = self.deadlines.pop(now, budget)?;
        self.waiting.remove(&id)
    }

    pub(crate) fn take(&mut self, id: &Id) -> Option<TransactionRequest> {
        self.deadlines.cancel(id);
        self.waiting.remove(id)
    }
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
