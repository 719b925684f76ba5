//! The recovered state of a log, as a start gets it.

use quipu_protocol::ids::{LogId, Offset};
use quipu_protocol::producer_state::ProducerTable;
use quipu_protocol::record::Batch;
use quipu_protocol::record::control::Marker;
use quipu_protocol::time::Timestamp;
use quipu_storage::ops::{RecoveredLog, SegmentSpan};

/// Returns a log as recovery would have found it.
pub(super) fn recovered(log: LogId, batches: &[Batch]) -> RecoveredLog {
    let start = batches.first().map_or(Offset(0), |b| b.header().base_offset);
    let end = batches.last().map_or(Offset(0), |b| b.header().next_offset());
    let mut epochs: Vec<quipu_storage::ops::EpochStart> = Vec::new();
    let mut producers = ProducerTable::default();
    for b in batches {
        let header = b.header();
        if epochs.last().is_none_or(|e| e.epoch < header.leader_epoch) {
            epochs.push(quipu_storage::ops::EpochStart {
                epoch: header.leader_epoch,
                start: header.base_offset,
            });
        }
        match Marker::read(b) {
            Some(marker) => {
                producers.end_transaction(&marker, header.base_offset, header.max_timestamp)
            }
            None => producers.append(header, header.max_timestamp),
        }
    }
    let bytes = batches.iter().map(|b| b.size() as u64).sum();
    let first_timestamp = Timestamp(-1);
    let max_timestamp = Timestamp(-1);
    let segments = vec![SegmentSpan { base: start, bytes, first_timestamp, max_timestamp }];
    RecoveredLog {
        log,
        start,
        end,
        segments,
        written: Default::default(),
        epochs,
        producers,
        snapshot: None,
        compacted_to: Offset(0),
        damage: None,
        unreadable: None,
        truncated: None,
        is_salvaged: false,
        is_unrecorded: false,
        known_at: None,
    }
}
