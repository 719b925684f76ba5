//! Where the restored logs end.
//!
//! Partitions are uploaded at different moments, so some have the commit marker of a transaction and
//! others do not. Each log ends before its first marker of such a transaction, whose records are then
//! aborted. That may remove the markers of further transactions, which go the same way.
//!
//! If a marker is still missing long after its transaction has ended, the cluster itself has lost it,
//! as with a restored backup. The other logs then keep that transaction, and all that has followed it.

use std::collections::{BTreeMap, BTreeSet};

use quipu_base::config::TopicConfig;
use quipu_base::config::remote::{CLOCK_ERROR_MS, checked_since, late_after_ms};
use quipu_metadata::cluster::remote::catalog::RemoteCatalog;
use quipu_metadata::cluster::remote::remote_log::RemoteLog;
use quipu_protocol::ids::{LogId, Offset, ProducerId, TopicId};
use quipu_protocol::time::Timestamp;
use quipu_storage::remote::object::{Commit, RemoteObject};
use quipu_storage::remote::store::{ObjectRange, RemoteError};
use serde::{Deserialize, Serialize};

use crate::inventory::manifests::ReadManifest;
use crate::restore::error::RestoreError;
use crate::restore::source::Source;
use crate::restore::until::TimeCut;

/// The indexes that are downloaded together.
const INDEXES_AT_ONCE: usize = 32;

/// A transaction: its producer with the epoch, and when it began and was decided.
type TransactionId = ((ProducerId, i16), Timestamp, Timestamp);

/// A commit marker with a link.
#[derive(Clone, Copy)]
struct FoundMarker {
    log: LogId,
    offset: Offset,
    at: Timestamp,
    /// The next partition of its transaction.
    next: LogId,
}

/// The end of a restored log.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Cut {
    pub(super) end: Offset,
    /// No transaction that is open at the end has a record below this offset.
    pub(super) settled_below: Offset,
    /// The time of the first marker that is left out to keep a transaction whole.
    pub(super) left_out_since: Option<Timestamp>,
    /// The committed transactions that this log lacks, and that other logs keep.
    pub(super) lacked_transactions: usize,
}

/// The times between which transactions are kept whole.
#[derive(Clone, Copy)]
struct Times {
    /// Transactions that began earlier are not checked.
    since: Timestamp,
    /// Transactions that ended earlier lack only markers that the cluster has lost.
    copied_before: Option<Timestamp>,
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
/// `named` is the catalog of the manifest, without the objects that came after it. If `only` some
/// topics are restored, the others neither get an end nor take transactions from them.
pub(super) fn decide(
    source: &mut Source<'_>,
    named: &RemoteCatalog,
    until: Option<Timestamp>,
    only: Option<&BTreeSet<TopicId>>,
) -> Result<(BTreeMap<LogId, Cut>, usize), RestoreError> {
    let is_other = |log: &LogId| only.is_some_and(|topics| !topics.contains(&log.topic));
    let head = source.manifest.head;
    let newest = until.map_or(head.written_at, |until| until.min(head.written_at));
    let since = checked_since(newest, head.interval_ms);

    let logs: Vec<LogId> = source.manifest.image.remote().logs().keys().copied().collect();
    let mut tails = BTreeMap::new();
    for log in logs.into_iter().filter(|log| !is_other(log)) {
        tails.insert(log, read_tail(source, log, since, until)?);
    }

    let times = Times { since, copied_before: copied_before(source, until) };
    let uncopied = uncopied(source, named);
    let is_absent = |log, found: &[FoundMarker]| is_other(&log) || uncopied(log, found);
    let left_out = cut_partial_transactions(&mut tails, times, &is_absent);
    Ok((tails.into_iter().map(|(log, tail)| (log, tail.cut)).collect(), left_out))
}

/// Returns the time before which a transaction has had time enough to get all its markers copied.
/// Only a restore point that the leaders have reported shows that, and only for logs that are read as
/// far as the manifest has them.
fn copied_before(source: &Source<'_>, until: Option<Timestamp>) -> Option<Timestamp> {
    let ReadManifest { head, image, .. } = &source.manifest;
    let is_reported = image.remote().store.announced.is_some();
    let is_read = until.is_none_or(|until| until >= head.written_at);
    let point = image.restore_point(*head).filter(|_| is_reported && is_read)?;

    Some(Timestamp(point.0.saturating_sub(late_after_ms(head.interval_ms))))
}

/// Returns whether a partition is not expected to have a transaction with these markers: it is deleted,
/// or is not copied. An unknown topic may also be newer than the manifest, if the markers are.
fn uncopied<'a>(
    source: &'a Source<'_>,
    named: &'a RemoteCatalog,
) -> impl Fn(LogId, &[FoundMarker]) -> bool + 'a {
    let is_named =
        |marker: &FoundMarker| named.log(marker.log).is_some_and(|it| marker.offset < it.end);

    move |log, found| match source.manifest.image.topic_by_id(log.topic) {
        Some(topic) => {
            TopicConfig::resolve(&source.config, &topic.configs).tiering.is_copy_disabled
        }
        None => named.deletion_of(log.topic).is_some() || found.iter().any(is_named),
    }
}

