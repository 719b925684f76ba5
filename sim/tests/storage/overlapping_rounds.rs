//! Small rounds whose syncs run at the same time, and end in any order.

use quipu_sim::batch::read_all;
use quipu_storage::disk::Disk;
use quipu_storage::early_sync::EarlySync;
use quipu_storage::error::LogDirFailure;
use quipu_storage::kept;
use quipu_storage::ops::TailKind;
use quipu_storage::round_pipeline::{NextRound, RoundPipeline, RoundSync};
use quipu_storage::sync_depth::MOST_SYNCS;
use quipu_storage::written_round::{SyncedRound, WrittenRound};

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

/// Takes all but the first record from the segment, as a power loss may.
fn lose_unsynced_records(disk: &SimDisk) {
    disk.set_len(&disk.open(FIRST).unwrap(), batch(0, &[0], 100).size() as u64).unwrap();
    disk.remove("synced-ends").unwrap();
}

/// Returns the offsets of the records in the files that are set aside beside the segment.
fn kept_offsets(disk: &SimDisk) -> Vec<i64> {
    let files = kept::find_all(disk).unwrap().into_iter().filter(|kept| kept.log.is_some());
    let batches = files.flat_map(|kept| read_all(&disk.contents(&kept.path).unwrap()));

    batches.map(|batch| batch.base).collect()
}

/// Returns those of these offsets whose records no file has.
fn in_no_file(disk: &SimDisk, offsets: std::ops::Range<i64>) -> Vec<i64> {
    let files: Vec<_> = disk.paths().keys().filter_map(|path| disk.contents(path)).collect();
    let is_gone = |offset: &i64| {
        let StoreOp::Append { batches, .. } = append(*offset, 100) else { unreachable!() };
        let record = batches[0].to_bytes();
        !files.iter().any(|file| memchr::memmem::find(file, &record).is_some())
    };

    offsets.filter(is_gone).collect()
}

#[test]
fn damage_in_the_last_frame_of_one_file_is_shown_by_the_others() {
    let disk = SimDisk::new(4);
    let mut lane = Lane::open(&disk);

    // The second record is the only one in its file. One more follows in the first file.
    for records in [2, 1] {
        (0..records).for_each(|_| assert!(lane.write()));
        (0..records).for_each(|_| lane.end_sync(0).unwrap());
    }

    disk.flip("append-journal-3", 200, 0);
    lose_unsynced_records(&disk);

    let (_, found) = try_open(&disk, with_overlap).expect("starts");
    assert_eq!(found.damaged_journal.as_deref(), Some("append-journal.1.damaged"));
    assert_eq!(kept::find_all(&disk).unwrap().len(), 2);
}

#[test]
fn lost_file_of_the_journal_is_shown_by_the_appends_after_it() {
    let disk = SimDisk::new(4);
    let mut lane = Lane::open(&disk);

    for records in [2, 1, 1] {
        (0..records).for_each(|_| assert!(lane.write()));
        (0..records).for_each(|_| lane.end_sync(0).unwrap());
    }

    disk.remove("append-journal-3").unwrap();
    lose_unsynced_records(&disk);

    let (_, found) = try_open(&disk, with_overlap).expect("starts");
    assert!(found.damaged_journal.is_some(), "{found:?}");
}

/// Returns a disk on which the third of three rounds has overtaken the second, which is lost.
fn after_overtaking() -> SimDisk {
    let disk = SimDisk::new(5);
    let mut lane = Lane::open(&disk);
    (0..3).for_each(|_| assert!(lane.write()));
    lane.end_sync(2).unwrap();
    lane.end_sync(0).unwrap();

    disk.set_len(&disk.open("append-journal-3").unwrap(), 0).unwrap();
    lose_unsynced_records(&disk);
    disk
}

#[test]
fn append_after_a_hole_is_kept_and_is_no_damage() {
    let disk = after_overtaking();

    let (mut store, found) = try_open(&disk, with_overlap).expect("starts");
    assert_eq!((found.logs[0].end, &found.logs[0].truncated), (Offset(2), &None));
    assert_eq!(found.damaged_journal, None);
    assert_eq!(found.set_aside.values().flatten().count(), 1);

    // The log now ends where the kept record begins.
    run(&mut store, vec![append(2, 100)]);
    assert_eq!(try_open(&disk, with_overlap).expect("starts").1.logs[0].truncated, None);
    assert_eq!(kept_offsets(&disk), [3]);
}

