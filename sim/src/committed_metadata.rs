//! The committed metadata as the claims model it: the batches, the disks that have had each of
//! them, and the voters.

use std::collections::{BTreeMap, BTreeSet};

use quipu_metadata::cluster::records::MetadataRecord;
use quipu_protocol::ids::{BrokerId, LogId};
use quipu_protocol::record::{Batch, Records};

use crate::batch::Written;
use crate::coverage::sometimes;
use crate::disk::SimDisk;
use crate::log_model::{BrokerModel, LogModel};

/// The committed metadata log. Its batches are those of the first broker that reported them as
/// committed.
#[derive(Debug, Default)]
pub struct CommittedMetadata {
    /// The committed batches, in order.
    pub batches: Vec<Written>,
    /// The quorum epoch in which each batch was first reported as committed.
    epochs: Vec<i32>,
    /// The records in every batch that any broker has ever written.
    said: BTreeMap<Key, Vec<(i64, MetadataRecord)>>,
    held: BTreeMap<Key, Held>,
    /// For each broker, the number of batches already known to be on its disk.
    looked: Vec<usize>,
    /// The voters, each with the id of its directory.
    voters: BTreeMap<usize, [u8; 16]>,
    /// All brokers that have ever been voters. One whose disk was emptied may not know yet that it
    /// has lost its vote.
    ever_voters: BTreeSet<usize>,
    /// The id of the directory that each broker runs in.
    directories: Vec<Option<[u8; 16]>>,
    /// The brokers whose disks have lost data, or may have, without being empty.
    pub forgot: Vec<bool>,
    /// True once faults have cost the cluster a committed batch. Anything may follow from then on.
    pub torn: bool,
    /// Whether a disk has gone back in time, and its broker was not told.
    pub(crate) has_silent_copy: bool,
    /// The broker on which an operator recovers the quorum.
    pub(crate) recovering: Option<usize>,
    /// The brokers that were started on copies. These may recover the quorum without an operator.
    pub(crate) copies: BTreeSet<usize>,
    /// The batches that a broker with a damaged disk reports as committed, each with its epoch. A
    /// majority may have them, though not on undamaged disks.
    alleged: Vec<(Written, i32)>,
}

/// Identifies a batch: its base offset, leader epoch and hash.
pub(crate) type Key = (i64, i32, u64);

/// The disks that have a batch.
#[derive(Clone, Debug, Default)]
struct Held {
    /// The disks that have had it at any time.
    ever: BTreeSet<Disk>,
    /// The disks that still have it and were not damaged since.
    now: BTreeSet<Disk>,
}

/// A broker and the id of its directory. An emptied directory gets a new id.
type Disk = (usize, [u8; 16]);

pub(crate) fn key(batch: &Written) -> Key {
    (batch.base, batch.epoch, batch.hash)
}

impl CommittedMetadata {
    /// Creates an empty log for this many brokers.
    pub fn new(servers: usize) -> CommittedMetadata {
        let (looked, forgot) = (vec![0; servers], vec![false; servers]);
        CommittedMetadata {
            looked,
            forgot,
            directories: vec![None; servers],
            ..CommittedMetadata::default()
        }
    }

    /// Creates a log for which all brokers vote, for tests.
    pub fn formed(servers: usize) -> CommittedMetadata {
        CommittedMetadata::formed_among(servers, servers)
    }

    /// Creates a log for which only the first `voters` brokers vote, for tests.
    pub fn formed_among(servers: usize, voters: usize) -> CommittedMetadata {
        let directories: Vec<Option<[u8; 16]>> =
            (0..servers).map(|id| Some([id as u8; 16])).collect();
        let ever_voters = (0..voters).collect();
        let voters = directories.iter().flatten().copied().enumerate().take(voters).collect();
        CommittedMetadata { voters, directories, ever_voters, ..CommittedMetadata::new(servers) }
    }

    /// Returns the offset after the last committed batch.
    pub fn end(&self) -> i64 {
        self.batches.last().map_or(0, |batch| batch.next)
    }

    /// Returns the highest offset at which a snapshot may end. A leader whose disk was once damaged
    /// commits like any other, and may take a snapshot before another broker reports the same
    /// batches as committed.
    pub fn snapshots_end(&self) -> i64 {
        self.alleged.last().map_or(0, |(batch, _)| batch.next).max(self.end())
    }

