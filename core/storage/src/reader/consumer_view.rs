//! What consumers get of the batches on disk.
//!
//! A log has batches without records, which keep leader epochs and sequence numbers, and markers
//! with headers, which keep aborted transactions. Only replicas need them, and some clients fail on
//! them: kafka-go reads the log again from its start, and kafkajs shows the headers.

use bytes::Bytes;
use quipu_protocol::ids::Offset;
use quipu_protocol::record::Batch;
use quipu_protocol::record::control::without_headers;
use quipu_protocol::record::search::has_record_from;

/// Returns true if a consumer that reads from `from` on gets a batch. One whose records cannot be
/// parsed is left to the consumer to report.
fn is_sent(batch: &Batch, from: Offset) -> bool {
    has_record_from(batch, from).unwrap_or(true)
}

/// Returns the bytes that a consumer gets of `batches`, and the offset after the last batch among
/// them. `runs` has the same batches in contiguous pieces. Only markers with headers are copied.
/// Returns `None` if the consumer gets no batch.
pub(crate) fn sent(
    batches: &[Batch],
    runs: &[Bytes],
    from: Offset,
) -> Option<(Vec<Bytes>, Offset)> {
    let mut batches = batches.iter();
    let mut pieces = Vec::with_capacity(runs.len());
    let mut next = None;

    for run in runs {
        // The bytes from `unchanged` to `at` are sent as they are.
        let mut unchanged = 0;
        let mut at = 0;

        while at < run.len() {
            let batch = batches.next().expect("a run consists of whole batches");
            let is_sent = is_sent(batch, from);
            let plain = without_headers(batch);

            if !is_sent || plain.is_some() {
                pieces.push(run.slice(unchanged..at));
                pieces.extend(plain.map(|marker| marker.to_bytes()));
                unchanged = at + batch.size();
            }
            if is_sent {
                next = Some(batch.header().next_offset());
            }
            at += batch.size();
        }

        pieces.push(run.slice(unchanged..));
    }

    pieces.retain(|piece| !piece.is_empty());
    Some((pieces, next?))
}
