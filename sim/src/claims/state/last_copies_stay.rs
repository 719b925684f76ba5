//! S39: no broker destroys the last intact copy of a committed record.
//!
//! No damage ends it. It searches the bytes of all disks before each fault that destroys data,
//! and at the end. Any file counts, also one that is set aside. A batch may go only if DeleteRecords
//! or its topic's configs ask for that. S23, S28 and T1 judge these deletions more exactly.
//!
//! Journals and the unfinished files of a compaction or of a move between disks are no copies. Nor
//! does a replica count after a fault if its removal was decided before that fault. If a fault has
//! destroyed all synced copies, a power loss may take the unsynced ones.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use memchr::memmem;
use quipu_base::topic_names::SHARE_STATE;
use quipu_client::TopicPartition;
use quipu_metadata::cluster::image::Topic;
use quipu_protocol::ids::LogId;
use quipu_protocol::wire;
use quipu_step::interface::{Effect, Input, Note, Request};
use quipu_storage::ops::StoreOp;

use super::retention_and_delete_records::{Keep, note_request};
use crate::batch::{self, Written};
use crate::claims::Verdict;
use crate::claims::load::Named;
use crate::claims::tiering::may_be_tiered;
use crate::disk::SimDisk;
use crate::log_model::BrokerModel;
use crate::scene::Scene;
use crate::world::log_directory::log_of;

pub(crate) const CLAIM: Named =
    ("S39", "no broker destroys the last intact copy of a committed record");

/// The claim.
#[derive(Default)]
pub(crate) struct LastCopiesStay {
    /// The topics of the load.
    pub(crate) topics: BTreeSet<String>,
    logs: BTreeMap<LogId, Ledger>,
    /// The offset below which DeleteRecords requests asked to remove the records of each partition.
    asked: BTreeMap<(String, i32), i64>,
}

/// The batches of a partition, by their hashes.
#[derive(Default)]
struct Ledger {
    topic: String,
    appended: BTreeMap<u64, Written>,
    committed: BTreeMap<u64, Written>,
    /// The batches whose synced copies a fault has destroyed. A power loss may take the others.
    exposed: BTreeMap<u64, Written>,
}

/// The files of one disk.
#[derive(Default)]
pub(crate) struct Census {
    /// Each file, with the log whose directory it is in. Two logs may have equal markers.
    files: Vec<(Option<LogId>, Arc<Vec<u8>>)>,
    /// The batches with which segments begin. The others need a search.
    hashes: BTreeSet<(LogId, u64)>,
    /// The journals, if they are not among the files.
    journals: Option<Box<Census>>,
    /// What the files and the journals would keep through the worst loss.
    synced: Option<Box<Census>>,
}

impl Census {
    fn of(disk: &SimDisk) -> Census {
        Census::of_files(disk.all_files())
    }

    /// Leaves out the files that a broker needs only for a while: journals, removed logs, and the
    /// unfinished copies of the cleaner and of moves between disks.
    pub(crate) fn of_lasting(disk: &SimDisk) -> Census {
        let mut files = disk.all_files();
        let is_journal =
            |path: &str| path.contains("/append-journal") && !path.ends_with(".damaged");
        let is_unfinished = |path: &str| path.contains(".cleaned") || disk.is_elsewhere(path);

        let journals = Vec::from_iter(files.extract_if(.., |(path, _)| is_journal(path)));
        files.retain(|(path, _)| !is_unfinished(path) && !path.contains(".deleted/"));

        let synced = files.iter().chain(&journals).filter_map(|(path, _)| {
            Some((path.clone(), disk.held_after(disk.worst_loss(), path)?))
        });

        Census {
            synced: Some(Census::of_files(synced.collect()).into()),
            journals: Some(Census::of_files(journals).into()),
            ..Census::of_files(files)
        }
    }

