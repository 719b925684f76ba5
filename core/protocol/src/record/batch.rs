//! A record batch: the 61 bytes of its header as numbers, and its records as a slice of the frame
//! that they arrived in.
//!
//! The CRC covers neither the base offset nor the partition leader epoch, so the leader sets both
//! without touching the records (Kafka: `DefaultRecordBatch`).

use bytes::Bytes;

use crate::ids::{LeaderEpoch, Offset, ProducerId};
use crate::time::Timestamp;

/// Size of a batch header in bytes.
pub const HEADER_BYTES: usize = 61;
/// Bytes that the length field does not count: the base offset and the length itself.
pub const LENGTH_OVERHEAD: usize = 12;
/// Size of the fields that are set on append: base offset, length, leader epoch.
pub const PREFIX_BYTES: usize = 16;
/// Position of the CRC.
const CRC_AT: usize = 17;
/// Position of the first byte that the CRC covers.
const CRC_FROM: usize = 21;
/// The only supported record format: v2.
const MAGIC: i8 = 2;

/// The most offsets that can be missing between two batches. A segment has no more, because its
/// indexes hold offsets relative to its base.
pub const MAX_GAP: i64 = i32::MAX as i64;

const CODEC_MASK: i16 = 0b111;
const LOG_APPEND_TIME: i16 = 1 << 3;
const TRANSACTIONAL: i16 = 1 << 4;
const CONTROL: i16 = 1 << 5;
const DELETE_HORIZON: i16 = 1 << 6;

/// How the records of a batch are compressed. It is displayed as `compression.type` spells it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, strum::Display, strum::FromRepr)]
#[strum(serialize_all = "lowercase")]
pub enum Codec {
    /// Not compressed.
    None = 0,
    /// gzip (RFC 1952).
    Gzip = 1,
    /// snappy, in the xerial framing of Kafka's Java client or bare.
    Snappy = 2,
    /// lz4 frames.
    Lz4 = 3,
    /// Zstandard frames.
    Zstd = 4,
}

/// The header of a batch, field by field in wire order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchHeader {
    /// Offset of the first record. 0 in what a client sends; set on append.
    pub base_offset: Offset,
    /// Epoch of the leader that appended the batch. Set on append.
    pub leader_epoch: LeaderEpoch,
    /// CRC32C of everything from the attributes on.
    pub crc: u32,
    /// Codec, timestamp type and flags.
    pub attributes: i16,
    /// Offset of the last record, relative to the base offset. It stays the same when compaction
    /// removes records.
    pub last_offset_delta: i32,
    /// Timestamp to which the records' timestamp deltas are added.
    pub base_timestamp: Timestamp,
    /// The largest timestamp of the batch, or the time of the append for LogAppendTime.
    pub max_timestamp: Timestamp,
    /// The id of the idempotent producer, or -1.
    pub producer_id: ProducerId,
    /// The producer's epoch, or -1.
    pub producer_epoch: i16,
    /// Sequence number of the first record, or -1.
    pub base_sequence: i32,
    /// Number of records.
    pub count: i32,
}

impl Codec {
    /// Returns the codec with this number, if there is one.
    #[inline]
    pub fn from_id(id: i16) -> Option<Codec> {
        Codec::from_repr(usize::try_from(id).ok()?)
    }

    /// Returns the codec's number in the attributes (Kafka: `CompressionType.id`).
    pub fn id(self) -> i16 {
        self as i16
    }
}

impl BatchHeader {
    /// The header of a batch without offsets, records and producer.
    pub(super) const EMPTY: BatchHeader = BatchHeader {
        base_offset: Offset(0),
        leader_epoch: LeaderEpoch(-1),
        crc: 0,
        attributes: 0,
        last_offset_delta: -1,
        base_timestamp: Timestamp(-1),
        max_timestamp: Timestamp(-1),
        producer_id: ProducerId(-1),
        producer_epoch: -1,
        base_sequence: -1,
        count: 0,
    };

    /// Returns the codec in the attributes, or `None` if its number is unknown.
    pub fn codec(&self) -> Option<Codec> {
        Codec::from_id(self.attributes & CODEC_MASK)
    }

    /// Returns true if the timestamps were set by the broker (LogAppendTime) and not by the
    /// producer.
    pub fn is_log_append_time(&self) -> bool {
        self.attributes & LOG_APPEND_TIME != 0
    }

