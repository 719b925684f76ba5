//! InitProducerId: gives a producer a new epoch, which fences the earlier users of its
//! transactional id.

use quipu_protocol::ids::ProducerId;
use quipu_protocol::time::Timestamp;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::init_producer_id::{
    InitProducerIdRequest, InitProducerIdResponse,
};
use quipu_protocol::wire::version_flags::VersionFlags;

use super::context::ShardContext;
use super::error_responses::init_failed;
use super::records::Id;
use super::state::{EndedBy, Producer, Status, Transaction, Verdict};
use crate::coordinator::codec::STRING_MAX;

/// What InitProducerId does with an id.
enum InitAction {
    /// Stores this state, and returns its producer.
    Store(Transaction),
    /// Aborts the ongoing transaction. The client must ask again.
    Abort(EndedBy, Option<ProducerId>),
    /// Waits for a new producer id.
    NeedsProducerId,
}

/// Checks a request before its shard is known, and returns its transactional id
/// (`TransactionCoordinator.handleInitProducerId`).
pub(crate) fn check(
    request: &InitProducerIdRequest,
    max_timeout_ms: i32,
) -> Result<&str, ErrorCode> {
    let id = request.transactional_id.as_deref().unwrap_or("");
    // A producer that continues sends both its id and its epoch.
    let halved = (request.producer_id < 0) != (request.producer_epoch < 0);

    if id.is_empty() || id.len() > STRING_MAX || halved {
        Err(ErrorCode::INVALID_REQUEST)
    } else if !(1..=max_timeout_ms).contains(&request.transaction_timeout_ms) {
        Err(ErrorCode::INVALID_TRANSACTION_TIMEOUT)
    } else {
        Ok(id)
    }
}

impl ShardContext<'_> {
    /// Handles InitProducerId for an id of this shard. `given` is a new producer id, if the request
    /// has waited for one. Returns `None` if it must wait.
    pub(crate) fn init(
        &mut self,
        request: &InitProducerIdRequest,
        version_flags: VersionFlags,
        given: Option<ProducerId>,
    ) -> Option<InitProducerIdResponse> {
        let id = Id::from(request.transactional_id.as_deref().unwrap_or(""));
        let sender = (request.producer_id >= 0).then_some(Producer {
            id: ProducerId(request.producer_id),
            epoch: request.producer_epoch,
        });
        let known = self.transactions.get(&id);
        if known.is_none() && self.transactions.len() >= self.config.max_ids_per_shard {
            return Some(init_failed(ErrorCode::COORDINATOR_NOT_AVAILABLE));
        }

        let trusted = self.config.first_trusted_producer_id;
        match decide(known, sender, given, trusted, request.transaction_timeout_ms, self.now.wall) {
            Ok(InitAction::Store(next)) => {
                self.store(&id, &next);
                let Producer { id: producer_id, epoch: producer_epoch } = next.producer;
                Some(InitProducerIdResponse {
                    producer_id: producer_id.0,
                    producer_epoch,
                    ..Default::default()
                })
            }
            Ok(InitAction::Abort(by, next_id)) => {
                self.end(&id, Verdict::Abort, by, next_id);
                Some(init_failed(ErrorCode::CONCURRENT_TRANSACTIONS))
            }
            Ok(InitAction::NeedsProducerId) => None,
            Err(error) => Some(init_failed(version_flags.txn_error(error))),
        }
    }
}

/// Decides the action. `sender` is the producer id and epoch that a producer wants to continue from
/// (KIP-360). The epoch is checked before the state, so a fenced producer cannot abort the
/// transaction of its successor.
///
/// A new producer gets a new id if the known one is below `trusted`. A partition may have the next
/// epoch of that id already. It would take new batches for duplicates, and the next commit would
/// include a transaction that the coordinator does not know.
fn decide(
    known: Option<&Transaction>,
    sender: Option<Producer>,
    given: Option<ProducerId>,
    trusted: ProducerId,
    timeout_ms: i32,
    now: Timestamp,
) -> Result<InitAction, ErrorCode> {
    let rotated = given.map(|id| Producer { id, epoch: 0 });
    let Some(known) = known else {
        let next = rotated.map(|next| Transaction::initialized(next, None, false, timeout_ms, now));
        return Ok(next.map_or(InitAction::NeedsProducerId, InitAction::Store));
    };

    let retries = sender.is_some() && sender == known.predecessor();
    if sender.is_some_and(|sender| !retries && known.check_owner(sender).is_err()) {
        return Err(ErrorCode::PRODUCER_FENCED);
    }

    let exhausted = known.producer.is_exhausted();
    let is_doubted = sender.is_none() && known.producer.id < trusted;
    match known.status {
        Status::Prepared(_) => Err(ErrorCode::CONCURRENT_TRANSACTIONS),
        Status::Ongoing if sender.is_none() => Ok(InitAction::Abort(EndedBy::Coordinator, None)),
        Status::Ongoing if exhausted && given.is_none() => Ok(InitAction::NeedsProducerId),
        Status::Ongoing => {
            Ok(InitAction::Abort(EndedBy::ProducerWithBump, given.filter(|_| exhausted)))
        }
        Status::Empty | Status::Complete(_) => {
            let next = if retries && !known.lacks_owner() {
                Some(known.producer)
            } else if exhausted || is_doubted {
                rotated
            } else {
                Some(known.producer.bumped())
            };

            let previous = sender.unwrap_or(known.producer).id;
            let store = |next| {
                Transaction::initialized(next, Some(previous), sender.is_some(), timeout_ms, now)
            };
            Ok(next.map(store).map_or(InitAction::NeedsProducerId, InitAction::Store))
        }
    }
}