    /// Records that a broker with a damaged disk reports its log as committed up to `high`, while
    /// nothing confirms that yet.
    pub fn allege(&mut self, log: &LogModel, high: i64, epoch: i32) {
        if self.parts_ways(log, high).is_none() {
            // After a restart, the log lacks the batches that are in its snapshot.
            let trimmed = self.end()..log.batches.first().map_or(0, |first| first.base);
            let earlier =
                self.alleged.iter().copied().filter(|(batch, _)| trimmed.contains(&batch.base));

            let voters = self.voters_of(log);
            let there =
                self.beyond(log, high).take_while(|batch| self.majority_had(batch, &voters));
            self.alleged = earlier.chain(there.map(|batch| (*batch, epoch))).collect();
        }
    }

    /// Returns the batches that only a broker with a damaged disk reports as committed.
    pub(crate) fn alleged(&self) -> impl DoubleEndedIterator<Item = &Written> {
        self.alleged.iter().map(|(batch, _)| batch)
    }

    /// Returns the batches committed before an epoch. The leader of that epoch must have them. A
    /// slow candidate may win without batches that were committed later.
    pub fn before(&self, epoch: i32) -> impl Iterator<Item = &Written> {
        self.batches
            .iter()
            .zip(&self.epochs)
            .filter(move |(_, in_epoch)| **in_epoch < epoch)
            .map(|(batch, _)| batch)
    }

    /// Records that a broker's process has opened this directory.
    pub fn started(&mut self, server: usize, directory: [u8; 16]) {
        self.directories[server] = Some(directory);
        self.looked[server] = 0;
    }

    /// Records that the directory of a broker has a new id.
    pub fn renamed(&mut self, server: usize, directory: [u8; 16]) {
        self.directories[server] = Some(directory);
    }

    /// Returns the id of the directory that a broker runs in.
    pub fn directory(&self, server: usize) -> [u8; 16] {
        self.directories[server].unwrap_or_default()
    }

    /// Records that a disk was damaged or emptied. The batches on it no longer count.
    pub fn damaged(&mut self, server: usize, emptied: bool) {
        self.held.values_mut().for_each(|held| held.now.retain(|(of, _)| *of != server));
        self.forgot[server] = !emptied;
    }

    /// Keeps the records in batches that a broker appends. `written` holds the same batches as the
    /// checkers parse them.
    pub fn write(&mut self, batches: &[Batch], written: &[Written]) -> Result<(), String> {
        batches.iter().zip(written).try_for_each(|(batch, written)| self.write_one(batch, written))
    }

    fn write_one(&mut self, batch: &Batch, written: &Written) -> Result<(), String> {
        let records = Records::read_all(batch, 1 << 20).map_err(|e| e.to_string())?;
        let decoded = records.into_iter().map(|r| {
            Ok((
                r.offset.0,
                MetadataRecord::decode(&r.value.unwrap_or_default())
                    .map_err(|error| error.to_string())?,
            ))
        });
        self.said.insert(key(written), decoded.collect::<Result<_, String>>()?);
        Ok(())
    }

    /// Returns how often the committed metadata gave a partition to a leader, and how often it
    /// changed an ISR.
    pub fn changes(&self) -> (u64, u64) {
        let records = self.batches.iter().flat_map(|batch| self.records(batch));
        let changes = records.filter_map(|(_, record)| match record {
            MetadataRecord::PartitionChanged { change, .. } => Some(change),
            _ => None,
        });
        changes.fold((0, 0), |(led, in_sync), change| {
            let given = matches!(change.leader, Some(Some(_)));
            (led + u64::from(given), in_sync + u64::from(change.isr.is_some()))
        })
    }

    /// Returns the records in a batch, each with its offset.
    pub fn records(&self, batch: &Written) -> &[(i64, MetadataRecord)] {
        self.said.get(&key(batch)).map_or(&[], Vec::as_slice)
    }

    /// Records the batches that have reached a broker's disk since the last call.
    pub fn look(&mut self, server: usize, model: &BrokerModel, disk: &SimDisk) {
        let Some(log) = model.logs.get(&LogId::METADATA) else { return };
        let from = self.looked[server].min(log.batches.len());
        let rest = &log.batches[from..];
        let there =
            rest.iter().take_while(|b| log.is_durable(LogId::METADATA, b.base, disk)).count();
        self.looked[server] = from + there;
        rest[..there].iter().for_each(|batch| self.hold(server, batch));
    }

    /// Records that a broker's disk has a batch.
    pub fn hold(&mut self, server: usize, batch: &Written) {
        let disk = (server, self.directory(server));
        let held = self.held.entry(key(batch)).or_default();
        held.ever.insert(disk);
        if !self.forgot[server] {
            held.now.insert(disk);
        }
    }