    /// Returns true if the batch belongs to a transaction.
    pub fn is_transactional(&self) -> bool {
        self.attributes & TRANSACTIONAL != 0
    }

    /// Returns true if the batch contains control records, which clients never see.
    pub fn is_control(&self) -> bool {
        self.attributes & CONTROL != 0
    }

    /// Clears the attributes that the format does not define. The delete horizon flag (KIP-534) is
    /// defined and stays.
    pub fn clear_unknown_attributes(&mut self) {
        self.attributes &= CODEC_MASK | LOG_APPEND_TIME | TRANSACTIONAL | CONTROL | DELETE_HORIZON;
    }

    /// Sets the codec of the records.
    pub fn set_codec(&mut self, codec: Codec) {
        self.attributes = (self.attributes & !CODEC_MASK) | codec.id();
    }

    /// Sets the timestamp type to CreateTime: records have their producer's timestamps.
    pub fn set_create_time(&mut self) {
        self.attributes &= !LOG_APPEND_TIME;
    }

    /// Sets the timestamp type to LogAppendTime: all records get the broker's time `now`.
    pub fn set_log_append_time(&mut self, now: Timestamp) {
        self.attributes |= LOG_APPEND_TIME;
        self.max_timestamp = now;
    }

    /// Marks the batch as part of a transaction.
    pub fn set_transactional(&mut self) {
        self.attributes |= TRANSACTIONAL;
    }

    /// Marks the records as control records.
    pub fn set_control(&mut self) {
        self.attributes |= CONTROL;
    }

    /// Returns the time from which compaction may remove the tombstones and markers in the batch,
    /// if it is set (KIP-534). It takes the place of the base timestamp.
    pub fn delete_horizon(&self) -> Option<Timestamp> {
        (self.attributes & DELETE_HORIZON != 0).then_some(self.base_timestamp)
    }

    /// Sets the delete horizon. The timestamp deltas of the records must then count from it.
    pub(super) fn set_delete_horizon(&mut self, horizon: Timestamp) {
        self.attributes |= DELETE_HORIZON;
        self.base_timestamp = horizon;
    }

    /// Returns true if an idempotent producer sent the batch.
    pub fn has_producer(&self) -> bool {
        self.producer_id.0 >= 0
    }

    /// Returns the timestamp of a record with this timestamp delta, or `None` if it overflows.
    #[inline]
    pub fn timestamp_of(&self, delta: i64) -> Option<Timestamp> {
        if self.is_log_append_time() {
            return Some(self.max_timestamp);
        }
        self.base_timestamp.0.checked_add(delta).map(Timestamp)
    }

    /// Returns the offset of the last record.
    pub fn last_offset(&self) -> Offset {
        self.base_offset + i64::from(self.last_offset_delta)
    }

    /// Returns the offset after the last record: the base offset of the next batch, unless
    /// compaction has removed that.
    pub fn next_offset(&self) -> Offset {
        self.last_offset() + 1
    }

    /// Returns true if compaction has removed some or all of the records.
    pub fn lacks_records(&self) -> bool {
        self.count <= self.last_offset_delta
    }

    /// Returns true if this can be the next batch of a log that ends at `end`. `epoch` is the
    /// leader epoch of the last batch, negative if there is none.
    ///
    /// Compaction may have removed batches between the two. It keeps the first and the last batch
    /// of each leader epoch in each segment, so a gap lies within one epoch and is smaller than a
    /// segment.
    pub fn follows(&self, end: Offset, epoch: LeaderEpoch) -> bool {
        match self.base_offset - end {
            0 => self.leader_epoch >= epoch,
            1..=MAX_GAP => self.leader_epoch == epoch || epoch < LeaderEpoch(0),
            _ => false,
        }
    }
}

/// Why bytes cannot be read as a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BatchError {
    /// There are fewer bytes than a header has or than the length field says.
    #[error("the batch is cut short")]
    Truncated,
    /// The length field is smaller than the rest of a header.
    #[error("the batch claims a length of {0} bytes")]
    Length(i32),
    /// The record format is not v2.
    #[error("record format v{0} is not supported, only v2 is")]
    Magic(i8),
    /// The checksum does not match the bytes.
    #[error("the batch's CRC is {claimed:08x}, its bytes give {computed:08x}")]
    Crc {
        /// The CRC in the header.
        claimed: u32,
        /// The CRC computed from the bytes.
        computed: u32,
    },
}

