//! Aborts a transaction in one partition, if no coordinator will end it (KIP-664).

use quipu_client::{Target, TopicPartition};
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::describe_producers::{
    DescribeProducersRequest, DescribeProducersResponse, ProducerState, TopicRequest,
};
use quipu_protocol::wire::messages::write_txn_markers::{
    WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest, WriteTxnMarkersResponse,
};

use crate::connection::Connection;
use crate::error::{AdminError, BrokerError, Missing, Partial};
use crate::topics;
use crate::transactions::{self, TransactionFilter};

/// Returns the producer whose open transaction begins at this offset. Otherwise, the error names
/// the open transactions of the partition.
pub async fn find_open(
    cluster: &Connection,
    of: &TopicPartition,
    start_offset: Option<i64>,
) -> Result<ProducerState, AdminError> {
    let topic = topics::find(cluster, &of.topic).await?;
    if !topic.partitions.iter().any(|p| p.partition_index == of.partition) {
        return Err(AdminError::PartitionNotFound {
            topic: of.topic.to_string(),
            partition: of.partition,
        });
    }

    chosen(of, &open(cluster, of).await?, start_offset)
}

/// Fails if a coordinator still runs the transaction, or if that cannot be found out.
pub async fn check_hanging(
    cluster: &Connection,
    of: &TopicPartition,
    by: &ProducerState,
) -> Result<(), AdminError> {
    let filter = TransactionFilter { producer_ids: vec![by.producer_id], ..Default::default() };
    let Partial { values: found, failures: mut wrong } =
        transactions::list(cluster, filter).await?;
    if !wrong.is_empty() {
        wrong.push(AdminError::MayStillRun);
        return Err(AdminError::Several(wrong));
    }

    for (_, listed) in found {
        let id = &listed.transactional_id;
        let state = transactions::describe(cluster, id).await?;
        if state.producer_id == by.producer_id
            && transactions::partitions(&state).any(|p| p == (&*of.topic, of.partition))
        {
            return Err(AdminError::NotHanging {
                timeout_s: f64::from(state.transaction_timeout_ms) / 1000.0,
                id: id.to_string(),
                partition: of.clone(),
            });
        }
    }

    Ok(())
}

/// Has the partition's leader write a marker that aborts the producer's transaction.
pub async fn abort(
    cluster: &Connection,
    of: &TopicPartition,
    by: &ProducerState,
) -> Result<(), AdminError> {
    let topic = WritableTxnMarkerTopic {
        name: of.topic.to_string(),
        partition_indexes: vec![of.partition],
    };
    let marker = WritableTxnMarker {
        producer_id: by.producer_id,
        producer_epoch: i16::try_from(by.producer_epoch)
            .map_err(|_| AdminError::InvalidProducerEpoch { epoch: by.producer_epoch })?,
        transaction_result: false,
        topics: vec![topic],
        // It is -1 if no coordinator has written a marker for this producer yet.
        coordinator_epoch: by.coordinator_epoch.max(0),
        ..Default::default()
    };

    let request = WriteTxnMarkersRequest { markers: vec![marker] };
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
    let topic = TopicRequest { name: of.topic.to_string(), partition_indexes: vec![of.partition] };
    let request = DescribeProducersRequest { topics: vec![topic] };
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
