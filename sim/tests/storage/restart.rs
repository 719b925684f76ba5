//! A log that is restarted at another offset: with a power loss after each disk operation, without
//! free space, and while it is read.

use quipu_protocol::ids::ProducerId;
use quipu_protocol::producer_state::ProducerTable;
use quipu_storage::ops::EpochStart;

use super::*;

/// Where the log is restarted: beyond its end, at its end, where a segment begins, at its start,
/// and below its start.
const PLACES: [i64; 5] = [20, 8, 6, 3, 0];

/// Returns a log with the offsets 0 to 7 of one producer in three segments, the first of which was
/// trimmed away. The log has a snapshot, a snapshot of its producers, and a recovery point within
/// it.
fn old_log(disk: &SimDisk) -> Store<SimDisk> {
    let (mut store, _) = open(disk);
    run(&mut store, vec![create(LOG)]);
    let mut table = ProducerTable::default();
    for at in 0..8 {
        let batch = sent(at, 0);
        table.append(batch.header(), Timestamp(at));
        run(
            &mut store,
            vec![StoreOp::Append { log: LOG, batches: vec![batch], roll: at == 3 || at == 6 }],
        );
        if at == 4 {
            let bytes = Bytes::from_static(b"what it comes to");
            let snapshot =
                StoreOp::Snapshot { log: LOG, at: Offset(5), epoch: LeaderEpoch(0), bytes };
            let producers = StoreOp::Producers { log: LOG, at: Offset(5), table: table.clone() };
            run(&mut store, vec![snapshot, producers, StoreOp::Checkpoint { clean: false }]);
        }
    }
    run(&mut store, vec![StoreOp::Trim { log: LOG, start: Offset(3) }]);
    store
}

/// Returns a batch with one record of a producer.
fn sent(at: i64, epoch: i32) -> Batch {
    let mut builder = BatchBuilder::new().producer(ProducerId(9), 0, at as i32);
    builder.push(Timestamp(at), None, Some(&[b'v'; 100]));
    let mut batch = builder.build();
    batch.stamp(Offset(at), LeaderEpoch(epoch));
    batch
}

fn restart_at(at: i64) -> StoreOp {
    StoreOp::Restart { log: LOG, at: Offset(at), epoch: Some(LeaderEpoch(4)) }
}

fn then_append(at: i64) -> StoreOp {
    StoreOp::Append { log: LOG, batches: vec![batch_of_epoch(at)], roll: false }
}

fn batch_of_epoch(at: i64) -> Batch {
    let mut batch = batch(at, &[at], 50);
    batch.stamp(Offset(at), LeaderEpoch(5));
    batch
}

