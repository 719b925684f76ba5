//! S28: after each compaction, every key of the log has its newest committed value, and no other
//! one in the compacted part. The files of the replica are compared with what leaders have
//! appended, so it is also detected if the replica has missed a tombstone or a marker. On a single
//! broker, a tombstone counts as that value for `delete.retention.ms`.
//!
//! The claim skips damaged logs. It decodes records with the broker's own code.

mod keyed_records;
mod tombstone_ages;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use keyed_records::{Change, KeyedBatch, Outcomes};
use quipu_core::broker::Broker;
use quipu_protocol::ids::{LaneId, LeaderEpoch, LogId, Offset, WriteSequence};
use quipu_step::interface::{Effect, Input};
use quipu_storage::ops::{Recovered, StoreOp};
use tombstone_ages::TombstoneAges;

use crate::claims::{Claim, Verdict};
use crate::coverage::sometimes;
use crate::disk::SimDisk;
use crate::log_model::{self, BrokerModel};
use crate::scene::Scene;

/// The claim.
pub struct KeysHaveNewestValues {
    /// The batches that leaders have appended to compacted logs, by leader epoch and offset.
    appended: BTreeMap<LogId, BTreeMap<(i32, i64), KeyedBatch>>,
    /// The batches whose offsets were used again. A crash before their truncation is durable brings
    /// them back.
    displaced: BTreeMap<LogId, Vec<KeyedBatch>>,
    /// By broker: the compaction that is checked once its segments are in their places.
    ending: Vec<Option<Ending>>,
    /// The partitions that may have lost committed records, and with them tombstones. If the
    /// metadata has, one epoch may have two histories in any partition.
    lost: BTreeSet<LogId>,
    /// Only with a single broker: the clocks of several do not agree.
    tombstones: Option<TombstoneAges>,
}

/// A compaction whose cleaner is done.
#[derive(Clone, Copy, Debug)]
struct Ending {
    log: LogId,
    lane: LaneId,
    to: i64,
    /// The checkpoint that puts its segments in their places, once that is ordered.
    checkpoint: Option<WriteSequence>,
    is_in_place: bool,
}

impl KeysHaveNewestValues {
    /// Returns the claim for `servers` brokers.
    pub fn new(servers: usize) -> KeysHaveNewestValues {
        KeysHaveNewestValues {
            appended: BTreeMap::new(),
            displaced: BTreeMap::new(),
            ending: vec![None; servers],
            lost: BTreeSet::new(),
            tombstones: (servers == 1).then(TombstoneAges::default),
        }
    }

    fn note_appended(&mut self, log: LogId, batch: KeyedBatch) {
        self.tombstones.iter_mut().for_each(|ages| ages.note_appended(log, batch.changes()));

        let appended = self.appended.entry(log).or_default();
        // A leader without followers uses offsets again that a full disk has refused.
        let place = (batch.epoch, batch.base);
        for (_, displaced) in appended.extract_if(place..=(batch.epoch, i64::MAX), |_, _| true) {
            self.displaced.entry(log).or_default().push(displaced);
        }
        appended.insert(place, batch);
    }

    /// Returns whether a batch follows all that are known of its epoch. A leader holds its writes back
    /// at the end of a move between disks, so a follower may store a batch first.
    fn is_new(&self, log: LogId, batch: &KeyedBatch) -> bool {
        let from_here = (batch.epoch, batch.base)..=(batch.epoch, i64::MAX);
        self.appended.get(&log).is_none_or(|known| known.range(from_here).next().is_none())
    }

    /// Counts the displaced batches of a log as appended again if a start has found them.
    fn note_recovered(&mut self, log: LogId, disk: &SimDisk) {
        for batch in read_log(disk, log) {
            let was_displaced = self.displaced[&log].contains(&batch);

            if was_displaced && self.appended[&log].get(&(batch.epoch, batch.base)) != Some(&batch)
            {
                self.note_appended(log, batch);
            }
        }
    }

