//! EndTxn: decides whether a transaction is committed or aborted. The decision is final once it is
//! stored.

use quipu_protocol::ids::ProducerId;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::end_txn::{EndTxnRequest, EndTxnResponse};
use quipu_protocol::wire::version_flags::VersionFlags;

use super::context::ShardContext;
use super::error_responses::end_failed;
use super::records::Id;
use super::state::{EndedBy, Producer, Status, Transaction, Verdict};

/// What EndTxn does with a transaction.
enum EndAction {
    /// Ends it.
    End(EndedBy, Option<ProducerId>),
    /// Returns the result again, since the request is a retry.
    Repeat,
    /// Gives this producer id to a producer whose transaction has timed out in its last epoch.
    Rotate(ProducerId),
    /// Waits for a new producer id.
    NeedsProducerId,
}

impl ShardContext<'_> {
    /// Handles EndTxn for an id of this shard. `given` is a new producer id, if the request has
    /// waited for one. Returns `None` if it must wait.
    pub(crate) fn end_txn(
        &mut self,
        request: &EndTxnRequest,
        version_flags: VersionFlags,
        given: Option<ProducerId>,
    ) -> Option<EndTxnResponse> {
        let id = Id::from(request.transactional_id.as_str());
        let Some(known) = self.transactions.get(&id) else {
            return Some(end_failed(ErrorCode::INVALID_PRODUCER_ID_MAPPING));
        };

        let sender =
            Producer { id: ProducerId(request.producer_id), epoch: request.producer_epoch };
        let verdict = if request.committed { Verdict::Commit } else { Verdict::Abort };
        let owner = match decide(known, sender, verdict, version_flags.txn_bumps_epoch, given) {
            Ok(EndAction::End(by, next_id)) => self.end(&id, verdict, by, next_id).owner(),
            Ok(EndAction::Repeat) => known.owner(),
            Ok(EndAction::Rotate(next_id)) => {
                let producer = Producer { id: next_id, epoch: 0 };
                let previous_id = Some(known.producer.id);
                self.store(&id, &Transaction { producer, previous_id, ..known.clone() });
                producer
            }
            Ok(EndAction::NeedsProducerId) => return None,
            Err(error) => {
                if matches!(error, ErrorCode::INVALID_TXN_STATE | ErrorCode::TRANSACTION_ABORTABLE)
                {
                    self.refuse_for_state(&id, sender, verdict, error);
                }

                // The versions with a new epoch for each transaction know all errors.
                let knows_all = version_flags.txn_bumps_epoch;
                return Some(end_failed(if knows_all {
                    error
                } else {
                    version_flags.txn_error(error)
                }));
            }
        };

        Some(EndTxnResponse {
            producer_id: owner.id.0,
            producer_epoch: owner.epoch,
            ..Default::default()
        })
    }

    /// Logs a refusal, and stores the state again so that the response waits for its commit. A deposed
    /// coordinator, which has missed the transaction, then cannot end a healthy producer (KAFKA-21181).
    fn refuse_for_state(&mut self, id: &Id, sender: Producer, verdict: Verdict, error: ErrorCode) {
        let request = if verdict == Verdict::Commit { "a commit" } else { "an abort" };
        self.log_refusal(id, sender, &format!("{request} with {error}"));

        let known = &self.transactions[id];
        if !matches!(known.status, Status::Prepared(_)) {
            self.store(id, known);
        }
    }
}

/// Decides the action (`TransactionCoordinator.endTransaction`). If the producer continues in a new
/// epoch after each transaction (`bumps`), its epoch tells a retry from the end of the next
/// transaction. Otherwise only the state does.
fn decide(
    known: &Transaction,
    sender: Producer,
    verdict: Verdict,
    bumps: bool,
    given: Option<ProducerId>,
) -> Result<EndAction, ErrorCode> {
    let has_ended = matches!(known.status, Status::Prepared(_) | Status::Complete(_));
    let retries = has_ended && if bumps { known.predecessor() == Some(sender) } else { true };
    if !bumps || !retries {
        known.check_owner(sender)?;
    }

    let end = match (known.producer.is_exhausted(), given) {
        _ if !bumps => EndAction::End(EndedBy::Producer, None),
        (false, _) => EndAction::End(EndedBy::ProducerWithBump, None),
        (true, Some(id)) => EndAction::End(EndedBy::ProducerWithBump, Some(id)),
        (true, None) => EndAction::NeedsProducerId,
    };

    match known.status {
        Status::Ongoing => Ok(end),
        // The transaction has timed out. Applications recover from this error (KAFKA-20785).
        Status::Prepared(Verdict::Abort) | Status::Complete(Verdict::Abort)
            if bumps && retries && verdict == Verdict::Commit =>
        {
            Err(ErrorCode::PRODUCER_FENCED)
        }
        Status::Prepared(decided) | Status::Complete(decided) if retries && decided != verdict => {
            Err(ErrorCode::INVALID_TXN_STATE)
        }
        Status::Prepared(_) => Err(ErrorCode::CONCURRENT_TRANSACTIONS),
        Status::Complete(_) if retries && known.lacks_owner() => {
            Ok(given.map_or(EndAction::NeedsProducerId, EndAction::Rotate))
        }
        Status::Complete(_) if retries => Ok(EndAction::Repeat),
        // A producer may abort a transaction to which it has added nothing yet, and gets its new
        // epoch.
        Status::Empty | Status::Complete(_) if bumps && verdict == Verdict::Abort => Ok(end),
        // Java's producer may send the commit before its first batch. To commit nothing would tell it
        // that its records are stored; this error lets it abort and go on.
        Status::Empty | Status::Complete(_) if bumps => Err(ErrorCode::TRANSACTION_ABORTABLE),
        Status::Empty | Status::Complete(_) => Err(ErrorCode::INVALID_TXN_STATE),
    }
}
