//! Small appends that are synced through the append journal.

use quipu_sim::disk::Loss;
use quipu_storage::disk::Disk;

use super::*;

const JOURNAL: [&str; 2] = ["append-journal-1", "append-journal-11"];
const LOGS: [LogId; 3] = [
    LOG,
    LogId { topic: TopicId([5; 16]), partition: 4 },
    LogId { topic: TopicId([5; 16]), partition: 5 },
];

/// Appends one record to each log, with one round.
fn append_to_all(store: &mut Store<SimDisk>, at: i64) {
    let append = |log| StoreOp::Append { log, batches: vec![batch(at, &[at], 100)], roll: false };
    assert!(run(store, LOGS.map(append).to_vec()).failed.is_empty());
}

fn opened(disk: &SimDisk) -> Store<SimDisk> {
    let change =
        |options: &mut StoreOptions| (options.journal_from_segments, options.ahead_bytes) = (3, 0);
    try_open(disk, change).expect("starts").0
}

/// Returns a directory whose logs have two records each, the second only in the journal.
fn journaled(disk: &SimDisk) -> Store<SimDisk> {
    let mut store = opened(disk);
    run(&mut store, LOGS.map(create).to_vec());
    append_to_all(&mut store, 0);
    append_to_all(&mut store, 1);
    store
}

/// Cuts the power, and starts again. Returns the ends of the logs.
fn ends_after_power_loss(disk: &SimDisk, store: Store<SimDisk>) -> (Store<SimDisk>, Vec<i64>) {
    drop(store);
    disk.lose_power();
    let (store, found) = open(disk);
    assert!(found.logs.iter().all(|log| log.damage.is_none()), "{found:?}");
    (store, found.logs.iter().map(|log| log.end.0).collect())
}

/// Returns whether the second record of the first log is in its segment, whatever a power loss
/// takes.
fn is_synced(disk: &SimDisk) -> bool {
    let size = batch(0, &[0], 100).size();
    disk.bytes_after(Loss::Power, FIRST, size as u64, size).is_some()
}

/// Returns how many files the journal has.
fn journals(disk: &SimDisk) -> usize {
    JOURNAL.iter().filter(|file| disk.contents(file).is_some()).count()
}

#[test]
fn journaled_appends_survive_a_power_loss_though_no_segment_was_synced() {
    let disk = SimDisk::new(1);
    let store = journaled(&disk);
    assert!(!is_synced(&disk), "only the journal has it");
    let (store, ends) = ends_after_power_loss(&disk, store);
    assert_eq!(ends, [2, 2, 2]);
    assert_eq!(store.reader().batches(all(0, 2)).expect("readable").len(), 2);
    assert_eq!(journals(&disk), 0);
}

#[test]
fn orderly_stop_removes_the_journal() {
    let disk = SimDisk::new(2);
    let mut store = journaled(&disk);
    assert_eq!(journals(&disk), 1);

    run(&mut store, vec![StoreOp::Checkpoint { clean: true }]);
    assert_eq!(journals(&disk), 0);
}

#[test]
fn journal_does_not_bring_back_a_truncated_record() {
    let disk = SimDisk::new(3);
    let mut store = journaled(&disk);
    run(&mut store, vec![StoreOp::Truncate { log: LOG, to: Offset(1) }]);
    let (_, ends) = ends_after_power_loss(&disk, store);
    assert_eq!(ends, [1, 2, 2]);
}

#[test]
fn journal_of_a_removed_log_is_not_written_to_its_successor() {
    let disk = SimDisk::new(4);
    let mut store = journaled(&disk);
    let first = StoreOp::Append { log: LOG, batches: vec![batch(0, &[7], 30)], roll: false };
    run(&mut store, vec![StoreOp::Remove { log: LOG }, create(LOG), first]);
    let (store, ends) = ends_after_power_loss(&disk, store);
    assert_eq!(ends, [1, 2, 2]);
    let left = store.reader().batches(all(0, 1)).expect("readable");
    assert_eq!(left[0].header().max_timestamp, Timestamp(7));
}

#[test]
fn full_disk_without_room_for_the_journal_syncs_the_segments() {
    let disk = SimDisk::new(5);
    let mut store = opened(&disk);
    run(&mut store, LOGS.map(create).to_vec());
    append_to_all(&mut store, 0);
    // There is room for the appends alone.
    let size = batch(0, &[0], 100).size() as u64;
    disk.set_room(Some(disk.used() + 3 * size + 50));
    append_to_all(&mut store, 1);
    let (_, ends) = ends_after_power_loss(&disk, store);
    assert_eq!(ends, [2, 2, 2]);
}