    fn of_files(files: Vec<(String, Arc<Vec<u8>>)>) -> Census {
        let mut census = Census::default();

        for (path, bytes) in files {
            let log = path.split('/').nth(1).and_then(log_of);

            if let Some(log) = log.filter(|_| path.ends_with(".log")) {
                census.hashes.extend(batch::read_all(&bytes).iter().map(|it| (log, it.hash)));
            }
            census.files.push((log, bytes));
        }
        census
    }

    fn has_in_journal(&self, log: LogId, batch: &Written) -> bool {
        self.journals.as_ref().is_some_and(|journals| journals.search(log, batch))
    }

    fn search(&self, log: LogId, batch: &Written) -> bool {
        let beginning =
            [&batch.base.to_be_bytes()[..], &(batch.size as u32 - 12).to_be_bytes()].concat();
        let is_batch =
            |bytes: &[u8]| batch::read(bytes).is_some_and(|found| found.hash == batch.hash);

        let mut files = self.files.iter().filter(|(of, _)| of.is_none_or(|of| of == log));
        files.any(|(_, file)| memmem::find_iter(file, &beginning).any(|at| is_batch(&file[at..])))
    }
}

fn has_copy(disks: &[&Census], log: LogId, batch: &Written) -> bool {
    disks.iter().any(|disk| disk.hashes.contains(&(log, batch.hash)))
        || disks.iter().any(|disk| disk.search(log, batch))
}

fn synced(disks: &[Census]) -> Vec<&Census> {
    disks.iter().filter_map(|disk| disk.synced.as_deref()).collect()
}

impl LastCopiesStay {
    /// Records an input of a broker.
    pub(crate) fn asking(&mut self, input: &Input) {
        if let Input::Request { request: Request::Api(wire::Request::DeleteRecords(it)), .. } =
            input
        {
            note_request(&mut self.asked, it);
        }
    }

    /// Returns the name of a log, if it is one of the load that has had records.
    pub(crate) fn partition_of_load(&self, log: LogId) -> Option<TopicPartition> {
        let topic = self.topics.get(&self.logs.get(&log)?.topic)?;

        Some(TopicPartition::new(topic.as_str(), log.partition))
    }

    /// Records an effect of a broker. `before` does not include it yet.
    pub(crate) fn told(&mut self, scene: &Scene<'_>, before: &BrokerModel, effect: &Effect) {
        match effect {
            Effect::Store { op: StoreOp::Append { log, .. }, .. } if scene.broker.leads(*log) => {
                // Clients may delete the other topics.
                let topic = scene.broker.image().topic_by_id(log.topic);
                let Some(topic) =
                    topic.filter(|it| it.name.starts_with("__") || self.topics.contains(&it.name))
                else {
                    return;
                };
                let ledger = self
                    .logs
                    .entry(*log)
                    .or_insert_with(|| Ledger { topic: topic.name.clone(), ..Ledger::default() });

                ledger.appended.extend(scene.written.iter().map(|batch| (batch.hash, *batch)));
            }
            Effect::Store { op: StoreOp::Trim { log, start }, .. } => {
                let Some(topic) = scene.broker.image().topic_by_id(log.topic) else { return };
                let asked = self.asked.get(&(topic.name.clone(), log.partition)).copied();
                let may_go = |batch: &Written| {
                    Some(batch.base) < asked || has_expired(topic, scene.now.wall.0, batch)
                };

                self.release(*log, |batch| batch.base < start.0 && may_go(batch));
            }
            Effect::Store { op: StoreOp::Replace { log, with }, .. } => {
                let topic = scene.broker.image().topic_by_id(log.topic);
                let policy = topic.and_then(|topic| topic.configs.get("cleanup.policy"));

                if policy.is_some_and(|policy| policy.contains("compact")) {
                    self.release(*log, |batch| batch.base < with.end.0);
                }
            }
            Effect::Note(Note::Committed { log, high }) if scene.broker.leads(*log) => {
                let Some((ledger, model)) = self.logs.get_mut(log).zip(before.logs.get(log)) else {
                    return;
                };
                let is_committed = |_: &u64, batch: &mut Written| {
                    batch.next <= high.0 && model.at(batch.base) == Some(batch)
                };

                ledger.committed.extend(ledger.appended.extract_if(.., is_committed));
            }
            _ => {}
        }
    }