/// Returns the number of transactions that are left out.
fn cut_partial_transactions(
    tails: &mut BTreeMap<LogId, Tail>,
    times: Times,
    is_uncopied: &dyn Fn(LogId, &[FoundMarker]) -> bool,
) -> usize {
    let mut markers = markers_since(tails, times.since);
    let mut partial = Vec::new();
    let mut lacked = Vec::new();

    for (id, found) in &markers {
        let logs: BTreeSet<LogId> = found.iter().map(|marker| marker.log).collect();
        let is_missing = |log: &LogId| {
            !logs.contains(log)
                && !is_uncopied(*log, found)
                && !tails.get(log).is_some_and(|tail| tail.may_have(id))
        };
        let missing: BTreeSet<LogId> = found.iter().map(|it| it.next).filter(is_missing).collect();

        let (_, _, decided) = *id;
        let ended = found.iter().map(|marker| marker.at).fold(decided, Ord::max);
        let is_old = times.copied_before.is_some_and(|before| ended < before);

        for log in missing {
            match is_old && tails.contains_key(&log) {
                true => lacked.push((*id, log)),
                false => partial.push(*id),
            }
        }
    }

    let mut count = 0;
    while let Some(id) = partial.pop() {
        let Some(found) = markers.remove(&id) else { continue };
        count += 1;

        for FoundMarker { log, offset, at, .. } in found {
            let tail = tails.get_mut(&log).expect("its marker was found there");

            tail.cut.left_out_since = tail.cut.left_out_since.into_iter().chain([at]).min();
            partial.extend(tail.end_at(offset).iter().filter_map(id_of));
        }
    }

    // A log does not lack a transaction that the other logs leave out.
    for (_, log) in lacked.iter().filter(|(id, _)| markers.contains_key(id)) {
        tails.get_mut(log).expect("a copied log").cut.lacked_transactions += 1;
    }
    count
}

/// Returns the markers of each transaction that began at a time or later.
fn markers_since(
    tails: &BTreeMap<LogId, Tail>,
    since: Timestamp,
) -> BTreeMap<TransactionId, Vec<FoundMarker>> {
    let mut markers: BTreeMap<TransactionId, Vec<FoundMarker>> = BTreeMap::new();

    for (log, tail) in tails {
        for commit in &tail.commits {
            let Some((id, link)) = id_of(commit).zip(commit.link) else { continue };

            if link.started >= since {
                let Commit { offset, at, .. } = *commit;
                let marker = FoundMarker { log: *log, offset, at, next: link.next };
                markers.entry(id).or_default().push(marker);
            }
        }
    }
    markers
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
    let RemoteLog { start, end, .. } = *source.log(log).expect("a copied log");

    loop {
        let remote = source.log(log).expect("a copied log");
        let cut = Cut { end, settled_below: end, left_out_since: None, lacked_transactions: 0 };
        let unknown_until = remote.deleted_until;
        let mut tail = Tail { start, cut, commits: Vec::new(), unknown_until };

        let segments = remote.segments.after(start).take_while(|segment| segment.id.base < end);
        let recent =
            segments.filter(|it| it.uploaded_at.0 >= since.0.saturating_sub(CLOCK_ERROR_MS));
        let objects: Vec<RemoteObject> = recent.map(|it| source.object(log, it)).collect();
        tail.note_gaps(source, remote);

        if tail.read(source, &objects, until.map(TimeCut::new))? {
            return Ok(tail);
        }
    }
}

impl Tail {
    /// A gap may have had the markers of all that was decided before the next upload.
    fn note_gaps(&mut self, source: &Source<'_>, remote: &RemoteLog) {
        let mut from = remote.start;

        while let Some(gap) = remote.first_gap(from..remote.end) {
            let next = remote.segments.after(gap.end).next();
            let until = next.map_or(source.manifest.head.written_at, |next| next.uploaded_at);

            self.unknown_until = self.unknown_until.max(until);
            from = gap.end;
        }
    }

