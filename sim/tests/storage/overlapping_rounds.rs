//! Small rounds whose syncs run at the same time, and end in any order.

use quipu_core::disk::Disk;
use quipu_core::storage::early_sync::EarlySync;
use quipu_core::storage::error::LogDirFailure;
use quipu_core::storage::ops::TailKind;
use quipu_core::storage::round_pipeline::{NextRound, RoundPipeline, RoundSync};
use quipu_core::storage::sync_depth::MOST_SYNCS;
use quipu_core::storage::written_round::{SyncedRound, WrittenRound};

use super::*;

/// A lane with one log. Each operation has the end of the log after it as its mark.
struct Lane {
    store: Store<SimDisk>,
    pipeline: RoundPipeline<SimDisk>,
    syncs: Vec<RoundSync<SimDisk>>,
    early: Option<EarlySync<SimDisk>>,
    end: i64,
    acknowledged: i64,
}

fn with_overlap(options: &mut StoreOptions) {
    options.ahead_bytes = 300;
    options.max_open_files = 64;
}

impl Lane {
    fn open(disk: &SimDisk) -> Lane {
        let (mut store, found) = try_open(disk, with_overlap).expect("starts");
        assert_eq!(found.damaged_journal, None);
        assert!(found.logs.iter().all(|log| log.damage.is_none()), "{found:?}");
        assert!(found.lost_ends.is_empty(), "{found:?}");

        let tail = found.logs.first().and_then(|log| log.truncated.as_ref());
        assert_ne!(tail.map(|tail| tail.kind), Some(TailKind::Damaged));

        if found.logs.is_empty() {
            run(&mut store, vec![create(LOG), append(0, 100)]);
        }
        let end = found.logs.first().map_or(1, |log| log.end.0);

        let pipeline = RoundPipeline::default();
        Lane { store, pipeline, syncs: Vec::new(), early: None, end, acknowledged: end }
    }

    /// Writes a record if the lane has room for a round, and begins the syncs that may.
    fn write(&mut self) -> bool {
        let mut round = vec![(WriteSequence(self.end as u64 + 1), append(self.end, 100))];
        let next = self.pipeline.next_round(&self.store, &round, 1 << 20, MOST_SYNCS);

        if next == NextRound::Write(1) {
            self.pipeline.push(self.store.write(&mut round), 100);
            self.end += 1;
            self.early = self.early.take().or_else(|| self.store.early_sync());
        }
        self.syncs.extend(std::iter::from_fn(|| self.pipeline.begin_sync()));
        next != NextRound::Wait
    }

    /// Ends one of the syncs under way.
    fn end_sync(&mut self, nth: usize) -> Result<(), LogDirFailure> {
        let sync = self.syncs.remove(nth);
        self.pipeline.end_sync(sync.number, sync.written.and_then(WrittenRound::sync_files));

        if let Some((synced, _)) = self.pipeline.begin_report() {
            self.pipeline.end_report();
            self.acknowledged = synced.and_then(SyncedRound::finish)?.done.0 as i64;
        }
        Ok(())
    }

    /// Works until the disk fails.
    fn work(&mut self, rng: &mut Rng) -> Result<(), LogDirFailure> {
        loop {
            if self.pipeline.is_empty() && rng.percent(30) {
                let checkpoint = StoreOp::Checkpoint { clean: false };
                self.store.run(&mut vec![(WriteSequence(0), checkpoint)])?;
            }
            if let Some(early) = self.early.take_if(|_| rng.percent(20)) {
                early.run();
            }

            if self.syncs.is_empty() || rng.percent(45) {
                self.write();
            } else {
                self.end_sync(rng.below(self.syncs.len() as u64) as usize)?;
            }
        }
    }
}

#[test]
fn round_is_acknowledged_only_with_all_earlier_ones() {
    let mut lane = Lane::open(&SimDisk::new(1));
    while lane.write() {}
    assert_eq!(lane.syncs.len(), MOST_SYNCS);

    lane.end_sync(2).unwrap();
    lane.end_sync(1).unwrap();
    assert_eq!(lane.acknowledged, 1);

    lane.end_sync(0).unwrap();
    assert_eq!(lane.acknowledged, 4);
}