    fn check(&self, scene: &Scene<'_>, ending: Ending) -> Verdict {
        let id = ending.log;
        let (Some(log), Some(appended)) = (scene.broker.log(id), self.appended.get(&id)) else {
            return Ok(());
        };
        let is_unclean = scene.broker.image().unclean_election(id).is_some();
        let is_lost = self.lost.contains(&id) || self.lost.contains(&LogId::METADATA);
        if is_lost || is_unclean || log.flushed() < log.high_watermark() {
            return Ok(());
        }
        sometimes("compaction: the newest values checked");

        // The log need not have the markers of what lies beyond, nor what another leader has
        // appended.
        let decided = log.start().0..log.last_stable_offset().0;
        let is_in_log = |batch: &&KeyedBatch| {
            let epoch = log.epochs().of(Offset(batch.base).max(log.start()));
            batch.base < log.high_watermark().0 && epoch == Some(LeaderEpoch(batch.epoch))
        };
        let mut written = Outcomes::of(appended.values().filter(is_in_log));

        // A follower may have copied a log from which these newer records had removed the older
        // ones.
        let mut newer = BTreeSet::new();
        if self.ending.len() > 1 {
            let changes = appended.values().flat_map(KeyedBatch::changes);
            newer.extend(
                changes.filter(|change| change.offset >= decided.end).map(|change| change.key),
            );
        }

        let on_disk = read_log(scene.disk, id);
        let found =
            Outcomes::of(on_disk.iter().filter(|batch| batch.base < log.high_watermark().0));

        // A follower may have copied a record that its leader has compacted as committed, and lack
        // the marker yet.
        let committed_later = Outcomes::of(appended.values()).committed;
        let is_known =
            |change: &Change| found.committed.contains(change) && committed_later.contains(change);
        written.committed.extend(written.undecided.iter().copied().filter(is_known));
        written.committed.sort_by_key(|change| change.offset);

        let topic = scene.broker.image().topic_by_id(id.topic).map_or("", |topic| &topic.name);
        has_markers(&found, &decided)
            .and_then(|()| has_newest(&written, &found, &decided, &newer))
            .and_then(|()| self.keeps_tombstones(scene, id, &written, &found, &decided))
            .and_then(|()| has_no_older(&found, &(decided.start..ending.to)))
            .map_err(|why| {
                format!("{topic}-{}, compacted to offset {}: {why}", id.partition, ending.to)
            })
    }

    /// Checks that the tombstones which a log no longer has were old enough.
    fn keeps_tombstones(
        &self,
        scene: &Scene<'_>,
        log: LogId,
        written: &Outcomes,
        found: &Outcomes,
        decided: &Range<i64>,
    ) -> Verdict {
        let topic = scene.broker.image().topic_by_id(log.topic);
        let kept_ms = topic.and_then(|it| it.configs.get("delete.retention.ms")?.parse().ok());
        let (Some(ages), Some(kept_ms)) = (&self.tombstones, kept_ms) else { return Ok(()) };

        let found = newest(found, decided);
        newest(written, decided)
            .into_values()
            .filter(|change| !found.contains_key(&change.key))
            .try_for_each(|removed| ages.may_be_removed(log, removed.offset, kept_ms))
    }
}

impl Claim for KeysHaveNewestValues {
    fn id(&self) -> &'static str {
        "S28"
    }

    fn says(&self) -> &'static str {
        "after a compaction, every key has its newest value"
    }

    fn let_go(&mut self, log: LogId) {
        self.lost.insert(log);
    }

    fn lost(&mut self, log: LogId) {
        self.lost.insert(log);
    }

    fn started(
        &mut self,
        _: usize,
        _: &BrokerModel,
        disk: &SimDisk,
        _: &Recovered,
        _: bool,
    ) -> Verdict {
        for log in self.displaced.keys().copied().collect::<Vec<_>>() {
            self.note_recovered(log, disk);
        }
        Ok(())
    }

    fn asking(&mut self, server: usize, _: &Broker, input: &Input) {
        if let Input::Stored { result: Ok(stored), lane } = input
            && let Some(ending) = &mut self.ending[server]
            && ending.lane == *lane
            && ending.checkpoint.take_if(|mark| *mark <= stored.done).is_some()
        {
            ending.is_in_place = stored.kept;
        }
    }

    fn told(&mut self, scene: &Scene<'_>, _: &BrokerModel, effect: &Effect) -> Verdict {
        let Effect::Store { op, mark, lane } = effect else { return Ok(()) };
        self.tombstones.iter_mut().for_each(|ages| ages.set_time(scene.now.wall.0));
        let ending = &mut self.ending[scene.server];

        match op {
            StoreOp::Append { log, batches, .. } if is_compacted(scene, *log) => {
                for batch in batches.iter().filter_map(KeyedBatch::read) {
                    if scene.broker.leads(*log) || self.is_new(*log, &batch) {
                        self.note_appended(*log, batch);
                    }
                }
            }
            StoreOp::Compacted { log, to }
                if scene.broker.log(*log).is_some_and(|log| *to < log.end()) =>
            {
                *ending = Some(Ending {
                    log: *log,
                    lane: *lane,
                    to: to.0,
                    checkpoint: None,
                    is_in_place: false,
                });
            }
            StoreOp::Checkpoint { .. } => {
                ending
                    .iter_mut()
                    .filter(|ending| ending.lane == *lane)
                    .for_each(|ending| ending.checkpoint = ending.checkpoint.or(Some(*mark)));
            }
            StoreOp::Restart { log, .. }
            | StoreOp::Remove { log }
            | StoreOp::SetAside { log }
            | StoreOp::BeginCopy { log } => {
                ending.take_if(|ending| ending.log == *log);
            }
            _ => {}
        }
        Ok(())
    }

    fn stepped(&mut self, scene: &Scene<'_>, model: &BrokerModel) -> Verdict {
        self.tombstones.iter_mut().for_each(|ages| ages.set_time(scene.now.wall.0));

        let ending = self.ending[scene.server].take_if(|ending| ending.is_in_place);
        let ending = ending.filter(|ending| !scene.is_damaged(model, ending.log));

        ending.map_or(Ok(()), |ending| self.check(scene, ending))
    }

    fn ended(&mut self, server: usize, _: bool) {
        self.ending[server] = None;
    }
}