fn bytes_of(batches: &[Batch]) -> Vec<Bytes> {
    batches.iter().map(Batch::to_bytes).collect()
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Which {
    Old,
    New,
    NewAndAppended,
}

/// Returns which log a start finds, and checks that it is exactly that one.
fn which(disk: &SimDisk, at: i64, what: &str) -> Which {
    let (store, found) = open(disk);
    let log = &found.logs[0];
    assert_eq!((&log.damage, found.logs.len()), (&None, 1), "{what}");
    let snapshot = log.snapshot.as_ref().map(|(at, ..)| *at);
    assert_eq!(snapshot, Some(Offset(5)), "{what}: the snapshot stays");
    let read: Vec<Bytes> =
        bytes_of(&store.reader().batches(all(log.start.0, log.end.0)).expect("readable"));
    if log.epochs.first().is_some_and(|e| e.epoch == LeaderEpoch(0)) {
        assert_eq!((log.start.0 <= 3, log.end.0), (true, 8), "{what}");
        assert_eq!(
            read,
            (log.start.0..8).map(|at| sent(at, 0).to_bytes()).collect::<Vec<_>>(),
            "{what}"
        );
        assert_eq!(log.producers.len(), 1, "{what}");
        return Which::Old;
    }
    // Once the log has a record of a later epoch, nothing in it belongs to the epoch before the
    // restart.
    let newest = LeaderEpoch(if log.end.0 == at { 4 } else { 5 });
    assert_eq!(
        (log.start, &log.epochs[..]),
        (Offset(at), &[EpochStart { epoch: newest, start: Offset(at) }][..]),
        "{what}"
    );
    assert!(log.producers.is_empty(), "{what}: producers of the old log have come back");
    assert_eq!((log.segments.len(), log.segments[0].base), (1, Offset(at)), "{what}");
    let index = if read.is_empty() { ".log" } else { ".index" };
    let others: Vec<String> =
        disk.paths().into_keys().filter(|p| stays_behind(p, at, index)).collect();
    assert!(others.is_empty(), "{what}: {others:?} are left");
    assert_eq!(
        read,
        if log.end.0 == at { vec![] } else { vec![batch_of_epoch(at).to_bytes()] },
        "{what}"
    );
    if read.is_empty() { Which::New } else { Which::NewAndAppended }
}

/// Returns true if a file belongs to the old log: its kind or its segment is not one that the new
/// log has.
fn stays_behind(path: &str, at: i64, index: &str) -> bool {
    let own = [".log", index, &index.replace('.', ".time")].map(|kind| format!("/{at:020}{kind}"));
    let is_file = [".log", ".producers", ".index", ".timeindex", ".deleted"]
        .iter()
        .any(|s| path.ends_with(s));
    is_file && !own.iter().any(|own| path.ends_with(own))
}

/// Loses the power after each number of changes, and also while the disk is recovered. Returns how
/// often each log was found.
fn cut_short_anywhere(at: i64, seed: u64) -> [usize; 3] {
    let mut seen = [0; 3];
    for step in 0.. {
        let disk = SimDisk::new(seed * 1_000 + step);
        let mut store = old_log(&disk);
        disk.crash_after(step);
        let done = store.run(&mut vec![
            (WriteSequence(1), restart_at(at)),
            (WriteSequence(2), then_append(at)),
        ]);
        drop(store);
        disk.calm();
        disk.lose_power();
        disk.crash_after(step % 17);
        drop(try_open(&disk, |_| {}));
        disk.calm();
        disk.lose_power();
        let what = format!("at {at}, seed {seed}, stopped after {step} changes");
        let found = which(&disk, at, &what);
        assert_eq!(which(&disk, at, &format!("{what}, found again")), found);
        assert!(done.is_err() || found == Which::NewAndAppended, "{what}: {found:?}");
        seen[found as usize] += 1;
        if done.is_ok() {
            return seen;
        }
    }
    seen
}

#[test]
fn power_loss_leaves_the_old_or_the_new_log() {
    let mut seen = [0; 3];
    for (at, seed) in PLACES.iter().flat_map(|at| (0..12).map(move |seed| (*at, seed))) {
        let one = cut_short_anywhere(at, seed);
        (0..3).for_each(|i| seen[i] += one[i]);
    }
    assert!(seen.iter().all(|n| *n > 50), "{seen:?}");
}

#[test]
fn log_without_files_starts_at_the_given_offset() {
    for step in 0.. {
        let disk = SimDisk::new(step);
        let (mut store, _) = open(&disk);
        run(&mut store, vec![create(LOG)]);
        disk.crash_after(step);
        let done = store.run(&mut vec![
            (WriteSequence(1), restart_at(20)),
            (WriteSequence(2), then_append(20)),
        ]);
        drop(store);
        disk.calm();
        disk.lose_power();
        let (_, found) = open(&disk);
        let spans: Vec<(i64, i64)> = found.logs.iter().map(|l| (l.start.0, l.end.0)).collect();
        assert!([&[][..], &[(20, 20)], &[(20, 21)]].contains(&&spans[..]), "{step}: {spans:?}");
        if done.is_ok() {
            assert_eq!(spans, [(20, 21)]);
            return;
        }
    }
}

#[test]
fn restart_without_room_is_retried_by_a_truncation() {
    for (at, room) in PLACES.iter().flat_map(|at| (0..40).map(move |room| (*at, room * 20))) {
        let disk = SimDisk::new(7);
        let mut store = old_log(&disk);
        disk.set_room(Some(disk.used() + room));
        let trim = StoreOp::Trim { log: LOG, start: Offset(at + 1) };
        let stored = run(&mut store, vec![restart_at(at), then_append(at), trim]);
        let refused = !stored.failed.is_empty();
        assert!(stored.failed.iter().all(|f| f.full && f.log == LOG), "{stored:?}");
        // A start at this point finds the old log or the new one, and works.
        let found = which(&disk.fork(), at, &format!("at {at}, with room for {room} bytes"));
        assert!(refused || found == Which::NewAndAppended, "{found:?}");
        if refused {
            disk.set_room(None);
            run(&mut store, vec![StoreOp::Checkpoint { clean: false }]);
            let late = run(&mut store, vec![then_append(at)]);
            assert!(!late.failed.is_empty(), "it was on its way before the truncation");
            let again = StoreOp::Truncate { log: LOG, to: Offset(at) };
            assert_eq!(run(&mut store, vec![again, then_append(at)]).failed, []);
        }
        drop(store);
        disk.lose_power();
        assert_eq!(which(&disk, at, "with room again"), Which::NewAndAppended);
    }
}

#[test]
fn failed_append_does_not_affect_the_restarted_log() {
    for begins_anew in [false, true] {
        let disk = SimDisk::new(3);
        let mut store = old_log(&disk);
        disk.set_room(Some(disk.used() + 2_000));
        let batches = (8..12).map(|at| batch(at, &[at], 1_000)).collect();
        let large = StoreOp::Append { log: LOG, batches, roll: false };
        let rolled = StoreOp::Append { log: LOG, batches: vec![batch(12, &[12], 10)], roll: true };
        let mut round = vec![large, rolled];
        if begins_anew {
            round.extend([restart_at(20), then_append(20)]);
        }
        assert_eq!(run(&mut store, round).failed.is_empty(), begins_anew);
        drop(store);
        disk.lose_power();
        let wanted = if begins_anew { Which::NewAndAppended } else { Which::Old };
        assert_eq!(which(&disk, 20, "in one round"), wanted);
    }
}

#[test]
fn recovery_without_room_keeps_the_restarted_log() {
    let mut refused = 0;
    for step in 0..40 {
        let disk = SimDisk::new(step);
        let mut store = old_log(&disk);
        disk.crash_after(step);
        let _ = store.run(&mut vec![(WriteSequence(1), restart_at(20))]);
        drop(store);
        disk.calm();
        disk.lose_power();
        if which(&disk.fork(), 20, "a look") != Which::New {
            continue;
        }
        disk.set_room(Some(0));
        let (mut store, _) = open(&disk);
        disk.set_room(None);
        let stored = run(&mut store, vec![then_append(20)]);
        if !stored.failed.is_empty() {
            refused += 1;
            run(&mut store, vec![StoreOp::Checkpoint { clean: false }]);
            let late = run(&mut store, vec![then_append(20)]);
            assert!(!late.failed.is_empty(), "it was on its way before the truncation");
            let again = StoreOp::Truncate { log: LOG, to: Offset(20) };
            assert!(run(&mut store, vec![again, then_append(20)]).failed.is_empty());
        }
        drop(store);
        disk.lose_power();
        assert_eq!(which(&disk, 20, &format!("step {step}")), Which::NewAndAppended);
    }
    assert!(refused > 0);
}

#[test]
fn reader_of_the_replaced_log_gets_an_error() {
    let disk = SimDisk::new(1);
    let mut store = old_log(&disk);
    let reader = store.reader();
    let kept = reader.stretch(all(4, 8)).expect("there");
    run(&mut store, vec![restart_at(4), then_append(4)]);
    assert!(!reader.stands(&kept));
    assert!(matches!(reader.read(all(3, 4)), Err(ReadError::Gone(_))));
    let read = reader.batches(all(4, 5)).expect("there");
    assert_eq!(bytes_of(&read), [batch_of_epoch(4).to_bytes()]);
    run(&mut store, vec![StoreOp::Checkpoint { clean: true }]);
    drop(store);
    disk.restart();
    assert_eq!(which(&disk, 4, "after an orderly stop"), Which::NewAndAppended);
}
