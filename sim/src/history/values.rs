//! The contents of records: the key, value and headers of a record follow from its number and its
//! topic.

use bytes::Bytes;
use quipu_client::NewRecord;
use quipu_protocol::record::RecordHeader;

use super::{COMPACTED, Sent};
use crate::batch;
use crate::rng::Rng;
use crate::workload::transactional_processor::COMPACTED_LEDGER;

/// Returns the key that a record of the compacted topic changes, and whether the record deletes it.
pub fn change(number: u64) -> (u64, bool) {
    let mut rng = Rng::new(number ^ 0x006b_6579);
    // Keys that are seldom written stay deleted for long enough that compaction removes the
    // deletion, too.
    let key = if rng.percent(70) { rng.below(7) } else { 7 + rng.below(200) };
    (key, rng.percent(30))
}

/// Returns the record with a number. A deletion has no value, so its first header also holds the
/// number.
pub(super) fn record(number: u64, sent: &Sent) -> NewRecord {
    let mut rng = Rng::new(number ^ 0x5eed);
    // The tail of a log in memory keeps the buffers in which large records arrived.
    let large = if number % 199 == 150 { 20_000 } else { 0 };
    let size = [8, 20, 100, 600, 3_000][rng.below(5) as usize] + rng.below(50) + large;
    let mut value = Vec::with_capacity(size as usize + 128);
    value.extend(number.to_be_bytes());
    // Half of the value repeats, so that there is something to compress.
    while value.len() < size as usize {
        value.extend([b'q'; 64]);
        (0..8).for_each(|_| value.extend(rng.bits().to_be_bytes()));
    }
    value.truncate(size as usize);
    let has_key = !rng.percent(30);
    let (mut key, mut deletes) = (has_key.then(|| rng.below(7)), false);
    if &*sent.partition.topic == COMPACTED {
        let (changed, is_deletion) = change(number);
        (key, deletes) = (Some(changed), is_deletion);
    } else if &*sent.partition.topic == COMPACTED_LEDGER {
        key = Some(number);
    }
    let header = |i| RecordHeader {
        key: format!("h{i}").into(),
        value: Some(Bytes::from(format!("{number}"))),
    };
    NewRecord {
        topic: sent.partition.topic.to_string(),
        partition: Some(sent.partition.partition),
        key: key.map(|key| Bytes::from(format!("key-{key}"))),
        value: (!deletes).then(|| value.into()),
        headers: (0..rng.below(3).max(u64::from(deletes))).map(header).collect(),
        timestamp: Some(quipu_protocol::time::Timestamp(sent.timestamp)),
    }
}

/// Returns a hash of a record that also changes if parts are absent, empty or shifted.
pub(super) fn print(key: Option<&Bytes>, value: Option<&Bytes>, headers: &[RecordHeader]) -> u64 {
    let of = |bytes: Option<&Bytes>| bytes.map_or(1, |bytes| batch::hash(bytes));
    let parts = headers.iter().flat_map(|h| [batch::hash(&h.key), of(h.value.as_ref())]);
    [of(key), of(value)].into_iter().chain(parts).fold(headers.len() as u64, |hash, part| {
        (hash ^ part).wrapping_mul(0x2545_f491_4f6c_dd1d).rotate_left(29)
    })
}

/// Returns the number in the value of a record, or in the first header of a deletion.
pub(super) fn number_of(value: Option<&Bytes>, headers: &[RecordHeader]) -> Option<u64> {
    let Some(value) = value else {
        let first = headers.first()?.value.as_ref()?;
        return std::str::from_utf8(first).ok()?.parse().ok();
    };
    Some(u64::from_be_bytes(value.get(..8)?.try_into().expect("eight bytes")))
}