#[test]
fn journal_stays_if_an_append_after_a_hole_finds_no_room() {
    let disk = after_overtaking();
    disk.set_room(Some(disk.used() + batch(0, &[0], 100).size() as u64));

    assert_eq!(try_open(&disk, with_overlap).expect("starts").1.logs[0].end, Offset(2));
    assert!(disk.contents("append-journal.2.damaged").is_some(), "{:?}", disk.paths());
}

#[test]
fn damaged_frame_and_power_loss_cost_no_record_of_another_frame() {
    let mut kept = 0;

    for seed in 0..2000 {
        let mut rng = Rng::new(seed);
        let disk = SimDisk::new(seed);
        let mut lane = Lane::open(&disk);

        disk.crash_after(10 + rng.below(100));
        lane.work(&mut rng).expect_err("the machine stops");
        disk.lose_power();

        let files = disk.root_files("append-journal");
        let Some(file) = files.get(rng.below(MOST_SYNCS as u64) as usize) else { continue };
        let Some(bytes) = disk.contents(file).filter(|bytes| !bytes.is_empty()) else { continue };
        disk.flip(file, rng.below(bytes.len() as u64), 0);

        let (_, found) = try_open(&disk, with_overlap).expect("starts");
        let gone = in_no_file(&disk, 0..lane.acknowledged);
        assert!(gone.len() <= 1, "seed {seed}: {gone:?} are gone");
        kept += usize::from(found.logs[0].end.0 + 1 < lane.acknowledged);
    }

    assert!(kept > 20, "only {kept} logs ended before intact records: this proves nothing");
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

#[test]
fn flipped_bit_in_the_last_frame_costs_no_other_batch() {
    for at in 0..700 {
        let disk = SimDisk::new(at);
        let (mut store, _) = try_open(&disk, with_overlap).expect("starts");
        run(&mut store, vec![create(LOG), append(0, 100)]);
        run(&mut store, vec![append(1, 100), append(2, 100), append(3, 100)]);

        let Some(_) = disk.contents("append-journal-1").unwrap().get(at as usize) else { break };
        disk.flip("append-journal-1", at, (at % 8) as u8);
        lose_unsynced_records(&disk);
        try_open(&disk, with_overlap).expect("starts");

        assert!(in_no_file(&disk, 1..4).len() <= 1, "byte {at}: {:?}", disk.paths());
    }
}

#[test]
fn frames_after_a_damaged_one_are_kept_beside_their_segment() {
    let disk = SimDisk::new(8);
    let (mut store, _) = try_open(&disk, with_overlap).expect("starts");
    run(&mut store, vec![create(LOG), append(0, 100)]);
    (1..5).for_each(|offset| drop(run(&mut store, vec![append(offset, 100)])));

    // The magic of the second frame with a record.
    let journal = disk.contents("append-journal-1").unwrap();
    let frame = memchr::memmem::find_iter(&journal, b"QPFR").nth(2).unwrap();
    disk.flip("append-journal-1", frame as u64, 0);
    lose_unsynced_records(&disk);

    let (_, found) = try_open(&disk, with_overlap).expect("starts");
    assert_eq!((found.logs[0].end, found.damaged_journal.is_some()), (Offset(2), true));
    assert_eq!(kept_offsets(&disk), [3, 4]);
}

#[test]
fn few_batches_for_one_log_are_written_twice_only_while_syncs_overlap() {
    let disk = SimDisk::new(9);
    let change = |options: &mut StoreOptions| {
        with_overlap(options);
        options.journal_bytes = 32 << 20;
    };
    let (mut store, _) = try_open(&disk, change).expect("starts");
    run(&mut store, vec![create(LOG), append(0, 100)]);

    run(&mut store, vec![append(1, 80_000)]);
    assert!(store.was_small() && disk.root_files("append-journal").is_empty());

    store.write(&mut vec![(WriteSequence(9), append(2, 80_000))]).unwrap().sync().unwrap();
    assert_eq!(disk.root_files("append-journal").len(), 1);
}
