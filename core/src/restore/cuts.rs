//! Where the restored logs end.
//!
//! Partitions are uploaded at different moments, so some have the commit marker of a transaction and
//! others do not. Each log ends before its first marker of such a transaction, whose records are then
//! aborted. That may remove the markers of further transactions, which go the same way.

use std::collections::{BTreeMap, BTreeSet};

use crate::cluster::remote::remote_log::RemoteLog;
use crate::config::remote::{CLOCK_ERROR_MS, checked_since};
use crate::config::{BrokerConfig, TopicConfig};
use crate::ids::{LogId, Offset, ProducerId};
use crate::record::commit_link::CommitLink;
use crate::restore::error::RestoreError;
use crate::restore::source::Source;
use crate::storage::ops::Lookup;
use crate::storage::remote::object::{Commit, RemoteObject};
use crate::storage::remote::read::RemoteLookup;
use crate::storage::remote::store::{ObjectRange, RemoteError};
use crate::time::Timestamp;

/// The indexes that are downloaded together.
const INDEXES_AT_ONCE: usize = 32;

/// A transaction: its producer with the epoch, and when it began and was decided.
type TransactionId = ((ProducerId, i16), Timestamp, Timestamp);

/// The end of a restored log.
#[derive(Clone, Copy, Debug)]
pub(super) struct Cut {
    pub(super) end: Offset,
    /// No transaction that is open at the end has a record below this offset.
    pub(super) settled_below: Offset,
}

/// The newest part of a log.
struct Tail {
    start: Offset,
    cut: Cut,
    /// The commit markers below the cut, in order.
    commits: Vec<Commit>,
    /// The time up to which a missing marker proves nothing.
    unknown_until: Timestamp,
}

/// Returns the end of each copied log, and the number of committed transactions that it leaves out.
pub(super) fn decide(
    source: &mut Source<'_>,
    until: Option<Timestamp>,
) -> Result<(BTreeMap<LogId, Cut>, usize), RestoreError> {
    let newest = until.map_or(source.head.written_at, |until| until.min(source.head.written_at));
    let since = checked_since(newest, source.head.interval_ms);

    let logs: Vec<LogId> = source.image.remote().logs().keys().copied().collect();
    let mut tails = BTreeMap::new();
    for log in logs {
        tails.insert(log, read_tail(source, log, since, until)?);
    }

    let left_out = cut_partial_transactions(&mut tails, since, &uncopied(source));
    Ok((tails.into_iter().map(|(log, tail)| (log, tail.cut)).collect(), left_out))
}

/// Returns whether a partition is not expected to have markers: it is deleted, or is not copied.
fn uncopied<'a>(source: &'a Source<'_>) -> impl Fn(LogId) -> bool + 'a {
    let defaults = BrokerConfig::default();
    let topics = source.image.topics();
    let copied =
        topics.filter(|it| !TopicConfig::resolve(&defaults, &it.configs).tiering.is_copy_disabled);
    let copied: BTreeSet<_> = copied.map(|topic| topic.id).collect();

    move |log| !copied.contains(&log.topic)
}

/// Returns the number of transactions that have lost a marker.
fn cut_partial_transactions(
    tails: &mut BTreeMap<LogId, Tail>,
    since: Timestamp,
    is_uncopied: &dyn Fn(LogId) -> bool,
) -> usize {
    let mut markers: BTreeMap<TransactionId, Vec<(LogId, Offset, CommitLink)>> = BTreeMap::new();
    for (log, tail) in tails.iter() {
        for commit in &tail.commits {
            if let Some((id, link)) = id_of(commit).zip(commit.link).filter(|(id, _)| id.1 >= since)
            {
                markers.entry(id).or_default().push((*log, commit.offset, link));
            }
        }
    }

    let is_whole = |id: &TransactionId, found: &[(LogId, Offset, CommitLink)]| {
        let logs: BTreeSet<LogId> = found.iter().map(|(log, ..)| *log).collect();
        let mut missing = found.iter().map(|(.., link)| link.next).filter(|it| !logs.contains(it));

        missing.all(|log| is_uncopied(log) || tails.get(&log).is_some_and(|it| it.may_have(id)))
    };
    let partial = markers.iter().filter(|(id, found)| !is_whole(id, found));
    let mut partial: Vec<TransactionId> = partial.map(|(id, _)| *id).collect();

    let mut count = 0;
    while let Some(id) = partial.pop() {
        let Some(found) = markers.remove(&id) else { continue };
        count += 1;

        for (log, offset, _) in found {
            let tail = tails.get_mut(&log).expect("its marker was found there");
            partial.extend(tail.end_at(offset).iter().filter_map(id_of));
        }
    }
    count
}

fn id_of(commit: &Commit) -> Option<TransactionId> {
    commit.link.map(|link| (commit.producer, link.started, link.decided))
}

