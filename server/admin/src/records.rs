//! Fetches records at given offsets, without a group and without waiting. Unlike a consumer, it
//! returns the records of aborted transactions and the markers too, and says what they are.

use std::collections::BTreeMap;

use bytes::Bytes;
use quipu_client::aborted::{Aborted, is_abort};
use quipu_client::{Isolation, Target};
use quipu_protocol::ids::{BrokerId, Offset, ProducerId};
use quipu_protocol::record::{Batch, BatchError, BatchHeader, RecordError, Records};
use quipu_protocol::wire;
use quipu_protocol::wire::messages::fetch::{
    FetchPartition, FetchRequest, FetchResponse, FetchTopic, PartitionData,
};

use crate::connection::Connection;
use crate::error::{AdminError, BrokerError};

/// The size limit of a response. A broker sends the first batch even if that is larger.
const RESPONSE_BYTES: i32 = 2 << 20;
/// The size limit of a batch after decompression.
const BATCH_BYTES: usize = 16 << 20;

/// Where to read in a partition.
#[derive(Clone, Copy, Debug)]
pub struct Position {
    /// The partition.
    pub partition: i32,
    /// The first offset.
    pub offset: i64,
    /// The most bytes. Only the first partition of a request gets a batch that is larger.
    pub max_bytes: i32,
}

/// What the records of a batch are to transactions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransactionState {
    /// They were written outside of a transaction.
    None,
    /// Their transaction was committed.
    Committed,
    /// Their transaction was aborted.
    Aborted,
    /// Their transaction is open, or they lie behind one that is.
    Pending,
    /// The batch marks the commit of a transaction.
    CommitMarker,
    /// The batch marks the abort of a transaction.
    AbortMarker,
}

/// The batches that a broker has sent for one partition. Each is decompressed when it is taken.
#[derive(Debug)]
pub struct Batches {
    bytes: Bytes,
    /// `None` beyond the last stable offset, where brokers do not list aborted transactions.
    aborted: Option<Aborted>,
}

/// One batch.
#[derive(Debug)]
pub struct OpenBatch {
    /// Its header.
    pub header: BatchHeader,
    /// Its size as it is stored.
    pub bytes: usize,
    /// What its records are to transactions.
    pub state: TransactionState,
    /// Its records, or why they cannot be read.
    pub records: Result<Records, UnreadableBatch>,
}

/// The reason why a batch cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum UnreadableBatch {
    /// Its header or its checksum is wrong.
    #[error(transparent)]
    Batch(#[from] BatchError),
    /// Its records cannot be decompressed or parsed.
    #[error(transparent)]
    Record(#[from] RecordError),
}

/// Fetches from partitions of a topic that a broker leads. `ReadCommitted` returns nothing beyond
/// the last stable offset.
pub async fn fetch(
    cluster: &Connection,
    leader: i32,
    topic: &str,
    positions: &[Position],
    isolation: Isolation,
) -> Result<BTreeMap<i32, Result<Batches, BrokerError>>, AdminError> {
    let partitions = positions.iter().map(|at| FetchPartition {
        partition: at.partition,
        fetch_offset: at.offset,
        partition_max_bytes: at.max_bytes,
        ..Default::default()
    });
    let topic =
        FetchTopic { topic: topic.into(), partitions: partitions.collect(), ..Default::default() };
    let request = FetchRequest {
        max_bytes: RESPONSE_BYTES,
        isolation_level: i8::from(isolation == Isolation::ReadCommitted),
        topics: vec![topic],
        ..Default::default()
    };

    let response: FetchResponse = cluster.send(Target::Broker(BrokerId(leader)), request).await?;
    BrokerError::check(response.error_code, None)?;

    let parts = response.responses.into_iter().flat_map(|topic| topic.partitions);
    Ok(parts.map(|part| (part.partition_index, Batches::of(part, isolation))).collect())
}

impl TransactionState {
    /// Returns whether the records count: they need no commit, or have had it.
    pub fn is_committed(self) -> bool {
        matches!(self, TransactionState::None | TransactionState::Committed)
    }

    /// Returns whether the batch is a marker, which consumers never see.
    pub fn is_marker(self) -> bool {
        matches!(self, TransactionState::CommitMarker | TransactionState::AbortMarker)
    }
}

impl Batches {
    fn of(part: PartitionData, isolation: Isolation) -> Result<Batches, BrokerError> {
        BrokerError::check(part.error_code, None)?;

        let listed = part.aborted_transactions.unwrap_or_default().into_iter();
        let listed = listed.map(|it| (ProducerId(it.producer_id), Offset(it.first_offset)));
        let bytes = match part.records {
            Some(wire::Records::Held(mut chunks)) if chunks.len() == 1 => chunks.remove(0),
            Some(wire::Records::Held(chunks)) => chunks.concat().into(),
            // A decoded response never refers to records on disk.
            Some(wire::Records::OnDisk(_)) | None => Bytes::new(),
        };

        let aborted = (isolation == Isolation::ReadCommitted).then(|| Aborted::new(listed));
        Ok(Batches { bytes, aborted })
    }

    fn open(&mut self, batch: &Batch) -> OpenBatch {
        let header = *batch.header();
        let records = open_records(batch);
        let marker = records.as_ref().ok().filter(|_| header.is_control());
        let marker = marker.and_then(|records| records.clone().next()?.ok());
        let is_hidden = self.aborted.as_mut().map(|it| it.hides(&header, marker.as_ref()));

        let state = match (marker, is_hidden) {
            (Some(marker), _) if is_abort(&marker) => TransactionState::AbortMarker,
            (Some(_), _) => TransactionState::CommitMarker,
            _ if !header.is_transactional() => TransactionState::None,
            (None, Some(true)) => TransactionState::Aborted,
            (None, Some(false)) => TransactionState::Committed,
            (None, None) => TransactionState::Pending,
        };

        OpenBatch { header, bytes: batch.size(), state, records }
    }
}

impl Iterator for Batches {
    type Item = Result<OpenBatch, UnreadableBatch>;

    fn next(&mut self) -> Option<Self::Item> {
        match Batch::take(&mut self.bytes) {
            Ok(batch) => Some(Ok(self.open(&batch))),
            // Brokers may truncate the last batch of a response.
            Err(BatchError::Truncated) => None,
            Err(error) => {
                self.bytes.clear();
                Some(Err(error.into()))
            }
        }
    }
}

fn open_records(batch: &Batch) -> Result<Records, UnreadableBatch> {
    batch.check_crc()?;
    Ok(Records::open(batch, BATCH_BYTES)?)
}