#[test]
fn damaged_journal_ends_at_the_first_invalid_frame() {
    let disk = SimDisk::new(6);
    let mut store = journaled(&disk);
    append_to_all(&mut store, 2);
    drop(store);
    let length = disk.open(JOURNAL[0]).and_then(|file| disk.len(&file)).expect("it is there");
    disk.flip(JOURNAL[0], length - 5, 1);
    disk.lose_power();
    let (_, found) = open(&disk);
    let ends: Vec<i64> = found.logs.iter().map(|log| log.end.0).collect();
    assert!(ends.iter().all(|end| (2..=3).contains(end)), "{ends:?}");
}

#[test]
fn checkpoint_does_not_sync_what_is_in_the_journal() {
    let disk = SimDisk::new(7);
    let mut store = journaled(&disk);
    run(&mut store, vec![StoreOp::Checkpoint { clean: false }]);
    append_to_all(&mut store, 2);
    assert!(!is_synced(&disk), "only the journal has it");
    assert_eq!(ends_after_power_loss(&disk, store).1, [3, 3, 3]);
}

#[test]
fn one_file_of_the_journal_is_emptied_while_the_other_is_written() {
    for seed in 0..20 {
        let (disk, ends) = (SimDisk::new(seed), seed % 2 == 0);
        let mut store = journaled(&disk);
        let (mut at, mut early) = (2, None);
        while early.is_none() && at < 1000 {
            append_to_all(&mut store, at);
            at += 1;
            early = store.early_sync();
        }
        assert_eq!(journals(&disk), 2, "the first file is full");
        let early = early.expect("its segments are to be synced");
        if ends {
            early.run();
        }
        for _ in 0..2 {
            append_to_all(&mut store, at);
            at += 1;
        }
        assert_eq!(ends_after_power_loss(&disk, store).1, [at; 3]);
    }
}

#[test]
fn journal_is_used_again_after_both_files_were_full() {
    let disk = SimDisk::new(9);
    let mut store = journaled(&disk);
    let (mut at, mut early) = (2, None);
    // The early sync begins as soon as the first file is full, and ends long after the second one
    // is.
    while at < 100 {
        append_to_all(&mut store, at);
        at += 1;
        early = early.or(store.early_sync());
    }
    early.expect("its segments are to be synced").run();

    // One round empties the file, and the next one uses it.
    append_to_all(&mut store, at);
    at += 1;
    append_to_all(&mut store, at);
    let (size, place) = (batch(0, &[0], 100).size(), at as u64 * batch(0, &[0], 100).size() as u64);
    assert!(disk.bytes_after(Loss::Power, FIRST, place, size).is_none(), "only the journal has it");
    assert_eq!(ends_after_power_loss(&disk, store).1, [at + 1; 3]);
}

#[test]
fn damage_before_a_later_frame_is_reported_and_the_journal_is_kept() {
    let after_flip = |is_followed: bool| {
        let disk = SimDisk::new(9);
        let mut store = journaled(&disk);
        if is_followed {
            append_to_all(&mut store, 2);
        }

        disk.flip(JOURNAL[0], 200, 0);
        let found = open(&disk).1;
        let is_kept = found.damaged_journal.is_some_and(|file| disk.contents(&file).is_some());
        (is_kept, found.crash.expect("it was killed").is_journal_damaged)
    };

    assert_eq!(after_flip(true), (true, true));
    assert_eq!(after_flip(false), (false, false), "a last frame may be unfinished");
}

#[test]
fn small_appends_to_one_log_overwrite_a_short_journal() {
    let disk = SimDisk::new(4);
    let change = |options: &mut StoreOptions| {
        options.journal_bytes = 32 << 20;
        options.ahead_bytes = 200;
    };
    let (mut store, _) = try_open(&disk, change).expect("starts");
    let length = |file| disk.contents(file).map_or(0, |contents| contents.len());
    let size = batch(0, &[0], 100).size();
    run(&mut store, vec![create(LOG)]);

    for at in 0..50 {
        run(&mut store, vec![append(at, 100)]);
        let is_synced = disk.bytes_after(Loss::Power, FIRST, at as u64 * size as u64, size);
        assert_eq!(is_synced.is_some(), at == 0, "only a new segment is synced itself");
        assert_eq!(length(FIRST), (at as usize + 1) * size, "nothing follows the last batch");

        if let Some(early) = store.early_sync() {
            early.run();
        }
    }

    assert!(JOURNAL.iter().all(|file| (1..=1200).contains(&length(file))));
    assert_eq!(ends_after_power_loss(&disk, store).1, [50]);
}

