//! The leader epochs of a log in Kafka's text format, for Kafka's tools and for people. Recovery
//! does not use this file.

use bytes::Bytes;

use crate::disk::{Disk, DiskResult};
use crate::files::checksummed_file::{self, Durability};
use crate::files::names;
use crate::ops::EpochStart;

/// Writes the epoch file in place of the previous one.
pub(crate) fn write<D: Disk>(disk: &D, dir: &str, epochs: &[EpochStart]) -> DiskResult<()> {
    checksummed_file::replace(
        disk,
        &format!("{dir}/{}", names::EPOCHS),
        Bytes::from(format(epochs)),
        Durability::Unsynced,
    )
}

/// Returns true if a file of this length may contain these epochs.
pub(crate) fn may_have(bytes: Option<u64>, epochs: &[EpochStart]) -> bool {
    let none_needed = epochs.is_empty() && bytes.is_none();
    none_needed || bytes == Some(format(epochs).len() as u64)
}

/// Formats the epochs as Kafka's `LeaderEpochCheckpointFile` does: version, count, then one line
/// with epoch and start offset for each.
fn format(epochs: &[EpochStart]) -> String {
    let lines = epochs.iter().map(|e| format!("{} {}\n", e.epoch, e.start));
    format!("0\n{}\n{}", epochs.len(), lines.collect::<String>())
}

#[cfg(test)]
mod tests {
    use quipu_protocol::ids::{LeaderEpoch, Offset};

    use super::*;

    #[test]
    fn epochs_are_written_as_kafka_writes_them() {
        let epochs =
            [(0, 0), (3, 17)].map(|(e, s)| EpochStart { epoch: LeaderEpoch(e), start: Offset(s) });
        assert_eq!(format(&epochs), "0\n2\n0 0\n3 17\n");
    }
}