/// A record batch. Cloning shares the bytes.
#[derive(Clone, PartialEq, Eq)]
pub struct Batch {
    header: BatchHeader,
    /// The whole batch as it arrived. `header` replaces its first 16 bytes.
    bytes: Bytes,
}

impl std::fmt::Debug for Batch {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            f,
            "Batch({}..={}, {} bytes)",
            self.header.base_offset,
            self.header.last_offset(),
            self.bytes.len()
        )
    }
}

impl Batch {
    /// Takes the first batch off `bytes`. Does not check the CRC: see [`Batch::check_crc`].
    pub fn take(bytes: &mut Bytes) -> Result<Batch, BatchError> {
        let (header, size) = read_header(bytes)?;
        if bytes.len() < size {
            return Err(BatchError::Truncated);
        }
        Ok(Batch { header, bytes: bytes.split_to(size) })
    }

    /// Writes a batch from its header and its records, which must be compressed as the header says.
    /// Computes the CRC.
    ///
    /// # Panics
    /// Panics if the batch exceeds the 2 GiB that its length field can express. Callers have
    /// smaller limits.
    pub fn assemble(header: BatchHeader, body: &[u8]) -> Batch {
        let length = i32::try_from(HEADER_BYTES - LENGTH_OVERHEAD + body.len());
        let length = length.expect("a batch is smaller than 2 GiB");
        let mut out = Vec::with_capacity(HEADER_BYTES + body.len());
        out.extend_from_slice(&header.base_offset.0.to_be_bytes());
        out.extend_from_slice(&length.to_be_bytes());
        out.extend_from_slice(&header.leader_epoch.0.to_be_bytes());
        out.push(MAGIC as u8);
        out.extend_from_slice(&[0; 4]);
        out.extend_from_slice(&header.attributes.to_be_bytes());
        out.extend_from_slice(&header.last_offset_delta.to_be_bytes());
        out.extend_from_slice(&header.base_timestamp.0.to_be_bytes());
        out.extend_from_slice(&header.max_timestamp.0.to_be_bytes());
        out.extend_from_slice(&header.producer_id.0.to_be_bytes());
        out.extend_from_slice(&header.producer_epoch.to_be_bytes());
        out.extend_from_slice(&header.base_sequence.to_be_bytes());
        out.extend_from_slice(&header.count.to_be_bytes());
        out.extend_from_slice(body);

        let crc = crc32c(&out[CRC_FROM..]);
        out[CRC_AT..CRC_FROM].copy_from_slice(&crc.to_be_bytes());
        Batch { header: BatchHeader { crc, ..header }, bytes: Bytes::from(out) }
    }

    /// Returns a batch with this header and without records: its offsets stay taken. Compaction
    /// keeps such batches where an offset, a leader epoch or a producer's sequence must not be lost
    /// (Kafka: `writeEmptyHeader`).
    ///
    /// It has no timestamp, so that no search by time ends here.
    pub fn without_records(mut header: BatchHeader) -> Batch {
        header.set_codec(Codec::None);
        header.attributes &= !DELETE_HORIZON;
        header.base_timestamp = Timestamp(-1);
        header.max_timestamp = Timestamp(-1);
        header.count = 0;
        Batch::assemble(header, &[])
    }

    /// Returns a batch without records for the offsets from `from` to below `to`.
    pub fn filler(from: Offset, to: Offset, leader_epoch: LeaderEpoch) -> Batch {
        let delta = i32::try_from(to - from - 1).ok().filter(|delta| *delta >= 0);
        Batch::without_records(BatchHeader {
            base_offset: from,
            leader_epoch,
            last_offset_delta: delta.expect("a gap is smaller than a segment"),
            ..BatchHeader::EMPTY
        })
    }

    /// Returns a copy of the batch without the transactional flag, for one whose transaction is
    /// committed.
    pub fn committed(&self) -> Batch {
        self.with_header(BatchHeader {
            attributes: self.header.attributes & !TRANSACTIONAL,
            ..self.header
        })
    }

    /// Returns a copy of the batch with another header and a new CRC.
    pub fn with_header(&self, header: BatchHeader) -> Batch {
        Batch::assemble(header, &self.bytes[HEADER_BYTES..])
    }

