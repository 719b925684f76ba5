//! Parses record batches for the checkers, from Kafka's description of the format and without the
//! code under test.

/// The length of a batch header in bytes.
pub const HEADER: usize = 61;

/// The header fields of a batch, and a hash of its contents.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Written {
    /// Offset of the first record.
    pub base: i64,
    /// The offset after the last record.
    pub next: i64,
    /// The length in bytes.
    pub size: u64,
    /// Leader epoch.
    pub epoch: i32,
    /// Producer id, or -1.
    pub producer: i64,
    /// Producer epoch, or -1.
    pub producer_epoch: i16,
    /// Sequence of the first record, or -1.
    pub sequence: i32,
    /// The number of records.
    pub count: i32,
    /// Whether it belongs to a transaction.
    pub is_transactional: bool,
    /// Whether it is a marker, which ends a transaction.
    pub is_marker: bool,
    /// The largest timestamp.
    pub max_timestamp: i64,
    /// A hash of all bytes except the leader epoch.
    pub hash: u64,
    /// What the record of a marker holds.
    pub marker_record: Option<MarkerRecord>,
}

/// The record of a marker, whose headers consumers do not get.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MarkerRecord {
    /// A hash of the batch from its attributes on, without the record's length and headers.
    pub hash: u64,
    /// Whether the record has headers.
    pub has_headers: bool,
    /// Whether it commits its transaction.
    pub commits: bool,
}

/// Returns the last offset of the batch that these bytes begin with.
pub fn last_offset(header: &[u8]) -> Option<i64> {
    let base = i64::from_be_bytes(header.get(..8)?.try_into().ok()?);
    let delta = i32::from_be_bytes(header.get(23..27)?.try_into().ok()?);

    Some(base + i64::from(delta))
}

impl Written {
    /// Returns whether this is what compaction may have left of another batch.
    pub fn is_left_of(&self, whole: &Written) -> bool {
        let place =
            |b: &Written| (b.base, b.next, b.epoch, b.producer, b.producer_epoch, b.sequence);
        place(self) == place(whole) && self.count <= whole.count
    }
}

#[cfg(test)]
impl Written {
    /// Returns a batch of one record without a producer, for tests.
    pub(crate) fn one(base: i64, epoch: i32, hash: u64) -> Written {
        let (producer, producer_epoch, sequence, max_timestamp) = (-1, -1, -1, 0);
        let (next, size, count) = (base + 1, 100, 1);
        let (is_transactional, is_marker) = (false, false);
        Written {
            base,
            next,
            size,
            epoch,
            producer,
            producer_epoch,
            sequence,
            count,
            is_transactional,
            is_marker,
            max_timestamp,
            hash,
            marker_record: None,
        }
    }
}

/// Returns the batch at the start of `bytes`, or `None` if it is incomplete.
pub fn read(bytes: &[u8]) -> Option<Written> {
    let i64_at =
        |at: usize| bytes.get(at..at + 8).map(|b| i64::from_be_bytes(b.try_into().expect("eight")));
    let i32_at =
        |at: usize| bytes.get(at..at + 4).map(|b| i32::from_be_bytes(b.try_into().expect("four")));
    let i16_at =
        |at: usize| bytes.get(at..at + 2).map(|b| i16::from_be_bytes(b.try_into().expect("two")));
    let size = usize::try_from(i32_at(8)?).ok()?.checked_add(12).filter(|size| *size >= HEADER)?;
    let whole = bytes.get(..size)?;
    if whole[16] != 2 {
        return None;
    }
    let base = i64_at(0)?;
    Some(Written {
        base,
        next: base + i64::from(i32_at(23)?) + 1,
        size: size as u64,
        epoch: i32_at(12)?,
        producer: i64_at(43)?,
        producer_epoch: i16_at(51)?,
        sequence: i32_at(53)?,
        count: i32_at(57)?,
        is_transactional: whole[22] & 1 << 4 != 0,
        is_marker: whole[22] & 1 << 5 != 0,
        max_timestamp: i64_at(35)?,
        hash: hash(&whole[..12]) ^ hash(&whole[16..]).rotate_left(1),
        marker_record: marker_record(whole),
    })
}

/// Reads the record of a batch, if that is a marker.
fn marker_record(whole: &[u8]) -> Option<MarkerRecord> {
    /// The offset delta, a key of four bytes and a value of six, each with its length.
    const FIXED_BYTES: usize = 1 + 5 + 7;

    let is_marker = whole[22] & 1 << 5 != 0;
    let record = whole.get(HEADER..).filter(|_| is_marker)?;
    let varint_bytes = |bytes: &[u8]| Some(bytes.iter().position(|byte| *byte < 0x80)? + 1);

    let fields = &record[varint_bytes(record)?..];
    let timestamp_bytes = varint_bytes(fields.get(1..)?)?;
    let (before, headers) = fields.split_at_checked(1 + timestamp_bytes + FIXED_BYTES)?;

    let hash = hash(&[&whole[21..HEADER], before].concat());
    let commits = before[before.len() - 8] == 1;
    Some(MarkerRecord { hash, has_headers: headers != [0], commits })
}

/// Returns all complete batches at the start of `bytes`.
pub fn read_all(bytes: &[u8]) -> Vec<Written> {
    let mut at = 0;
    std::iter::from_fn(|| {
        let batch = read(bytes.get(at..)?)?;
        at += batch.size as usize;
        Some(batch)
    })
    .collect()
}

/// Returns whether every complete batch at the start of `bytes` has a correct checksum. The
/// checksum covers all but the first 21 bytes of a batch.
pub fn are_sound(bytes: &[u8]) -> bool {
    let mut rest = bytes;
    while let Some(batch) = read(rest) {
        let (whole, after) = rest.split_at(batch.size as usize);
        if whole[17..21] != crc32c(&whole[21..]).to_be_bytes() {
            return false;
        }
        rest = after;
    }
    true
}

/// Computes a CRC-32C bit by bit. This is slow, but only the contents of damaged disks are checked
/// with it.
fn crc32c(bytes: &[u8]) -> u32 {
    let bit = |crc: u32| if crc & 1 == 1 { crc >> 1 ^ 0x82f6_3b78 } else { crc >> 1 };
    !bytes.iter().fold(!0, |crc, byte| (0..8).fold(crc ^ u32::from(*byte), |crc, _| bit(crc)))
}

/// Returns a hash of `bytes`.
pub fn hash(bytes: &[u8]) -> u64 {
    let mix = |hash: u64, word: &[u8; 8]| {
        (hash ^ u64::from_le_bytes(*word)).wrapping_mul(0x2545_f491_4f6c_dd1d).rotate_left(29)
    };

    let (words, rest) = bytes.as_chunks();
    let hash = words.iter().fold(0x9e37_79b9_7f4a_7c15 ^ bytes.len() as u64, mix);
    if rest.is_empty() {
        return hash;
    }

    let mut last = [0; 8];
    last[..rest.len()].copy_from_slice(rest);
    mix(hash, &last)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changed_producer_id_is_detected() {
        assert_eq!(crc32c(b"123456789"), 0xe306_9283, "the check value of CRC-32C");
        let mut batch = vec![0; HEADER + 4];
        batch[11] = (HEADER + 4 - 12) as u8;
        batch[16] = 2;
        let crc = crc32c(&batch[21..]).to_be_bytes();
        batch[17..21].copy_from_slice(&crc);
        let two = [batch.clone(), batch.clone()].concat();
        assert!(are_sound(&two) && are_sound(&two[..100]), "what is cut off is no batch");
        batch[46] ^= 1;
        assert!(!are_sound(&[two, batch].concat()));
    }
}