#[test]
fn only_small_appends_suit_the_journal() {
    let (store, _) =
        try_open(&SimDisk::new(0), |options| *options = StoreOptions::default()).expect("starts");
    let suits = |logs: &[LogId], bytes| {
        let append = |log: &LogId| StoreOp::Append {
            log: *log,
            batches: vec![batch(0, &[0], bytes)],
            roll: false,
        };
        store.suits_journal(
            &logs.iter().map(|log| (WriteSequence(1), append(log))).collect::<Vec<_>>(),
        )
    };

    let many: Vec<LogId> = (0..50).map(|partition| LogId { partition, ..LOG }).collect();

    assert!(suits(&many, 32_000));
    assert!(!suits(&many, 33_000));
    assert!(suits(&[LOG; 5], 16_384), "the batches that Java's producer has in flight");
    assert!(!suits(&[LOG], 140_000));
}

#[test]
fn round_that_begins_a_segment_journals_the_other_logs() {
    let disk = SimDisk::new(0);
    let (mut store, _) = try_open(&disk, |options| options.ahead_bytes = 1000).expect("starts");
    run(&mut store, LOGS.map(create).to_vec());
    append_to_all(&mut store, 0);

    let append = |log| StoreOp::Append { log, batches: vec![batch(1, &[1], 100)], roll: false };
    let roll = StoreOp::Append { log: LOGS[1], batches: vec![batch(1, &[1], 100)], roll: true };
    run(&mut store, vec![append(LOG), roll, append(LOGS[2])]);

    assert!(!is_synced(&disk), "only the journal has it");
    assert_eq!(ends_after_power_loss(&disk, store).1, [2, 2, 2]);
}

#[test]
fn replay_does_not_hide_that_a_segment_was_truncated() {
    let disk = SimDisk::new(0);
    let mut store = journaled(&disk);
    run(&mut store, vec![StoreOp::Checkpoint { clean: false }]);
    drop(store);
    disk.set_len(&disk.open(FIRST).unwrap(), 50).unwrap();

    for start in 0..2 {
        let (_, found) = open(&disk);
        let damage: Vec<_> = found.logs.iter().map(|log| log.damage.as_deref()).collect();

        assert!(
            damage[0].is_some_and(|why| why.contains("it has 50 bytes")),
            "start {start}: {damage:?}"
        );
        assert_eq!(damage[1..], [None, None]);
    }

    let journaled = batch(1, &[1], 100).to_bytes();
    assert!(
        disk.paths().keys().any(|path| disk.contents(path).is_some_and(|bytes| bytes == journaled))
    );
}

#[test]
fn interrupted_replay_does_not_hide_that_a_segment_was_truncated() {
    let truncated = SimDisk::new(0);
    let mut store = journaled(&truncated);
    run(&mut store, vec![StoreOp::Checkpoint { clean: false }]);
    drop(store);

    let file = truncated.open(FIRST).unwrap();
    truncated.set_len(&file, 50).unwrap();
    truncated.sync(&[file], &[]).unwrap();

    for operations in 0..40 {
        let disk = truncated.fork();
        disk.crash_after(operations);
        drop(try_open(&disk, |_| {}));
        disk.calm();
        disk.restart();

        assert_eq!(disk.contents(FIRST).unwrap().len(), 50, "after {operations} operations");
        assert!(open(&disk).1.logs[0].damage.is_some(), "after {operations} operations");
    }
}

#[test]
fn journal_stays_if_a_full_disk_cannot_keep_its_appends() {
    let disk = SimDisk::new(12);
    let mut store = journaled(&disk);
    run(&mut store, vec![StoreOp::Checkpoint { clean: false }]);
    append_to_all(&mut store, 2);
    drop(store);
    disk.restart();

    // The segment loses its first record, and the disk has no room for the later ones.
    let file = disk.open(FIRST).expect("it is there");
    disk.set_len(&file, 0).expect("the disk works");
    disk.set_room(Some(disk.used()));
    drop(open(&disk));

    let record = batch(2, &[2], 100).to_bytes();
    let kept = disk.contents("append-journal.damaged").expect("the journal is set aside");
    assert!(kept.windows(record.len()).any(|bytes| bytes == &record[..]));
}

#[test]
fn replay_keeps_the_batches_of_a_segment_that_was_replaced() {
    for has_room in [true, false] {
        let disk = SimDisk::new(1);
        drop(journaled(&disk));
        disk.lose_power();

        let other: Vec<u8> = (0..9).flat_map(|at| batch(at, &[at], 30).to_bytes()).collect();
        put(&disk, FIRST, &other);
        disk.set_room((!has_room).then(|| disk.used() + 500));
        drop(open(&disk));

        let is_kept = |at| is_anywhere(&disk, &batch(at, &[at], 30).to_bytes());
        assert!((0..9).all(is_kept), "room: {has_room}");
    }
}

