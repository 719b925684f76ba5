//! `quipu txn abort`: ends a transaction in one partition, if no coordinator will end it (KIP-664).

use clap::Args;
use quipu_client::{Target, TopicPartition};
use quipu_core::wire::ErrorCode;
use quipu_core::wire::messages::describe_producers::{
    DescribeProducersRequest, DescribeProducersResponse, ProducerState, TopicRequest,
};
use quipu_core::wire::messages::list_transactions::ListTransactionsRequest;
use quipu_core::wire::messages::write_txn_markers::{
    WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest, WriteTxnMarkersResponse,
};
use serde_json::json;

use super::offsets::topic_of;
use super::remote::{Cluster, Failed, Format, Remote, put, told};
use super::txn::{describe, listed, partitions};

/// Flags of `quipu txn abort`.
#[derive(Args, Debug)]
#[command(
    after_help = "A transaction that hangs keeps consumers with isolation.level=read_committed \
                  from reading its partition further. Without --start-offset, the command names \
                  the open transactions of the partition."
)]
pub(crate) struct AbortArgs {
    /// The topic
    #[arg(short, long)]
    topic: String,
    /// The partition
    #[arg(short, long, value_parser = clap::value_parser!(i32).range(0..))]
    partition: i32,
    /// The offset of the transaction's first record in the partition
    #[arg(long, value_name = "OFFSET", value_parser = clap::value_parser!(i64).range(0..))]
    start_offset: Option<i64>,
    /// Abort it even if its coordinator still runs it: its other partitions may then be committed
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    remote: Remote,
}

impl AbortArgs {
    pub(crate) async fn run(self) -> Result<(), Failed> {
        let cluster = self.remote.open();
        let of = TopicPartition::new(self.topic.as_str(), self.partition);
        check_partition(&cluster, &self.topic, self.partition).await?;
        let producer = chosen(&of, &open(&cluster, &of).await?, self.start_offset)?;
        if !self.force {
            check_hanging(&cluster, &of, &producer).await?;
        }
        abort(&cluster, &of, &producer).await?;
        let offset = producer.current_txn_start_offset;
        let id = producer.producer_id;
        let epoch = producer.producer_epoch;
        match self.remote.format {
            Format::Json => {
                put(json!({"topic": &*of.topic, "partition": of.partition, "start_offset": offset,
                "producer_id": id, "producer_epoch": epoch}))
            }
            Format::Text => {
                put(format!(
                    "aborted the transaction at offset {offset} of {of}, of producer {id} in \
                     epoch {epoch}"
                ));
            }
        }
        Ok(())
    }
}

async fn check_partition(cluster: &Cluster, topic: &str, partition: i32) -> Result<(), Failed> {
    let r = cluster.metadata(Some(&[topic.to_string()])).await?;
    let is_there = topic_of(&r, topic)?.partitions.iter().any(|p| p.partition_index == partition);
    if is_there {
        Ok(())
    } else {
        Err(Failed::one(format!("topic {topic} has no partition {partition}")))
    }
}

/// Returns the producers that have an open transaction in the partition, by its leader.
async fn open(cluster: &Cluster, of: &TopicPartition) -> Result<Vec<ProducerState>, Failed> {
    let topic = TopicRequest { name: of.topic.to_string(), partition_indexes: vec![of.partition] };
    let request = DescribeProducersRequest { topics: vec![topic] };
    let r: DescribeProducersResponse = cluster.ask(Target::Leader(of.clone()), request).await?;
    let found = r.topics.into_iter().flat_map(|t| t.partitions).next();
    let found =
        found.ok_or_else(|| Failed::one(format!("the broker's response does not contain {of}")))?;
    if found.error_code.is_err() {
        let why = told(found.error_code, found.error_message.as_deref());
        return Err(Failed::one(format!("producers of {of}: {why}")));
    }
    Ok(found.active_producers.into_iter().filter(|p| p.current_txn_start_offset >= 0).collect())
}

