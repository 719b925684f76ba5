//! Reads from disk for share groups. Unlike other fetches, the machine needs the batches: it locks
//! their offsets.

use std::sync::Arc;

use quipu_base::config::group_protocols::ShareRules;
use quipu_metadata::Metadata;
use quipu_protocol::ids::{LoadId, LogRange};
use quipu_protocol::record::Batch;
use quipu_replicas::CoordinatorLogs;
use quipu_step::interface::Effect;
use quipu_step::log_line::Subject;
use quipu_step::step_context::StepContext;
use quipu_storage::error::ReadError;
use quipu_storage::reader::Chunks;

use crate::Coordinators;
use crate::runtime::node::Node;
use crate::share_partitions::{Key, Piece, Shares};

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

    pub(crate) fn share_read_failed(
        &mut self,
        node: &mut Node,
        key: Key,
        error: Option<ReadError>,
    ) {
        match error {
            Some(ReadError::Damaged(why)) => node.replicas.log_damaged(node.step, key.0, &why),
            Some(error @ ReadError::Io(_)) => {
                node.step.warn(
                    Subject::log(key.0)
                        .line(format!("{:?} cannot be read for a share group: {error}", key.0)),
                );
                node.replicas.read_failed(node.metadata, node.step, key.0, &error.to_string());
            }
            Some(ReadError::Gone(_) | ReadError::Remote(_)) | None => {}
        }

        self.partitions
            .get_mut(&key)
            .into_iter()
            .for_each(|partition| partition.failed(node.step.now.mono));

        self.touched.insert(key);
    }
}

impl Coordinators {
    /// Handles the result of a read.
    pub fn share_read(
        &mut self,
        metadata: &Metadata,
        replicas: &mut dyn CoordinatorLogs,
        step: &mut StepContext,
        load: LoadId,
        result: Result<Chunks, ReadError>,
    ) {
        let Some((key, mut piece)) = self.shares.reads.remove(&load) else { return };
        let chunks = match result {
            Ok(chunks) if !chunks.is_empty() => chunks,
            other => {
                let node = &mut Node { metadata, replicas, step };
                return self.shares.share_read_failed(node, key, other.err());
            }
        };

        for mut bytes in chunks.bytes {
            piece.batches.extend(std::iter::from_fn(|| Batch::take(&mut bytes).ok()));
        }

        piece.aborted = piece.aborted.and(Some(chunks.aborted));
        self.shares.pieces.retain(|(of, _)| *of != key);
        if self.shares.pieces.len() == MAX_READS {
            self.shares.pieces.pop_front();
        }

        self.shares.pieces.push_back((key.clone(), piece));
        self.shares.touched.insert(key);
    }
}