#[test]
fn replay_keeps_the_batches_behind_damage_in_a_segment_that_was_replaced() {
    for damaged in 0..batch(0, &[0], 30).size() as u64 {
        let disk = SimDisk::new(1);
        drop(journaled(&disk));
        disk.lose_power();

        let other: Vec<u8> = (0..9).flat_map(|at| batch(at, &[at], 30).to_bytes()).collect();
        put(&disk, FIRST, &other);
        disk.flip(FIRST, damaged, 6);
        drop(open(&disk));

        let is_kept = |at| is_anywhere(&disk, &batch(at, &[at], 30).to_bytes());
        assert!((1..9).all(is_kept), "byte {damaged}");
    }
}

#[test]
fn replay_repairs_damage_and_sets_nothing_aside() {
    let disk = SimDisk::new(1);
    drop(journaled(&disk));
    disk.restart();
    disk.flip(FIRST, batch(0, &[0], 100).size() as u64 + 100, 0);

    let (store, found) = open(&disk);
    assert_eq!(store.reader().batches(all(0, 2)).expect("no damage").len(), 2);
    assert_eq!(found.set_aside.into_values().flatten().count(), 0);
}

#[test]
fn replay_does_not_hide_that_a_segment_was_moved() {
    let disk = SimDisk::new(1);
    drop(journaled(&disk));
    disk.restart();

    let longer: Vec<u8> = (0..3).flat_map(|at| batch(at, &[at], 100).to_bytes()).collect();
    move_in(&disk, FIRST, &longer);

    let unrecorded = open(&disk).1.logs.into_iter().filter(|it| it.is_unrecorded);
    assert_eq!(unrecorded.map(|it| it.log).collect::<Vec<_>>(), [LOG]);
}

/// Copies the journal, replaces the record that it has for the first log, and ends the run with
/// `end`. Then puts the old journal back, as a second pass of `rsync` leaves it.
fn check_journal_of_an_earlier_copy(end: impl Fn(&SimDisk, Store<SimDisk>)) {
    let disk = SimDisk::new(30);
    let mut store = journaled(&disk);
    let old = disk.contents(JOURNAL[0]).expect("it has the second records");

    let newer = StoreOp::Append { log: LOG, batches: vec![batch(1, &[9], 100)], roll: false };
    run(&mut store, vec![StoreOp::Truncate { log: LOG, to: Offset(1) }]);
    run(&mut store, vec![newer]);
    end(&disk, store);
    disk.restart();

    let segment = disk.contents(FIRST);
    let file = disk.create(JOURNAL[0]).expect("there is room");
    disk.write_at(&file, 0, &[old.clone().into()]).expect("there is room");

    let (_, found) = open(&disk);
    assert_eq!(disk.contents(FIRST), segment);
    assert!(found.damaged_journal.is_none() && found.logs.iter().all(|log| log.damage.is_none()));

    let kept = Vec::from_iter(found.set_aside.values().flatten().map(|kept| kept.path.as_str()));
    assert_eq!(kept, ["append-journal-1.stray"]);
    assert_eq!(disk.contents(kept[0]), Some(old));
}

#[test]
fn journal_is_not_replayed_after_an_orderly_stop() {
    check_journal_of_an_earlier_copy(|_, mut store| {
        run(&mut store, vec![StoreOp::Checkpoint { clean: true }]);
    });
}

#[test]
fn journal_of_an_earlier_run_is_not_replayed_after_a_crash() {
    check_journal_of_an_earlier_copy(|disk, store| {
        drop(store);
        disk.restart();
        drop(open(disk));
    });
}

#[test]
fn failed_sync_beside_the_lane_is_final_whatever_its_error() {
    // The disk draws the error from its seed.
    for seed in 0..8 {
        let disk = SimDisk::new(seed);
        let (mut store, _) = try_open(&disk, |options| options.ahead_bytes = 64).expect("starts");
        run(&mut store, LOGS.map(create).to_vec());

        let (early, at) = (0..20)
            .find_map(|at| {
                append_to_all(&mut store, at);
                Some((store.early_sync()?, at))
            })
            .expect("a half of the journal fills up");
        disk.fail_next_sync();
        early.run();

        assert!(store.run(&mut vec![(WriteSequence(1), append(at + 1, 100))]).is_err(), "{seed}");
    }
}