    fn release(&mut self, log: LogId, may_go: impl Fn(&Written) -> bool) {
        if let Some(ledger) = self.logs.get_mut(&log) {
            ledger.appended.retain(|_, batch| !may_go(batch));
            ledger.committed.retain(|_, batch| !may_go(batch));
        }
    }

    /// Checks the claim. Returns `None` if there is nothing to judge.
    pub(crate) fn check(&self, disks: &[SimDisk]) -> Option<Verdict> {
        self.logs.values().find(|ledger| !ledger.committed.is_empty())?;

        let disks: Vec<Census> = disks.iter().map(Census::of).collect();
        let all: Vec<&Census> = disks.iter().collect();

        for (log, Ledger { topic, committed, .. }) in &self.logs {
            let gone = committed.values().filter(|batch| !has_copy(&all, *log, batch));

            if let Some(first) = gone.min_by_key(|batch| batch.base) {
                return Some(Err(format!(
                    "{topic}-{}: no disk has {first:?} any more",
                    log.partition
                )));
            }
        }

        Some(Ok(()))
    }

    /// Forgets the batches that a fault has just destroyed. A removal that was decided before the
    /// fault cannot know of it: `stays` tells whether a broker is to keep a log, and `before` has
    /// the lasting files as they were.
    pub(crate) fn forget_destroyed(
        &mut self,
        before: &[Census],
        disks: &[SimDisk],
        stays: impl Fn(LogId, usize) -> bool,
    ) {
        let all: Vec<Census> = disks.iter().map(Census::of).collect();
        let lasting: Vec<Census> = disks.iter().map(Census::of_lasting).collect();
        let synced_before = synced(before);
        let synced_now = synced(&lasting);
        let before = Vec::from_iter(before);
        let now = &lasting;

        for (log, Ledger { appended, committed, exposed, .. }) in &mut self.logs {
            let [all, lasting] = [&all, &lasting].map(|disks| {
                let staying = disks.iter().enumerate().filter(|(server, _)| stays(*log, *server));
                Vec::from_iter(staying.map(|(_, disk)| disk))
            });
            let has_survived = |batch: &Written| {
                has_copy(&lasting, *log, batch)
                    || !has_copy(&before, *log, batch) && has_copy(&all, *log, batch)
            };

            // A fault that destroys the only synced copies leaves the others to the next power loss.
            // So does one that destroys the copy in a journal whose sync is under way.
            let has_left_journals = |batch: &Written| {
                before.iter().any(|disk| disk.has_in_journal(*log, batch))
                    && !now.iter().any(|disk| disk.has_in_journal(*log, batch))
            };
            let is_exposed = |batch: &Written| {
                !has_copy(&synced_now, *log, batch)
                    && (has_copy(&synced_before, *log, batch) || has_left_journals(batch))
            };

            for batches in [appended, committed] {
                batches.retain(|_, batch| has_survived(batch));
                exposed.extend(batches.iter().filter(|(_, batch)| is_exposed(batch)));
            }
        }
    }

    /// Returns whether a fault has left a batch to the next power loss.
    pub(crate) fn has_exposed(&self) -> bool {
        self.logs.values().any(|ledger| !ledger.exposed.is_empty())
    }

    /// Forgets the exposed batches that a power loss has just taken. `before` has the lasting files
    /// as they were.
    pub(crate) fn forget_exposed(&mut self, before: &[Census], disks: &[SimDisk]) {
        let synced_before = synced(before);
        let lasting: Vec<Census> = disks.iter().map(Census::of_lasting).collect();
        let lasting = Vec::from_iter(&lasting);

        for (log, Ledger { appended, committed, exposed, .. }) in &mut self.logs {
            exposed.retain(|_, batch| !has_copy(&synced_before, *log, batch));

            for (hash, _) in exposed.extract_if(.., |_, batch| !has_copy(&lasting, *log, batch)) {
                appended.remove(&hash);
                committed.remove(&hash);
            }
        }
    }
}

