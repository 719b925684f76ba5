//! The offsets that a scan has yet to look at, as a parameter of a URL.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::error::ConsoleError;
use crate::records::partition_scan::Stored;

/// The most partitions that are read together. Their cursor fits into the URLs that proxies allow.
pub(crate) const MAX_PARTITIONS: usize = 200;

/// The offsets of each partition. A range that ends at `i64::MAX` includes future records.
pub(crate) type Cursor = BTreeMap<i32, Range<i64>>;

/// Returns the offsets from the first to the last of these records.
pub(crate) fn of_records(records: &[Stored]) -> Cursor {
    let mut cursor = Cursor::new();
    for stored in records {
        let offset = stored.record.offset.0;
        let range = cursor.entry(stored.partition).or_insert(offset..offset);
        *range = range.start.min(offset)..range.end.max(offset + 1);
    }

    cursor
}

/// Writes each partition as `PARTITION.FROM.COUNT`, without a count if it has no end.
pub(crate) fn write(cursor: &Cursor) -> String {
    let one = |(partition, offsets): (&i32, &Range<i64>)| match offsets.end {
        i64::MAX => format!("{partition}.{}.", offsets.start),
        end => format!("{partition}.{}.{}", offsets.start, end - offsets.start),
    };

    cursor.iter().map(one).collect::<Vec<_>>().join("_")
}

pub(crate) fn read(text: &str) -> Result<Cursor, ConsoleError> {
    let one = |text: &str| {
        let (partition, offsets) = text.split_once('.')?;
        let (start, count) = offsets.split_once('.')?;
        let start: i64 = start.parse().ok().filter(|start| *start >= 0)?;

        let end =
            if count.is_empty() { i64::MAX } else { start.checked_add(count.parse().ok()?)? };
        Some((partition.parse().ok()?, start..end))
    };

    let cursor: Option<Cursor> = text.split('_').map(one).collect();
    cursor.filter(|cursor| cursor.len() <= MAX_PARTITIONS).ok_or_else(|| {
        ConsoleError::invalid("cursor", "This link is damaged. Press Show to begin again.")
    })
}

#[test]
fn cursor_is_read_back() {
    let cursor = Cursor::from([(0, 5..9), (7, i64::MAX - 1..i64::MAX)]);

    assert_eq!(read(&write(&cursor)).unwrap(), cursor);
    assert!(["", "0.-1.2", "0.1", "0.1.9223372036854775807"].iter().all(|it| read(it).is_err()));
}
