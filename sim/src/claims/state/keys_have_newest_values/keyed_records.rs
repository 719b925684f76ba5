//! The records of compacted logs as far as their keys go, and the table of keys that they add up
//! to.

use std::collections::BTreeMap;

use bytes::Bytes;
use quipu_protocol::record::control::{Marker, Outcome};
use quipu_protocol::record::{Batch, Records};

use crate::batch::hash;

/// A batch of a compacted log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct KeyedBatch {
    /// The offset of its first record.
    pub base: i64,
    /// Its leader epoch.
    pub epoch: i32,
    /// What it contains.
    pub contents: Contents,
}

/// The contents of a batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Contents {
    /// Records with keys.
    Changes {
        /// The producer whose next marker decides them, if they belong to a transaction.
        transaction: Option<i64>,
        /// The records.
        changes: Vec<Change>,
    },
    /// The end of a transaction.
    Marker {
        /// The producer of the transaction.
        producer: i64,
        /// Whether it is committed.
        commits: bool,
    },
}

/// A record that sets or deletes a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Change {
    /// Its offset.
    pub offset: i64,
    /// A hash of its key.
    pub key: u64,
    /// Whether it is a tombstone.
    pub deletes: bool,
}

/// The changes of a log, by their outcome.
#[derive(Debug, Default)]
pub(super) struct Outcomes {
    /// The changes outside of transactions and those of committed ones, in order.
    pub committed: Vec<Change>,
    /// The changes of transactions without a marker.
    pub undecided: Vec<Change>,
}

impl KeyedBatch {
    /// Parses a batch. Returns `None` if its records cannot be read.
    pub(super) fn read(batch: &Batch) -> Option<KeyedBatch> {
        let header = batch.header();
        let contents = match Marker::read(batch) {
            Some(marker) => Contents::Marker {
                producer: marker.producer_id.0,
                commits: marker.outcome == Outcome::Commit,
            },
            None => {
                let records = Records::read_all(batch, usize::MAX).ok()?;
                let changes = records.iter().filter_map(|record| {
                    let key = hash(record.key.as_ref()?);
                    Some(Change { offset: record.offset.0, key, deletes: record.value.is_none() })
                });
                let transaction = header.is_transactional().then_some(header.producer_id.0);
                Contents::Changes { transaction, changes: changes.collect() }
            }
        };
        Some(KeyedBatch { base: header.base_offset.0, epoch: header.leader_epoch.0, contents })
    }

    /// Returns its records, whatever their outcome.
    pub(super) fn changes(&self) -> &[Change] {
        match &self.contents {
            Contents::Changes { changes, .. } => changes,
            Contents::Marker { .. } => &[],
        }
    }

    /// Parses the batches at the start of a segment file.
    pub(super) fn read_all(segment: &[u8]) -> Vec<KeyedBatch> {
        let mut bytes = Bytes::copy_from_slice(segment);
        std::iter::from_fn(|| KeyedBatch::read(&Batch::take(&mut bytes).ok()?)).collect()
    }
}

impl Outcomes {
    /// Decides the transactions in these batches, which are in order.
    pub(super) fn of<'a>(batches: impl IntoIterator<Item = &'a KeyedBatch>) -> Outcomes {
        let mut committed = Vec::new();
        let mut open: BTreeMap<i64, Vec<Change>> = BTreeMap::new();

        for batch in batches {
            match &batch.contents {
                Contents::Changes { transaction: None, changes } => committed.extend(changes),
                Contents::Changes { transaction: Some(producer), changes } => {
                    open.entry(*producer).or_default().extend(changes);
                }
                Contents::Marker { producer, commits } => {
                    committed
                        .extend(open.remove(producer).filter(|_| *commits).unwrap_or_default());
                }
            }
        }

        committed.sort_by_key(|change: &Change| change.offset);
        Outcomes { committed, undecided: open.into_values().flatten().collect() }
    }
}
