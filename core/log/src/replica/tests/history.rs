//! What has happened in a simulated cluster, for the checks.

use std::collections::BTreeMap;

use bytes::Bytes;
use quipu_protocol::ids::Offset;

use crate::replica::messages::Incarnation;

/// The history of a partition.
#[derive(Default)]
pub(super) struct Ghost {
    /// The epoch and the value of each committed record, by offset.
    pub(super) committed: Vec<(i32, Bytes)>,
    /// The acknowledged records, by offset.
    pub(super) acked: BTreeMap<Offset, Bytes>,
    /// All records that were ever written, by offset and epoch.
    pub(super) written: BTreeMap<(Offset, i32), Bytes>,
    /// The highest low watermark of any leader. No record below it comes back.
    pub(super) deleted: Offset,
    /// The leader of each epoch, with its run.
    pub(super) leaders: BTreeMap<i32, (i32, Incarnation)>,
}

/// Counts of events, to detect a simulation in which nothing happens.
#[derive(Debug, Default)]
pub(super) struct Seen {
    pub(super) acked: usize,
    pub(super) elections: usize,
    pub(super) cuts: usize,
    pub(super) restarts: usize,
    pub(super) shrinks: usize,
    pub(super) expansions: usize,
    /// How many times a low watermark has risen.
    pub(super) deletions: usize,
}
