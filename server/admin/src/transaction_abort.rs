//! Aborts or commits a transaction in one partition, if no coordinator will end it (KIP-664).

use std::time::{Duration, Instant};

use futures::future::join_all;
use quipu_client::hanging_check::{HangingCheck, Objection, describe_producers, end_marker};
use quipu_client::{Target, TopicPartition};
use quipu_protocol::ids::BrokerId;
use quipu_protocol::record::control::Outcome;
use quipu_protocol::wire::messages::describe_producers::{
    DescribeProducersResponse, ProducerState,
};
use quipu_protocol::wire::messages::write_txn_markers::WriteTxnMarkersResponse;
use quipu_protocol::wire::{ErrorCode, Request, Response};

use crate::connection::Connection;
use crate::error::{AdminError, BrokerError, Missing};
use crate::{offsets, topics};

/// The pause before a check is repeated because leaders have changed.
const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// Returns the producer whose open transaction begins at this offset. Otherwise, the error names
/// the open transactions of the partition.
pub async fn find_open(
    cluster: &Connection,
    of: &TopicPartition,
    start_offset: Option<i64>,
) -> Result<ProducerState, AdminError> {
    let topic = topics::find(cluster, &of.topic).await?;
    offsets::chosen(&topic, &[of.partition])?;

    chosen(of, &open(cluster, of).await?, start_offset)
}

/// Fails if a coordinator still runs the transaction, if it has ended, or if that cannot be found out.
pub async fn check_hanging(
    cluster: &Connection,
    of: &TopicPartition,
    by: &ProducerState,
) -> Result<(), AdminError> {
    let deadline = Instant::now() + cluster.timeout;

    let cause = loop {
        match check_once(cluster, of, by).await {
            Ok(Ok(())) => return Ok(()),
            Ok(Err(Objection::Runs { id, timeout_ms })) => {
                let timeout_s = f64::from(timeout_ms) / 1000.0;
                return Err(AdminError::NotHanging { timeout_s, id, partition: of.clone() });
            }
            Ok(Err(Objection::Ended)) => {
                return Err(AdminError::TransactionEnded { partition: of.clone() });
            }
            Ok(Err(Objection::LeadersChange)) if Instant::now() < deadline => {
                tokio::time::sleep(RETRY_PAUSE).await;
            }
            Ok(Err(Objection::LeadersChange)) => break AdminError::LeadersChange,
            Ok(Err(Objection::NoCoordinator(count))) => {
                break AdminError::TransactionsUnknown { count };
            }
            Ok(Err(Objection::Refused(broker, code))) => {
                break at_broker(broker, BrokerError::new(code, None).into());
            }
            Err(error) => break error,
        }
    };

    let advice = if cause.is_denial() { AdminError::MayRunUnseen } else { AdminError::MayStillRun };
    Err(AdminError::Several(vec![cause, advice]))
}

/// Returns the verdict of one check, or the failure of a request.
async fn check_once(
    cluster: &Connection,
    of: &TopicPartition,
    by: &ProducerState,
) -> Result<Result<(), Objection>, AdminError> {
    let send = |(broker, request): (BrokerId, Request)| async move {
        let response = cluster.send::<Response>(Target::Broker(broker), request).await;
        response.map(|it| (broker, it)).map_err(|cause| at_broker(broker, cause))
    };

    let metadata = cluster.metadata(Some(&HangingCheck::topics(of))).await?;
    let mut check = match HangingCheck::new(of.clone(), by.clone(), &metadata) {
        Ok(check) => check,
        Err(objection) => return Ok(Err(objection)),
    };

    while !check.hangs() {
        let outcomes = join_all(check.requests().into_iter().map(send)).await;
        let responses = outcomes.into_iter().collect::<Result<_, _>>()?;

        if let Err(objection) = check.answered(responses) {
            return Ok(Err(objection));
        }
    }
    Ok(Ok(()))
}

fn at_broker(broker: BrokerId, cause: AdminError) -> AdminError {
    AdminError::AtBroker { broker: broker.0, cause: Box::new(cause) }
}

/// Has the partition's leader write a marker that aborts or commits the producer's transaction.
pub async fn end(
    cluster: &Connection,
    of: &TopicPartition,
    by: &ProducerState,
    outcome: Outcome,
) -> Result<(), AdminError> {
    let request = end_marker(of, by, outcome)
        .ok_or(AdminError::InvalidProducerEpoch { epoch: by.producer_epoch })?;
    let r: WriteTxnMarkersResponse = cluster.send(Target::Leader(of.clone()), request).await?;
    let partition = r.markers.iter().flat_map(|m| &m.topics).flat_map(|t| &t.partitions).next();

    match partition.map(|p| p.error_code) {
        Some(ErrorCode::NONE) => Ok(()),
        Some(code) if code.retriable() => Err(AdminError::AbortInterrupted {
            partition: of.clone(),
            cause: BrokerError::new(code, None),
        }),
        Some(ErrorCode::INVALID_PRODUCER_EPOCH | ErrorCode::TRANSACTION_COORDINATOR_FENCED) => {
            Err(AdminError::TransactionEnded { partition: of.clone() })
        }
        Some(code) => Err(AdminError::Partition {
            partition: of.clone(),
            cause: BrokerError::new(code, None),
        }),
        None => Err(AdminError::Incomplete(Missing::Partition(of.clone()))),
    }
}

/// Returns the producers that have an open transaction in the partition, by its leader.
async fn open(cluster: &Connection, of: &TopicPartition) -> Result<Vec<ProducerState>, AdminError> {
    let request = describe_producers(of);
    let r: DescribeProducersResponse = cluster.send(Target::Leader(of.clone()), request).await?;
    let found = r.topics.into_iter().flat_map(|t| t.partitions).next();
    let found = found.ok_or_else(|| AdminError::Incomplete(Missing::Partition(of.clone())))?;
    if found.error_code.is_err() {
        let why = BrokerError::new(found.error_code, found.error_message.as_deref());
        return Err(AdminError::Producers { partition: of.clone(), cause: why });
    }

    Ok(found.active_producers.into_iter().filter(|p| p.current_txn_start_offset >= 0).collect())
}

/// Returns the producer whose transaction begins at an offset. Otherwise, the error names the
/// transactions that are open.
fn chosen(
    of: &TopicPartition,
    open: &[ProducerState],
    start_offset: Option<i64>,
) -> Result<ProducerState, AdminError> {
    if let Some(found) = open.iter().find(|p| Some(p.current_txn_start_offset) == start_offset) {
        return Ok(found.clone());
    }
    if open.is_empty() {
        return Err(AdminError::NoOpenTransaction { partition: of.clone() });
    }
    Err(AdminError::NoTransactionAt { partition: of.clone(), start_offset, open: open.to_vec() })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn producer(producer_id: i64, current_txn_start_offset: i64) -> ProducerState {
        ProducerState { producer_id, current_txn_start_offset, ..Default::default() }
    }

    #[test]
    fn wrong_start_offset_names_the_open_transactions() {
        let of = TopicPartition::new("t", 0);
        let open = [producer(7, 3), producer(8, 5)];
        assert_eq!(chosen(&of, &open, Some(5)).unwrap().producer_id, 8);
        for offset in [None, Some(4)] {
            let why = chosen(&of, &open, offset).unwrap_err().to_string();
            assert!(
                why.ends_with("t-0 begin at 3 (producer 7 in epoch 0), 5 (producer 8 in epoch 0)"),
                "{why:?}"
            );
        }
        assert_eq!(
            chosen(&of, &[], Some(4)).unwrap_err().to_string(),
            "no transaction is open in t-0"
        );
    }
}