    /// Records that a broker restarts its log after a snapshot. If a broker with a damaged disk
    /// reported batches below that offset as committed, they now count as committed.
    pub fn restart(&mut self, server: usize, at: i64) {
        for (batch, epoch) in std::mem::take(&mut self.alleged) {
            match batch.base == self.end() && batch.next <= at {
                true => self.add(batch, epoch),
                false => self.alleged.push((batch, epoch)),
            }
        }
        self.looked[server] = 0;
        let inside = self.batches.iter().take_while(|b| b.next <= at).copied().collect::<Vec<_>>();
        inside.iter().for_each(|batch| self.hold(server, batch));
    }

    /// Records that a broker truncates its log.
    pub fn cut(&mut self, server: usize, log: &LogModel, to: i64) {
        let keep = log.batches.partition_point(|b| b.base < to);
        for batch in &log.batches[keep..] {
            if let Some(held) = self.held.get_mut(&key(batch)) {
                held.now.retain(|(of, _)| *of != server);
            }
        }
        self.looked[server] = self.looked[server].min(keep);
    }

    /// Returns the voters, or none before the quorum has formed.
    pub fn voters(&self) -> Vec<BrokerId> {
        self.voters.keys().map(|server| BrokerId(*server as i32 + 1)).collect()
    }

    /// Returns whether a broker may have a vote, as far as the voters are known.
    pub fn may_vote(&self, server: usize) -> bool {
        self.voters.is_empty() || self.ever_voters.contains(&server)
    }

    /// Returns whether the last voter change in a broker's own log names it, committed or not.
    pub fn is_voter_by(&self, log: &LogModel, server: usize) -> bool {
        self.voters_of(log).contains_key(&server)
    }

    /// Returns whether the disk of a broker that may vote has lost data without being empty.
    pub fn voter_forgot(&self) -> bool {
        (0..self.forgot.len()).any(|server| self.forgot[server] && self.may_vote(server))
    }

    /// Returns whether a majority of the voters has had a batch of this log on disk. A disk that
    /// has lost data counts too: it may have had the batch, or its broker may have believed so. The
    /// voters are those that the last voter change in the log names, or those before it if the batch is:
    /// a leader may commit the batch and append the change in one step.
    pub fn was_on_majority(&self, batch: &Written, log: &LogModel) -> bool {
        if self.majority_had(batch, &self.voters_of(log)) {
            return true;
        }

        let mut changes =
            log.batches.iter().rev().filter_map(|it| Some((it.base, self.voters_by(it)?)));
        let follows = changes.next().is_some_and(|(base, _)| base > batch.base);
        let before = changes.next().map_or_else(|| self.voters.clone(), |(_, voters)| voters);

        follows && self.majority_had(batch, &before)
    }

    fn voters_of(&self, log: &LogModel) -> BTreeMap<usize, [u8; 16]> {
        let named = log.batches.iter().rev().find_map(|b| self.voters_by(b));

        named.unwrap_or_else(|| self.voters.clone())
    }

    fn majority_had(&self, batch: &Written, voters: &BTreeMap<usize, [u8; 16]>) -> bool {
        let held = self.held.get(&key(batch));
        let had =
            |disk: &Disk| self.forgot[disk.0] || held.is_some_and(|held| held.ever.contains(disk));
        is_majority(had, voters)
    }

    /// Returns whether a majority of the voters has a committed batch on disks that were not
    /// damaged since.
    pub fn is_safe(&self, batch: &Written) -> bool {
        self.held
            .get(&key(batch))
            .is_some_and(|held| is_majority(|disk| held.now.contains(disk), &self.voters))
    }

    /// Returns whether faults excuse the loss of a committed batch: no voter has an intact copy, or an
    /// undeclared snapshot has left it to a minority.
    pub(crate) fn may_lose(&self, batch: &Written) -> bool {
        let mut holders = self.held.get(&key(batch)).into_iter().flat_map(|held| &held.now);
        let has_copy =
            holders.any(|(server, directory)| self.voters.get(server) == Some(directory));

        !has_copy || self.has_silent_copy && !self.is_safe(batch)
    }

    /// Records that most voters are lost, and that the quorum is to be recovered on this broker. It
    /// may reach no other one, so what it lacks may be lost.
    pub(crate) fn recovers_from(&mut self, server: usize) {
        let disk = (server, self.directory(server));
        let has = |batch| self.held.get(&key(batch)).is_some_and(|held| held.now.contains(&disk));

        self.torn |= !self.batches.last().is_some_and(has);
        self.recovering = Some(server);
    }

    /// Returns the voters that a batch names, if it names any.
    fn voters_by(&self, batch: &Written) -> Option<BTreeMap<usize, [u8; 16]>> {
        self.records(batch).iter().find_map(|(_, record)| voters_in(record))
    }