    /// Returns the header and the whole size in bytes of the first batch in `bytes`. Only the
    /// header has to be there.
    pub fn peek(bytes: &[u8]) -> Result<(BatchHeader, usize), BatchError> {
        read_header(bytes)
    }

    /// Checks the CRC, which covers everything from the attributes on.
    pub fn check_crc(&self) -> Result<(), BatchError> {
        let computed = crc32c(&self.bytes[CRC_FROM..]);
        let claimed = self.header.crc;
        if computed == claimed { Ok(()) } else { Err(BatchError::Crc { claimed, computed }) }
    }

    /// Returns the header, with base offset and leader epoch as set by [`Batch::stamp`].
    pub fn header(&self) -> &BatchHeader {
        &self.header
    }

    /// Returns the size of the whole batch in bytes.
    pub fn size(&self) -> usize {
        self.bytes.len()
    }

    /// Returns the records as they follow the header, still compressed.
    pub fn body(&self) -> Bytes {
        self.bytes.slice(HEADER_BYTES..)
    }

    /// Sets the base offset and the leader epoch.
    pub fn stamp(&mut self, base_offset: Offset, leader_epoch: LeaderEpoch) {
        self.header.base_offset = base_offset;
        self.header.leader_epoch = leader_epoch;
    }

    /// Returns the first 16 bytes: base offset, length and leader epoch.
    pub fn prefix(&self) -> [u8; PREFIX_BYTES] {
        let mut out = [0; PREFIX_BYTES];
        out[..8].copy_from_slice(&self.header.base_offset.0.to_be_bytes());
        out[8..12].copy_from_slice(&((self.bytes.len() - LENGTH_OVERHEAD) as i32).to_be_bytes());
        out[12..].copy_from_slice(&self.header.leader_epoch.0.to_be_bytes());
        out
    }

    /// Returns everything after the prefix, as a slice of the bytes that arrived.
    pub fn rest(&self) -> Bytes {
        self.bytes.slice(PREFIX_BYTES..)
    }

    /// Copies the batch into contiguous bytes.
    pub fn to_bytes(&self) -> Bytes {
        let mut out = Vec::with_capacity(self.bytes.len());
        self.write_to(&mut out);
        Bytes::from(out)
    }

    /// Appends the batch to `out`, as it is stored in the log.
    pub fn write_to(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.prefix());
        out.extend_from_slice(&self.bytes[PREFIX_BYTES..]);
    }
}

/// Computes the CRC32C (Castagnoli), the checksum of record batches and of everything else on our
/// disks.
pub fn crc32c(bytes: &[u8]) -> u32 {
    crc_fast::checksum(crc_fast::CrcAlgorithm::Crc32Iscsi, bytes) as u32
}

fn read_header(b: &[u8]) -> Result<(BatchHeader, usize), BatchError> {
    if b.len() < HEADER_BYTES {
        return Err(BatchError::Truncated);
    }

    let length = i32::from_be_bytes(field(b, 8));
    if length < (HEADER_BYTES - LENGTH_OVERHEAD) as i32 {
        return Err(BatchError::Length(length));
    }

    let magic = b[16] as i8;
    if magic != MAGIC {
        return Err(BatchError::Magic(magic));
    }

    let header = BatchHeader {
        base_offset: Offset(i64::from_be_bytes(field(b, 0))),
        leader_epoch: LeaderEpoch(i32::from_be_bytes(field(b, 12))),
        crc: u32::from_be_bytes(field(b, CRC_AT)),
        attributes: i16::from_be_bytes(field(b, 21)),
        last_offset_delta: i32::from_be_bytes(field(b, 23)),
        base_timestamp: Timestamp(i64::from_be_bytes(field(b, 27))),
        max_timestamp: Timestamp(i64::from_be_bytes(field(b, 35))),
        producer_id: ProducerId(i64::from_be_bytes(field(b, 43))),
        producer_epoch: i16::from_be_bytes(field(b, 51)),
        base_sequence: i32::from_be_bytes(field(b, 53)),
        count: i32::from_be_bytes(field(b, 57)),
    };

    Ok((header, length as usize + LENGTH_OVERHEAD))
}

/// Returns the field of `N` bytes at this position of a header.
fn field<const N: usize>(header: &[u8], at: usize) -> [u8; N] {
    *header[at..].first_chunk().expect("the header is whole")
}