#[test]
fn failed_sync_fails_the_rounds_before_and_after_it() {
    let disk = SimDisk::new(2);
    let mut lane = Lane::open(&disk);
    while lane.write() {}

    disk.fail_next_sync();
    lane.end_sync(2).expect("the first round is still under way");

    assert!(lane.end_sync(0).is_err());
    assert_eq!(lane.acknowledged, 1);
}

#[test]
fn lane_with_few_descriptors_does_not_overlap() {
    let disk = SimDisk::new(3);
    let (mut store, _) = try_open(&disk, |options| options.ahead_bytes = 300).expect("starts");
    run(&mut store, vec![create(LOG), append(0, 100)]);

    let round = [(WriteSequence(2), append(1, 100))];
    let next = RoundPipeline::default().next_round(&store, &round, 1 << 20, MOST_SYNCS);
    assert_eq!(next, NextRound::Run(1));
}

#[test]
fn damage_in_the_last_frame_of_one_file_is_shown_by_the_others() {
    let disk = SimDisk::new(4);
    let mut lane = Lane::open(&disk);

    // The second record is the only one in its file. Two more follow in the first file.
    for records in [2, 1, 1] {
        (0..records).for_each(|_| assert!(lane.write()));
        (0..records).for_each(|_| lane.end_sync(0).unwrap());
    }

    disk.flip("append-journal-3", 100, 0);
    disk.set_len(&disk.open(FIRST).unwrap(), batch(0, &[0], 100).size() as u64).unwrap();

    let (_, found) = try_open(&disk, with_overlap).expect("starts");
    assert!(found.damaged_journal.is_some(), "{found:?}");
}

#[test]
fn append_that_has_overtaken_a_lost_one_leaves_no_tail() {
    let disk = SimDisk::new(5);
    let mut lane = Lane::open(&disk);
    (0..3).for_each(|_| assert!(lane.write()));
    lane.end_sync(2).unwrap();
    lane.end_sync(0).unwrap();

    // The power loss takes all that was not synced.
    disk.set_len(&disk.open("append-journal-3").unwrap(), 0).unwrap();
    disk.set_len(&disk.open(FIRST).unwrap(), batch(0, &[0], 100).size() as u64).unwrap();

    let (_, found) = try_open(&disk, with_overlap).expect("starts");
    assert_eq!((found.logs[0].end, &found.logs[0].truncated), (Offset(2), &None));
    assert_eq!(found.damaged_journal, None);
}

#[test]
fn last_frame_of_a_log_that_was_created_again_is_replayed() {
    let disk = SimDisk::new(6);
    let (mut store, _) = try_open(&disk, with_overlap).expect("starts");
    run(&mut store, vec![create(LOG), append(0, 30), StoreOp::Checkpoint { clean: false }]);

    // The recovery point has a length that lies inside the first batch of the new log.
    run(&mut store, vec![StoreOp::Remove { log: LOG }, create(LOG), append(0, 100)]);
    run(&mut store, vec![append(1, 100)]);
    disk.set_len(&disk.open(FIRST).unwrap(), batch(0, &[0], 100).size() as u64).unwrap();

    assert_eq!(try_open(&disk, with_overlap).expect("starts").1.logs[0].end, Offset(2));
}

#[test]
fn power_loss_keeps_what_was_acknowledged_and_is_no_damage() {
    let mut lost = 0;

    for seed in 0..300 {
        let mut rng = Rng::new(seed);
        let disk = SimDisk::new(seed);
        let mut lane = Lane::open(&disk);

        for _ in 0..3 {
            disk.crash_after(10 + rng.below(300));
            lane.work(&mut rng).expect_err("the machine stops");
            disk.lose_power();

            let before = std::mem::replace(&mut lane, Lane::open(&disk));
            assert!((before.acknowledged..=before.end).contains(&lane.end), "seed {seed}");
            lost += before.end - lane.end;

            let range = LogRange { max_bytes: 1 << 30, ..all(0, lane.end) };
            assert_eq!(lane.store.reader().batches(range).map(|it| it.len() as i64), Ok(lane.end));
        }
    }

    assert!(lost > 100, "only {lost} records were lost: this proves nothing");
}