    /// Records that a broker in this epoch has committed its log up to `high`.
    pub fn commit(&mut self, log: &LogModel, high: i64, epoch: i32) {
        if let Some(at) = self.parts_ways(log, high) {
            // A claim has already checked whether this is allowed.
            self.batches.truncate(at);
            self.epochs.truncate(at);
            self.torn = true;
        }
        let more: Vec<Written> = self.beyond(log, high).copied().collect();
        more.into_iter().for_each(|batch| self.add(batch, epoch));
    }

    /// Returns the batches of a log from the end of the known committed batches up to `high`.
    fn beyond<'a>(
        &self,
        log: &'a LogModel,
        high: i64,
    ) -> impl Iterator<Item = &'a Written> + use<'a> {
        let end = self.end();
        log.batches.iter().filter(move |b| b.base >= end && b.next <= high)
    }

    fn add(&mut self, batch: Written, epoch: i32) {
        if let Some(voters) = self.voters_by(&batch) {
            if !self.voters.is_empty() && voters.len() > self.voters.len() {
                sometimes("quorum: a wiped voter votes again");
            }
            self.ever_voters.extend(voters.keys());
            self.voters = voters;
        }
        self.batches.push(batch);
        self.epochs.push(epoch);
    }

    /// Returns whether the batches that a broker reports as committed continue the known ones and
    /// are on undamaged disks of a majority. Then they are committed, even if this broker's own
    /// disk was once damaged or emptied.
    pub fn bears_out(&self, log: &LogModel, high: i64) -> bool {
        let mut more = self.beyond(log, high).peekable();
        self.parts_ways(log, high).is_none()
            && more.peek().is_some_and(|first| first.base == self.end())
            && more.all(|batch| self.is_safe(batch))
    }

    /// Returns the index of the first committed batch for which this broker has a different one
    /// that it reports as committed.
    pub fn parts_ways(&self, log: &LogModel, high: i64) -> Option<usize> {
        let own = log.batches.iter().filter(|b| b.next <= high);
        own.filter_map(|b| {
            let at = self.batches.partition_point(|c| c.next <= b.base);
            self.batches.get(at).filter(|c| *c != b).map(|_| at)
        })
        .next()
    }
}

/// Returns whether `has` is true for the disks of a majority of the voters.
fn is_majority(has: impl Fn(&Disk) -> bool, voters: &BTreeMap<usize, [u8; 16]>) -> bool {
    voters.iter().filter(|(id, directory)| has(&(**id, **directory))).count() * 2 > voters.len()
}

fn voters_in(record: &MetadataRecord) -> Option<BTreeMap<usize, [u8; 16]>> {
    let MetadataRecord::QuorumFormed { voters, .. } = record else { return None };
    Some(voters.iter().map(|(id, directory)| (id.0 as usize - 1, *directory)).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn log(hashes: &[u64]) -> LogModel {
        LogModel::of(
            (0..).zip(hashes).map(|(base, hash)| Written::one(base, 1, *hash)).collect(),
            0,
        )
    }

    #[test]
    fn broker_with_a_damaged_disk_needs_a_majority_of_the_others() {
        let (mut metadata, ours) = (CommittedMetadata::formed(3), log(&[1, 2, 3]));
        metadata.hold(0, &ours.batches[0]);
        metadata.commit(&ours, 1, 1);
        [0, 1].iter().for_each(|server| metadata.hold(*server, &ours.batches[1]));
        metadata.hold(2, &ours.batches[2]);
        assert!(metadata.bears_out(&ours, 2));
        assert!(!metadata.bears_out(&ours, 3), "one disk of three has the last");
        assert!(!metadata.bears_out(&log(&[4, 2]), 2), "it has another history");
        metadata.damaged(1, false);
        assert!(!metadata.bears_out(&ours, 2), "one of them may have lost it");
    }

    #[test]
    fn snapshot_copied_to_another_broker_counts_as_committed() {
        let (mut metadata, ours) = (CommittedMetadata::formed(3), log(&[1, 2, 3]));
        metadata.commit(&ours, 1, 1);
        metadata.damaged(0, false);
        metadata.allege(&ours, 3, 1);
        assert_eq!(
            metadata.snapshots_end(),
            1,
            "it may have had it on its own disk, and nobody else had"
        );
        ours.batches[1..].iter().for_each(|batch| metadata.hold(1, batch));
        metadata.allege(&ours, 3, 1);
        assert_eq!((metadata.end(), metadata.snapshots_end()), (1, 3));
        metadata.allege(&log(&[4, 2]), 2, 1);
        assert_eq!(metadata.snapshots_end(), 3, "that one has another history");
        metadata.restart(1, 2);
        assert_eq!(
            (metadata.end(), metadata.snapshots_end()),
            (2, 3),
            "as far as the snapshot goes"
        );
        assert_eq!(metadata.batches, ours.batches[..2]);
    }
}
