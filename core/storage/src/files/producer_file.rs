//! The snapshots of a log's producers: a table, and behind it their transactions, if there are any.

use quipu_protocol::producer_state::ProducerTable;

use crate::disk::{Disk, DiskResult};
use crate::files::checksummed_file;

/// The version of the file's contents.
const VERSION: u32 = 1;

/// Writes a snapshot. Returns `None` if the disk is full.
pub(crate) fn write<D: Disk>(
    disk: &D,
    path: &str,
    table: &ProducerTable,
) -> DiskResult<Option<D::File>> {
    checksummed_file::write_new(disk, path, checksummed_file::seal(VERSION, &encode(table)))
}

/// Reads a snapshot. Returns `None` if it is missing or damaged.
pub(crate) fn read<D: Disk>(disk: &D, path: &str) -> DiskResult<Option<ProducerTable>> {
    Ok(checksummed_file::read_sealed(disk, path, VERSION)?.and_then(|contents| decode(&contents)))
}

fn encode(table: &ProducerTable) -> Vec<u8> {
    let mut contents = postcard::to_stdvec(table).expect("plain values always encode");
    if !table.transactions().is_empty() {
        contents
            .extend(postcard::to_stdvec(table.transactions()).expect("plain values always encode"));
    }
    contents
}

fn decode(contents: &[u8]) -> Option<ProducerTable> {
    let (table, rest): (ProducerTable, &[u8]) = postcard::take_from_bytes(contents).ok()?;
    if rest.is_empty() {
        Some(table)
    } else {
        Some(table.with_transactions(postcard::from_bytes(rest).ok()?))
    }
}

#[cfg(test)]
mod tests {
    use quipu_protocol::ids::{Offset, ProducerId};
    use quipu_protocol::record::control::{Marker, Outcome};
    use quipu_protocol::record::{Batch, BatchBuilder};
    use quipu_protocol::time::Timestamp;

    use super::*;

    /// A snapshot without transactions: producer 7 with one batch of epoch 3, sequences 5 to 6,
    /// offsets 0 to 1, and timestamp 9, appended at 9.
    const TABLE: [u8; 10] = [1, 14, 1, 6, 10, 12, 0, 2, 18, 18];

    fn batch(sequence: i32, transactional: bool) -> Batch {
        let mut builder = BatchBuilder::new().producer(ProducerId(7), 3, sequence);
        if transactional {
            builder = builder.transactional();
        }
        (0..2).for_each(|_| builder.push(Timestamp(9), None, Some(b"v")));
        builder.build()
    }

    #[test]
    fn snapshot_without_transactions_has_these_bytes() {
        let mut table = ProducerTable::default();
        table.append(batch(5, false).header(), Timestamp(9));
        assert_eq!(encode(&table), TABLE);
        assert_eq!(decode(&TABLE), Some(table));
    }

    #[test]
    fn transactions_follow_the_table() {
        let mut table = ProducerTable::default();
        let marker = Marker {
            producer_id: ProducerId(8),
            producer_epoch: 2,
            coordinator_epoch: 1,
            outcome: Outcome::Abort,
            ends: None,
        };

        table.end_transaction(&marker, Offset(1), Timestamp(4));
        table.append(batch(5, true).header(), Timestamp(9));
        let contents = encode(&table);
        assert_eq!(contents[..TABLE.len()], TABLE);
        assert_eq!(decode(&contents), Some(table));
        assert_eq!(decode(&contents[..contents.len() - 1]), None);
    }
}