impl Tail {
    /// Lowers the end, and returns the markers that go.
    fn end_at(&mut self, offset: Offset) -> Vec<Commit> {
        self.cut.end = self.cut.end.min(offset).max(self.start);
        self.cut.settled_below = self.cut.settled_below.min(self.cut.end);

        self.commits.split_off(self.commits.partition_point(|commit| commit.offset < offset))
    }

    /// Returns whether the log may have had a transaction, although no marker names it: the marker
    /// may be deleted, or be from a coordinator that wrote no links.
    fn may_have(&self, id: &TransactionId) -> bool {
        let (producer, started, decided) = id;
        let is_unlinked = |it: &Commit| it.link.is_none() && it.producer == *producer;

        *decided <= self.unknown_until
            || self.commits.iter().any(|commit| is_unlinked(commit) && commit.at >= *started)
    }
}

/// Reads the indexes of a log's objects since a time. It begins again if the cluster replaces one.
fn read_tail(
    source: &mut Source<'_>,
    log: LogId,
    since: Timestamp,
    until: Option<Timestamp>,
) -> Result<Tail, RestoreError> {
    let planned = source.image.remote().log(log).expect("a copied log");
    let RemoteLog { start, end, .. } = *planned;

    loop {
        let cut = Cut { end, settled_below: end };
        let mut tail = Tail { start, cut, commits: Vec::new(), unknown_until: Timestamp(i64::MAX) };
        let Some(remote) = source.log(log) else { return Ok(tail) };

        tail.unknown_until = remote.deleted_until;
        let segments = remote.segments.after(start).take_while(|segment| segment.id.base < end);
        let recent =
            segments.filter(|it| it.uploaded_at.0 >= since.0.saturating_sub(CLOCK_ERROR_MS));
        let objects: Vec<RemoteObject> = recent.map(|it| source.object(log, it)).collect();

        if tail.read(source, &objects, until)? {
            return Ok(tail);
        }
    }
}

impl Tail {
    /// Returns false if one of the objects has been replaced.
    fn read(
        &mut self,
        source: &mut Source<'_>,
        objects: &[RemoteObject],
        until: Option<Timestamp>,
    ) -> Result<bool, RestoreError> {
        for some in objects.chunks(INDEXES_AT_ONCE) {
            let request = |it: &RemoteObject| (it.key(), Some(it.segment.index_range()));
            let wanted: Vec<ObjectRange> = some.iter().map(request).collect();

            for (object, bytes) in some.iter().zip(source.store.get_all(&wanted)) {
                if object.segment.id.base >= self.cut.end {
                    return Ok(true);
                }

                match bytes.and_then(|bytes| self.add(source, object, &bytes, until)) {
                    Ok(()) => {}
                    Err(RemoteError::Missing(_)) if source.is_replaced(object)? => {
                        return Ok(false);
                    }
                    // The download reports it.
                    Err(RemoteError::Missing(_) | RemoteError::Damaged { .. }) => {
                        self.skip(object, until)
                    }
                    Err(error) => return Err(error.into()),
                }
            }
        }
        Ok(true)
    }

    fn add(
        &mut self,
        source: &Source<'_>,
        object: &RemoteObject,
        index: &bytes::Bytes,
        until: Option<Timestamp>,
    ) -> Result<(), RemoteError> {
        let index = object.check_index(index)?;
        if index.has_transactions {
            self.cut.settled_below = self.cut.settled_below.min(object.segment.id.base);
        }

        // Objects may overlap.
        let last = self.commits.last().map(|commit| commit.offset);
        self.commits.extend(index.commits.iter().filter(|it| Some(it.offset) > last));

        let mut end = self.cut.end;
        if let Some(until) = until.filter(|until| has_later(object, *until)) {
            let what = Lookup::AtOrAfter(Timestamp(until.0 + 1));
            let found =
                RemoteLookup { object: *object, what, from: self.start }.run(source.store)?;

            if let Some((found, number)) =
                found.and_then(|it| Some((it, index.block_after(it.offset)?)))
            {
                let batches = object.read_block(source.store, &index.blocks[number])?.batches;
                let bases = batches.iter().map(|batch| batch.header().base_offset);
                end = bases.take_while(|base| *base <= found.offset).last().unwrap_or(end);
            }
        }

        self.end_at(end);
        Ok(())
    }

    fn skip(&mut self, object: &RemoteObject, until: Option<Timestamp>) {
        self.unknown_until = self.unknown_until.max(object.segment.uploaded_at);
        self.cut.settled_below = self.cut.settled_below.min(object.segment.id.base);

        if until.is_some_and(|until| has_later(object, until)) {
            self.end_at(object.segment.id.base);
        }
    }
}

/// Returns whether an object may have records that were written after a time. Producers choose the
/// timestamps, so the time of the upload counts too.
fn has_later(object: &RemoteObject, time: Timestamp) -> bool {
    object.segment.uploaded_at > time && object.segment.max_timestamp > time
}