/// Returns whether a topic's configs let a disk give up a batch at the start of its log. The share
/// coordinator prunes its own log.
fn has_expired(topic: &Topic, now_ms: i64, batch: &Written) -> bool {
    topic.name == SHARE_STATE || may_be_tiered(topic) || Keep::of(topic).may_remove(now_ms, batch)
}

#[cfg(test)]
mod tests {
    use quipu_storage::disk::Disk;

    use super::*;

    const FILE: &str = "0-1.damaged";

    /// Returns a claim with one committed batch, and disks that each have a copy.
    fn copies<const N: usize>(are_synced: [bool; N]) -> (LastCopiesStay, [SimDisk; N]) {
        let mut bytes = [0; batch::HEADER];
        bytes[11] = batch::HEADER as u8 - 12;
        bytes[16] = 2;

        let disks = are_synced.map(|is_synced| {
            let disk = SimDisk::new(0);
            let file = disk.create(FILE).unwrap();

            disk.write_at(&file, 3, &[bytes.to_vec().into()]).unwrap();
            if is_synced {
                disk.sync(&[file], &[""]).unwrap();
            }
            disk
        });

        let written = batch::read(&bytes).unwrap();
        let ledger = Ledger { committed: [(written.hash, written)].into(), ..Ledger::default() };
        let logs = [(LogId::METADATA, ledger)].into();
        (LastCopiesStay { logs, ..LastCopiesStay::default() }, disks)
    }

    /// Returns the same after a fault has wiped the first of two disks.
    fn one_copy_left(are_synced: [bool; 2]) -> (LastCopiesStay, [SimDisk; 2]) {
        let (mut claim, disks) = copies(are_synced);
        let before = disks.each_ref().map(Census::of_lasting);

        disks[0].wipe();
        claim.forget_destroyed(&before, &disks, |_, _| true);
        (claim, disks)
    }

    /// Returns whether the claim breaks if the last copy is gone after a power loss.
    fn breaks_at_power_loss(mut claim: LastCopiesStay, disks: &[SimDisk; 2]) -> bool {
        let before = disks.each_ref().map(Census::of_lasting);

        disks[1].wipe();
        claim.forget_exposed(&before, disks);
        matches!(claim.check(disks), Some(Err(_)))
    }

    #[test]
    fn any_file_may_keep_a_batch_and_only_a_fault_may_destroy_it() {
        let (mut claim, disks) = copies([false]);
        let before = [Census::of_lasting(&disks[0])];

        claim.forget_destroyed(&before, &disks, |_, _| true);
        assert_eq!(claim.check(&disks), Some(Ok(())));

        disks[0].flip(FILE, 40, 0);
        assert!(claim.check(&disks).unwrap().is_err());

        claim.forget_destroyed(&before, &disks, |_, _| true);
        assert_eq!(claim.check(&disks), None);
    }

    #[test]
    fn power_loss_excuses_only_a_batch_whose_synced_copies_were_destroyed() {
        let breaks = |are_synced| {
            let (claim, disks) = one_copy_left(are_synced);
            breaks_at_power_loss(claim, &disks)
        };

        assert!(!breaks([true, false]));
        assert!(breaks([true, true]));
        assert!(breaks([false, false]));
    }

    #[test]
    fn broker_may_not_delete_an_exposed_batch() {
        let (claim, disks) = one_copy_left([true, false]);

        disks[1].remove(FILE).unwrap();
        assert!(claim.check(&disks).unwrap().is_err());
    }

    #[test]
    fn sync_ends_the_excuse() {
        let (claim, disks) = one_copy_left([true, false]);

        disks[1].sync(&[disks[1].open(FILE).unwrap()], &[""]).unwrap();
        assert!(breaks_at_power_loss(claim, &disks));
    }
}
