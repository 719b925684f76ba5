//! Reads from disk for share groups. Unlike other fetches, the machine needs the batches: it locks
//! their offsets.

use std::sync::Arc;

use crate::broker::Broker;
use crate::broker::interface::Effect;
use crate::broker::shares::state::{Key, Piece, Shares};
use crate::broker::step_context::StepContext;
use crate::config::consumer_groups::ShareRules;
use crate::config::group_table::OffsetReset;
use crate::ids::{LoadId, LogRange, LookupId};
use crate::record::Batch;
use crate::storage::error::ReadError;
use crate::storage::ops::{Found, Lookup};
use crate::storage::reader::Chunks;
use crate::time::Timestamp;

/// The most reads that are under way, and the most that are kept.
const MAX_READS: usize = 32;

impl Shares {
    pub(super) fn may_read(&self, step: &StepContext, key: &Key) -> bool {
        let is_free = self.reads.len() < MAX_READS && self.reads.values().all(|(of, _)| of != key);
        is_free
            && self.partitions.get(key).is_some_and(|partition| partition.pause.1 <= step.now.mono)
    }

    pub(super) fn read(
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
        step.out.push(Effect::Read { load, range });
    }
}

impl Broker {
    /// Handles the result of a read.
    pub(crate) fn share_read(
        &mut self,
        step: &mut StepContext,
        load: LoadId,
        result: Result<Chunks, ReadError>,
    ) {
        let Some((key, mut piece)) = self.shares.reads.remove(&load) else { return };
        let chunks = match result {
            Ok(chunks) if !chunks.is_empty() => chunks,
            other => return self.share_read_failed(step, key, other.err()),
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

    fn share_read_failed(&mut self, step: &mut StepContext, key: Key, error: Option<ReadError>) {
        match error {
            Some(ReadError::Damaged(why)) => {
                self.logs.log_damaged(&mut self.cluster, step, key.0, &why)
            }
            Some(error @ ReadError::Io(_)) => {
                step.warn(format!("{:?} cannot be read for a share group: {error}", key.0));
                self.logs.read_failed(&self.cluster, step, key.0, &error.to_string());
            }
            Some(ReadError::Gone(_)) | None => {}
        }
        self.shares
            .partitions
            .get_mut(&key)
            .into_iter()
            .for_each(|partition| partition.failed(step.now.mono));
        self.shares.touched.insert(key);
    }

    /// Applies `share.auto.offset.reset` to a group that has no place in a partition yet.
    pub(super) fn find_share_start(
        &mut self,
        step: &mut StepContext,
        key: &Key,
        rules: &ShareRules,
    ) {
        let replica = &self.logs.partitions[&key.0];
        let below = if rules.reads_committed {
            replica.log.last_stable_offset()
        } else {
            replica.log.high_watermark()
        };
        let start = match rules.reset {
            OffsetReset::Earliest => replica.log.start(),
            _ if !replica.knows_end() || self.shares.lookups.values().any(|(of, _)| of == key) => {
                return;
            }
            OffsetReset::Latest => below,
            OffsetReset::Ago(ms) => {
                let lookup = self.waiting.lookups.next_id();
                let since = Timestamp(step.now.wall.0.saturating_sub(ms).max(0));
                self.shares.lookups.insert(lookup, (key.clone(), below));
                return step.out.push(Effect::Look {
                    lookup,
                    log: key.0,
                    what: Lookup::AtOrAfter(since),
                    below,
                });
            }
        };
        self.shares.records(key).into_iter().for_each(|records| records.skip(-1..start.0));
    }

    /// Handles the result of a search by time, for a share group or for ListOffsets.
    pub(crate) fn looked(
        &mut self,
        step: &mut StepContext,
        lookup: LookupId,
        result: Result<Option<Found>, ReadError>,
    ) {
        let Some((key, end)) = self.shares.lookups.remove(&lookup) else {
            return self.waiting.looked(&mut self.cluster, &mut self.logs, step, lookup, result);
        };
        match (result, self.shares.records(&key).filter(|records| !records.has_begun())) {
            (Ok(found), Some(records)) => {
                records.skip(-1..found.map_or(end, |found| found.offset).0)
            }
            (other, _) => self.share_read_failed(step, key, other.err()),
        }
    }
}