/// Returns the producer whose transaction begins at an offset. Otherwise, the error names the
/// transactions that are open.
fn chosen(
    of: &TopicPartition,
    open: &[ProducerState],
    start_offset: Option<i64>,
) -> Result<ProducerState, Failed> {
    if let Some(found) = open.iter().find(|p| Some(p.current_txn_start_offset) == start_offset) {
        return Ok(found.clone());
    }
    if open.is_empty() {
        return Err(Failed::one(format!("no transaction is open in {of}")));
    }
    let one = |p: &ProducerState| {
        format!(
            "{} (producer {} in epoch {})",
            p.current_txn_start_offset, p.producer_id, p.producer_epoch
        )
    };
    let open = open.iter().map(one).collect::<Vec<_>>().join(", ");
    let wrong = match start_offset {
        Some(offset) => format!("no open transaction begins at offset {offset}"),
        None => "--start-offset is missing".to_string(),
    };
    Err(Failed::one(format!("{wrong}; the open transactions of {of} begin at {open}")))
}

/// Fails if a coordinator still runs the transaction, or if that cannot be found out.
async fn check_hanging(
    cluster: &Cluster,
    of: &TopicPartition,
    by: &ProducerState,
) -> Result<(), Failed> {
    let request =
        ListTransactionsRequest { producer_id_filters: vec![by.producer_id], ..Default::default() };
    let (found, mut wrong) = listed(cluster, &request).await?;
    if !wrong.is_empty() {
        wrong.push(
            "a coordinator that did not answer may still run the transaction; --force aborts it \
             anyway"
                .into(),
        );
        return Err(Failed(wrong));
    }
    for (_, listed) in found {
        let id = &listed.transactional_id;
        let state = describe(cluster, id).await?;
        if state.producer_id == by.producer_id
            && partitions(&state).any(|p| p == (&*of.topic, of.partition))
        {
            return Err(Failed::one(format!(
                "the transaction does not hang: its producer can still end it, and the \
                 coordinator aborts it after its timeout of {} s; `quipu txn describe {id}` shows \
                 it. --force aborts it in {of} alone",
                f64::from(state.transaction_timeout_ms) / 1000.0
            )));
        }
    }
    Ok(())
}

/// Has the partition's leader write a marker that aborts the producer's transaction.
async fn abort(cluster: &Cluster, of: &TopicPartition, by: &ProducerState) -> Result<(), Failed> {
    let topic = WritableTxnMarkerTopic {
        name: of.topic.to_string(),
        partition_indexes: vec![of.partition],
    };
    let marker = WritableTxnMarker {
        producer_id: by.producer_id,
        producer_epoch: i16::try_from(by.producer_epoch).map_err(|_| {
            format!("the broker sent an invalid producer epoch: {}", by.producer_epoch)
        })?,
        transaction_result: false,
        topics: vec![topic],
        // It is -1 if no coordinator has written a marker for this producer yet.
        coordinator_epoch: by.coordinator_epoch.max(0),
        ..Default::default()
    };
    let request = WriteTxnMarkersRequest { markers: vec![marker] };
    let r: WriteTxnMarkersResponse = cluster.ask(Target::Leader(of.clone()), request).await?;
    let partition = r.markers.iter().flat_map(|m| &m.topics).flat_map(|t| &t.partitions).next();
    match partition.map(|p| p.error_code) {
        Some(ErrorCode::NONE) => Ok(()),
        Some(code) if code.retriable() => {
            Err(Failed::one(format!("{of}: {} Run the command again", told(code, None))))
        }
        Some(ErrorCode::INVALID_PRODUCER_EPOCH | ErrorCode::TRANSACTION_COORDINATOR_FENCED) => {
            Err(Failed::one(format!(
                "the transaction in {of} has just ended by itself; nothing was aborted"
            )))
        }
        Some(code) => Err(Failed::one(format!("{of}: {}", told(code, None)))),
        None => Err(Failed::one(format!("the broker's response does not contain {of}"))),
    }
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
            let Failed(why) = chosen(&of, &open, offset).unwrap_err();
            assert!(
                why[0]
                    .ends_with("t-0 begin at 3 (producer 7 in epoch 0), 5 (producer 8 in epoch 0)"),
                "{why:?}"
            );
        }
        assert_eq!(chosen(&of, &[], Some(4)), Err(Failed::one("no transaction is open in t-0")));
    }
}
