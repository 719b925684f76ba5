//! S39: no broker destroys the last intact copy of a committed record.
//!
//! No damage ends it. It searches the bytes of all disks before each fault that destroys data,
//! and at the end. Any file counts, also one that is set aside. S23, S28 and T1 judge retention,
//! compaction and uploads.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use memchr::memmem;
use quipu_core::broker::interface::{Effect, Note};
use quipu_core::ids::LogId;
use quipu_core::storage::ops::StoreOp;

use crate::batch::{self, Written};
use crate::claims::Verdict;
use crate::claims::load::Named;
use crate::disk::SimDisk;
use crate::log_model::BrokerModel;
use crate::scene::Scene;

pub(crate) const CLAIM: Named =
    ("S39", "no broker destroys the last intact copy of a committed record");

/// The claim.
#[derive(Default)]
pub(crate) struct LastCopiesStay {
    /// The topics of the load.
    pub(crate) topics: BTreeSet<String>,
    logs: BTreeMap<LogId, Ledger>,
}

/// The batches of a partition, by their hashes.
#[derive(Default)]
struct Ledger {
    topic: String,
    appended: BTreeMap<u64, Written>,
    committed: BTreeMap<u64, Written>,
    /// The offset below which retention, compaction or DeleteRecords has been at work.
    floor: i64,
}

/// The files of one disk.
pub(crate) struct Census {
    files: Vec<Arc<Vec<u8>>>,
    /// The batches with which segments begin. The others need a search.
    hashes: BTreeSet<u64>,
}

impl Census {
    fn of(disk: &SimDisk) -> Census {
        Census::of_files(disk.all_files())
    }

    /// Leaves out the files whose removal is decided already: journals, and removed logs.
    pub(crate) fn of_lasting(disk: &SimDisk) -> Census {
        let mut files = disk.all_files();
        let is_journal =
            |path: &str| path.contains("/append-journal") && !path.ends_with(".damaged");

        files.retain(|(path, _)| !is_journal(path) && !path.contains(".deleted/"));
        Census::of_files(files)
    }

    fn of_files(files: Vec<(String, Arc<Vec<u8>>)>) -> Census {
        let segments = files.iter().filter(|(path, _)| path.ends_with(".log"));
        let hashes =
            segments.flat_map(|(_, bytes)| batch::read_all(bytes)).map(|it| it.hash).collect();

        Census { files: files.into_iter().map(|(_, bytes)| bytes).collect(), hashes }
    }

    fn search(&self, batch: &Written) -> bool {
        let beginning =
            [&batch.base.to_be_bytes()[..], &(batch.size as u32 - 12).to_be_bytes()].concat();
        let is_batch =
            |bytes: &[u8]| batch::read(bytes).is_some_and(|found| found.hash == batch.hash);

        self.files
            .iter()
            .any(|file| memmem::find_iter(file, &beginning).any(|at| is_batch(&file[at..])))
    }
}

fn has_copy(disks: &[&Census], batch: &Written) -> bool {
    disks.iter().any(|disk| disk.hashes.contains(&batch.hash))
        || disks.iter().any(|disk| disk.search(batch))
}

impl LastCopiesStay {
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
            Effect::Store { op: StoreOp::Trim { log, start }, .. } => self.release(*log, start.0),
            Effect::Store { op: StoreOp::Replace { log, with }, .. } => {
                self.release(*log, with.end.0)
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

    fn release(&mut self, log: LogId, below: i64) {
        if let Some(ledger) = self.logs.get_mut(&log) {
            ledger.floor = ledger.floor.max(below);
        }
    }

    /// Checks the claim. Returns `None` if there is nothing to judge.
    pub(crate) fn check(&self, disks: &[SimDisk]) -> Option<Verdict> {
        self.logs.values().find(|ledger| !ledger.committed.is_empty())?;

        let disks: Vec<Census> = disks.iter().map(Census::of).collect();
        let all: Vec<&Census> = disks.iter().collect();

        for (log, Ledger { topic, committed, floor, .. }) in &self.logs {
            let gone =
                committed.values().filter(|batch| batch.base >= *floor && !has_copy(&all, batch));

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

        for (log, Ledger { appended, committed, floor, .. }) in &mut self.logs {
            let [before, all, lasting] = [before, &all, &lasting].map(|disks| {
                let staying = disks.iter().enumerate().filter(|(server, _)| stays(*log, *server));
                Vec::from_iter(staying.map(|(_, disk)| disk))
            });
            let has_survived = |batch: &Written| {
                has_copy(&lasting, batch) || !has_copy(&before, batch) && has_copy(&all, batch)
            };

            for batches in [appended, committed] {
                batches.retain(|_, batch| batch.base >= *floor && has_survived(batch));
            }
        }
    }
}

#[test]
fn any_file_may_keep_a_batch_and_only_a_fault_may_destroy_it() {
    use quipu_core::storage::disk::Disk;

    let mut bytes = [0; batch::HEADER];

    bytes[11] = batch::HEADER as u8 - 12;
    bytes[16] = 2;

    let written = batch::read(&bytes).unwrap();
    let ledger = Ledger { committed: [(written.hash, written)].into(), ..Ledger::default() };
    let mut claim =
        LastCopiesStay { logs: [(LogId::METADATA, ledger)].into(), ..LastCopiesStay::default() };
    let disks = [SimDisk::new(0)];
    let file = disks[0].create("0-1.damaged").unwrap();

    disks[0].write_at(&file, 3, &[bytes.to_vec().into()]).unwrap();
    let before = [Census::of_lasting(&disks[0])];
    claim.forget_destroyed(&before, &disks, |_, _| true);
    assert_eq!(claim.check(&disks), Some(Ok(())));

    disks[0].flip("0-1.damaged", 40, 0);
    assert!(claim.check(&disks).unwrap().is_err());

    claim.forget_destroyed(&before, &disks, |_, _| true);
    assert_eq!(claim.check(&disks), None);
}