    /// Returns false if one of the objects has been replaced.
    fn read(
        &mut self,
        source: &mut Source<'_>,
        objects: &[RemoteObject],
        mut time_cut: Option<TimeCut>,
    ) -> Result<bool, RestoreError> {
        for some in objects.chunks(INDEXES_AT_ONCE) {
            let request = |it: &RemoteObject| it.request(it.segment.index_range());
            let wanted: Vec<ObjectRange> = some.iter().map(request).collect();

            for (object, bytes) in some.iter().zip(source.store.get_all(&wanted)) {
                if object.segment.id.base >= self.cut.end {
                    return Ok(true);
                }

                match bytes.and_then(|bytes| self.add(source, object, &bytes, &mut time_cut)) {
                    Ok(()) => {}
                    Err(RemoteError::Missing(_)) if source.is_replaced(object)? => {
                        return Ok(false);
                    }
                    // The download reports it.
                    Err(error) if error.is_of_object() => self.skip(object, time_cut.as_ref()),
                    Err(error) => return Err(error.into()),
                }
            }
        }

        self.end_at(time_cut.and_then(|it| it.undecided).unwrap_or(self.cut.end));
        Ok(true)
    }

    fn add(
        &mut self,
        source: &Source<'_>,
        object: &RemoteObject,
        index: &bytes::Bytes,
        time_cut: &mut Option<TimeCut>,
    ) -> Result<(), RemoteError> {
        let index = object.check_index(index)?;
        if index.has_transactions {
            self.cut.settled_below = self.cut.settled_below.min(object.segment.id.base);
        }

        // Objects may overlap.
        let last = self.commits.last().map(|commit| commit.offset);
        self.commits.extend(index.commits.iter().filter(|it| Some(it.offset) > last));

        let search = |it: &mut TimeCut| it.search(source.store, object, &index, self.start);
        let end = time_cut.as_mut().map(search).transpose()?.flatten();
        self.end_at(end.unwrap_or(self.cut.end));
        Ok(())
    }

    fn skip(&mut self, object: &RemoteObject, time_cut: Option<&TimeCut>) {
        self.unknown_until = self.unknown_until.max(object.segment.uploaded_at);
        self.cut.settled_below = self.cut.settled_below.min(object.segment.id.base);

        if time_cut.is_some_and(|it| it.may_end_in(object)) {
            self.end_at(object.segment.id.base);
        }
    }
}

#[cfg(test)]
mod tests {
    use quipu_protocol::record::commit_link::CommitLink;

    use super::*;

    fn log(partition: i32) -> LogId {
        LogId { partition, ..LogId::METADATA }
    }

    /// Returns a log whose commit markers are given by their time and their next partition.
    fn tail(markers: &[(i64, i32)]) -> Tail {
        let commit = |(offset, &(at, next))| {
            let at = Timestamp(at);
            let link = CommitLink { next: log(next), started: at, decided: at };

            Commit { offset: Offset(offset), at, producer: (ProducerId(1), 0), link: Some(link) }
        };
        let end = Offset(10);

        Tail {
            start: Offset(0),
            cut: Cut { end, settled_below: end, left_out_since: None, lacked_transactions: 0 },
            commits: (0..).zip(markers).map(commit).collect(),
            unknown_until: Timestamp(0),
        }
    }

    /// Cuts a log with these markers beside an empty one. Returns the transactions that are left out,
    /// and those that the empty log lacks.
    fn check(markers: &[(i64, i32)]) -> (usize, usize) {
        let mut tails = BTreeMap::from([(log(0), tail(markers)), (log(1), tail(&[]))]);
        let times = Times { since: Timestamp(0), copied_before: Some(Timestamp(100)) };

        let left_out = cut_partial_transactions(&mut tails, times, &|_, _| false);
        (left_out, tails[&log(1)].cut.lacked_transactions)
    }

    #[test]
    fn old_partial_transaction_is_kept_and_a_recent_one_is_left_out() {
        assert_eq!(check(&[(50, 1), (150, 1)]), (1, 1));
    }

    #[test]
    fn transaction_that_is_left_out_is_not_lacking() {
        // Partition 2 has no copy, so the log ends before the first marker.
        assert_eq!(check(&[(40, 2), (50, 1)]), (2, 0));
    }
}
