//! Reads from disk for share groups. Unlike other fetches, the machine needs the batches: it locks
//! their offsets.

use std::sync::Arc;

use crate::broker::interface::Effect;
use crate::broker::lifecycle::state::Lifecycle;
use crate::broker::log_line::Subject;
use crate::broker::metadata::state::Metadata;
use crate::broker::partitions::logs::Logs;
use crate::broker::shares::state::{Key, Piece, Shares};
use crate::broker::step_context::StepContext;
use crate::config::group_protocols::ShareRules;
use crate::ids::{LoadId, LogRange};
use crate::record::Batch;
use crate::storage::error::ReadError;
use crate::storage::reader::Chunks;

/// The most reads that are under way, and the most that are kept.
const MAX_READS: usize = 32;

impl Shares {
    pub(crate) fn may_read(&self, step: &StepContext, key: &Key) -> bool {
        let is_free = self.reads.len() < MAX_READS && self.reads.values().all(|(of, _)| of != key);
        is_free
            && self.partitions.get(key).is_some_and(|partition| partition.pause.1 <= step.now.mono)
    }

    pub(crate) fn read(
        &mut self,
        step: &mut StepContext,
        group: Arc<str>,
        range: LogRange,
        rules: &ShareRules,
    ) {
        let load = LoadId(self.next_number());
        let piece = Piece {
            from: range.from.0,
            batches: Vec::new(),
            aborted: rules.reads_committed.then(Vec::new),
        };

        self.reads.insert(load, ((range.log, group), piece));
        step.emit(Effect::Read { load, range });
    }
}

pub(crate) fn share_read_failed(
    metadata: &Metadata,
    lifecycle: &mut Lifecycle,
    logs: &mut Logs,
    shares: &mut Shares,
    step: &mut StepContext,
    key: Key,
    error: Option<ReadError>,
) {
    match error {
        Some(ReadError::Damaged(why)) => logs.log_damaged(lifecycle, step, key.0, &why),
        Some(error @ ReadError::Io(_)) => {
            step.warn(
                Subject::log(key.0)
                    .line(format!("{:?} cannot be read for a share group: {error}", key.0)),
            );
            logs.read_failed(metadata, step, key.0, &error.to_string());
        }
        Some(ReadError::Gone(_) | ReadError::Remote(_)) | None => {}
    }

    shares
        .partitions
        .get_mut(&key)
        .into_iter()
        .for_each(|partition| partition.failed(step.now.mono));

    shares.touched.insert(key);
}

/// Handles the result of a read.
pub(crate) fn share_read(
    metadata: &Metadata,
    lifecycle: &mut Lifecycle,
    logs: &mut Logs,
    shares: &mut Shares,
    step: &mut StepContext,
    load: LoadId,
    result: Result<Chunks, ReadError>,
) {
    let Some((key, mut piece)) = shares.reads.remove(&load) else { return };
    let chunks = match result {
        Ok(chunks) if !chunks.is_empty() => chunks,
        other => {
            return share_read_failed(metadata, lifecycle, logs, shares, step, key, other.err());
        }
    };

    for mut bytes in chunks.bytes {
        piece.batches.extend(std::iter::from_fn(|| Batch::take(&mut bytes).ok()));
    }

    piece.aborted = piece.aborted.and(Some(chunks.aborted));
    shares.pieces.retain(|(of, _)| *of != key);
    if shares.pieces.len() == MAX_READS {
        shares.pieces.pop_front();
    }

    shares.pieces.push_back((key.clone(), piece));
    shares.touched.insert(key);
}