fn read_log(disk: &SimDisk, log: LogId) -> Vec<KeyedBatch> {
    let segments = log_model::segments(disk, &disk.paths_of(log), log);
    segments.iter().flat_map(|file| KeyedBatch::read_all(file)).collect()
}

fn is_compacted(scene: &Scene<'_>, log: LogId) -> bool {
    let topic = scene.broker.image().topic_by_id(log.topic);
    topic
        .and_then(|topic| topic.configs.get("cleanup.policy"))
        .is_some_and(|policy| policy.contains("compact"))
}

/// Returns the newest committed change of each key within a range of offsets.
fn newest(log: &Outcomes, within: &Range<i64>) -> BTreeMap<u64, Change> {
    let changes = log.committed.iter().filter(|change| within.contains(&change.offset));
    changes.map(|change| (change.key, *change)).collect()
}

/// Checks that every transaction in the decided part of a log has its marker.
fn has_markers(found: &Outcomes, decided: &Range<i64>) -> Verdict {
    match found.undecided.iter().find(|change| decided.contains(&change.offset)) {
        Some(change) => {
            Err(format!("the transaction of the record at offset {} has no marker", change.offset))
        }
        None => Ok(()),
    }
}

/// Checks that each key has the value that was written last, apart from the keys with `newer`
/// records.
fn has_newest(
    written: &Outcomes,
    found: &Outcomes,
    decided: &Range<i64>,
    newer: &BTreeSet<u64>,
) -> Verdict {
    let (written, found) = (newest(written, decided), newest(found, decided));

    for key in written.keys().chain(found.keys()).filter(|key| !newer.contains(key)) {
        match (written.get(key), found.get(key)) {
            (written, found) if written == found => {}
            (Some(Change { deletes: true, .. }), None) => {}
            (written, found) => {
                return Err(format!("a key has {found:?}, but its newest record is {written:?}"));
            }
        }
    }
    Ok(())
}

/// Checks that no key has two records in the compacted part of a log.
fn has_no_older(found: &Outcomes, compacted: &Range<i64>) -> Verdict {
    let newest = newest(found, compacted);
    let mut changes = found.committed.iter().filter(|change| compacted.contains(&change.offset));

    match changes.find(|change| newest[&change.key] != **change) {
        Some(older) => {
            Err(format!("{older:?} is still there, although {:?} follows", newest[&older.key]))
        }
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use keyed_records::Contents;

    const ALL: Range<i64> = 0..10;

    fn change(base: i64, deletes: bool, transaction: Option<i64>) -> KeyedBatch {
        let changes = vec![Change { offset: base, key: 7, deletes }];
        KeyedBatch { base, epoch: 0, contents: Contents::Changes { transaction, changes } }
    }

    fn marker(base: i64, commits: bool) -> KeyedBatch {
        KeyedBatch { base, epoch: 0, contents: Contents::Marker { producer: 1, commits } }
    }

    fn agrees(written: &[KeyedBatch], found: &[KeyedBatch]) -> bool {
        has_newest(&Outcomes::of(written), &Outcomes::of(found), &ALL, &BTreeSet::new()).is_ok()
    }

    #[test]
    fn value_without_its_tombstone_breaks_the_claim() {
        let written = [change(0, false, None), change(1, true, None)];
        assert!(!agrees(&written, &written[..1]));
        assert!(agrees(&written, &written[1..]) && agrees(&written, &[]));
        assert!(!agrees(&written[..1], &[]), "only a tombstone may go without a newer record");
        assert!(has_no_older(&Outcomes::of(&written), &ALL).is_err());
        assert!(has_no_older(&Outcomes::of(&written), &(0..1)).is_ok());
    }

    #[test]
    fn missed_marker_breaks_the_claim() {
        let written = [change(0, false, Some(1)), marker(1, false), marker(2, true)];
        assert!(!agrees(&written, &[change(0, false, Some(1)), marker(2, true)]));
        assert!(agrees(&written, &written[1..]));
        assert!(has_markers(&Outcomes::of(&written[..1]), &ALL).is_err());
    }
}
