//! Reads from disk for share groups. Unlike other fetches, the machine needs the batches: it locks
//! their offsets.

use std::sync::Arc;

use crate::broker::Broker;
use crate::broker::door::Effect;
use crate::broker::shares::state::{Key, Piece, Shares};
use crate::broker::turn::Turn;
use crate::config::consumer_groups::ShareRules;
use crate::config::group_table::OffsetReset;
use crate::ids::{LoadId, LogRange, LookupId};
use crate::record::Batch;
use crate::storage::error::ReadError;
use crate::storage::ops::{Found, Lookup};
use crate::storage::reader::Chunks;
use crate::time::Timestamp;

/// The most reads that are under way, and the most that are kept.
const MOST_READS: usize = 32;

impl Shares {
    pub(super) fn may_read(&self, turn: &Turn, key: &Key) -> bool {
        let is_free = self.reads.len() < MOST_READS && self.reads.values().all(|(of, _)| of != key);
        is_free
            && self.partitions.get(key).is_some_and(|partition| partition.pause.1 <= turn.now.mono)
    }

    pub(super) fn read(
        &mut self,
        turn: &mut Turn,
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
        turn.out.push(Effect::Read { load, range });
    }
}

impl Broker {
    /// Handles the result of a read.
    pub(crate) fn share_read(
        &mut self,
        turn: &mut Turn,
        load: LoadId,
        result: Result<Chunks, ReadError>,
    ) {
        let Some((key, mut piece)) = self.shares.reads.remove(&load) else { return };
        let chunks = match result {
            Ok(chunks) if !chunks.is_empty() => chunks,
            other => return self.share_read_failed(turn, key, other.err()),
        };
        for mut bytes in chunks.bytes {
            piece.batches.extend(std::iter::from_fn(|| Batch::take(&mut bytes).ok()));
        }
        piece.aborted = piece.aborted.and(Some(chunks.aborted));
        self.shares.pieces.retain(|(of, _)| *of != key);
        if self.shares.pieces.len() == MOST_READS {
            self.shares.pieces.pop_front();
        }
        self.shares.pieces.push_back((key.clone(), piece));
        self.shares.touched.insert(key);
    }

    fn share_read_failed(&mut self, turn: &mut Turn, key: Key, error: Option<ReadError>) {
        match error {
            Some(ReadError::Damaged(why)) => {
                self.logs.log_damaged(&mut self.cluster, turn, key.0, &why)
            }
            Some(error @ ReadError::Io(_)) => {
                turn.warn(format!("{:?} cannot be read for a share group: {error}", key.0));
                self.logs.read_failed(&self.cluster, turn, key.0, &error.to_string());
            }
            Some(ReadError::Gone(_)) | None => {}
        }
        self.shares
            .partitions
            .get_mut(&key)
            .into_iter()
            .for_each(|partition| partition.failed(turn.now.mono));
        self.shares.touched.insert(key);
    }

    /// Applies `share.auto.offset.reset` to a group that has no place in a partition yet.
    pub(super) fn find_share_start(&mut self, turn: &mut Turn, key: &Key, rules: &ShareRules) {
        let replica = &self.logs.partitions[&key.0];
        let below = if rules.reads_committed { replica.log.stable() } else { replica.log.high() };
        let start = match rules.reset {
            OffsetReset::Earliest => replica.log.start(),
            _ if !replica.knows_end() || self.shares.lookups.values().any(|(of, _)| of == key) => {
                return;
            }
            OffsetReset::Latest => below,
            OffsetReset::Ago(ms) => {
                let lookup = self.waiting.lookups.next_id();
                let since = Timestamp(turn.now.wall.0.saturating_sub(ms).max(0));
                self.shares.lookups.insert(lookup, (key.clone(), below));
                return turn.out.push(Effect::Look {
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
        turn: &mut Turn,
        lookup: LookupId,
        result: Result<Option<Found>, ReadError>,
    ) {
        let Some((key, end)) = self.shares.lookups.remove(&lookup) else {
            return self.waiting.looked(&mut self.cluster, &mut self.logs, turn, lookup, result);
        };
        match (result, self.shares.records(&key).filter(|records| !records.has_begun())) {
            (Ok(found), Some(records)) => {
                records.skip(-1..found.map_or(end, |found| found.offset).0)
            }
            (other, _) => self.share_read_failed(turn, key, other.err()),
        }
    }
}
