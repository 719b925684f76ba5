//! A log that is copied anew: whenever the power is lost, a start finds the whole outdated log or
//! the whole copy.

use quipu_storage::ops::Keep;

use super::*;

const OLD_END: i64 = 5;
const COPY_END: i64 = 8;

/// Returns the operations that copy the log. Its batches are smaller than those of the old log.
fn copying() -> Vec<StoreOp> {
    let appends = (0..COPY_END).map(|at| append(at, 10));
    let checkpoint = StoreOp::Checkpoint { clean: false };
    [StoreOp::BeginCopy { log: LOG }].into_iter().chain(appends).chain([checkpoint]).collect()
}

/// Starts on a disk, and checks that it has one whole log and uses nothing of the other. Returns
/// whether that is the copy.
fn finds_the_copy(disk: &SimDisk, what: &str) -> bool {
    let (store, found) = open(disk);
    let log = &found.logs[0];
    assert_eq!(log.damage, None, "{what}");

    let is_copy = log.end.0 == COPY_END;
    let (end, bytes) = if is_copy { (COPY_END, 10) } else { (OLD_END, 100) };
    let wanted: Vec<Bytes> = (0..end).map(|at| batch(at, &[at], bytes).to_bytes()).collect();
    let read = store.reader().batches(all(0, log.end.0)).expect("readable");
    assert_eq!(read.iter().map(Batch::to_bytes).collect::<Vec<_>>(), wanted, "{what}");

    let segments = disk.paths().into_keys().filter(|path| path.ends_with(".log"));
    let segments = segments.filter(|path| !(is_copy && path.contains(".aside/")));
    assert_eq!(segments.collect::<Vec<_>>(), [FIRST], "{what}");
    is_copy
}

/// Loses the power after each disk operation of `ops` in turn, and again during the start. Returns
/// for each time how many of `ops` were done, and whether the start has found the copy.
fn with_power_losses(ops: &[StoreOp]) -> Vec<(usize, bool)> {
    let mut outcomes = Vec::new();
    for changes in 0.. {
        let disk = SimDisk::new(changes);
        drop(filled(&disk, OLD_END));
        let (mut store, _) =
            try_open(&disk, |options| options.journal_from_segments = 1).expect("starts");

        disk.crash_after(changes);
        let done = ops
            .iter()
            .take_while(|op| store.run(&mut vec![(WriteSequence(1), (*op).clone())]).is_ok())
            .count();
        drop(store);
        disk.lose_power();

        disk.crash_after(changes % 13);
        drop(try_open(&disk, |_| {}));
        disk.lose_power();
        disk.calm();

        outcomes.push((done, finds_the_copy(&disk, &format!("after {changes} changes"))));
        if done == ops.len() {
            break;
        }
    }
    outcomes
}

#[test]
fn outdated_log_stays_until_the_copy_is_finished() {
    let ops = [copying(), vec![StoreOp::FinishCopy { log: LOG }]].concat();
    for (done, is_copy) in with_power_losses(&ops) {
        assert!(
            is_copy == (done == ops.len()) || done == ops.len() - 1,
            "{done} operations were done"
        );
    }
}

#[test]
fn abandoned_copy_leaves_the_outdated_log() {
    let abandon = vec![StoreOp::AbandonCopy { log: LOG }];
    let ops = [copying(), abandon.clone(), copying(), abandon].concat();
    assert!(with_power_losses(&ops).iter().all(|(_, is_copy)| !is_copy));
}

#[test]
fn outdated_log_survives_an_orderly_stop() {
    let disk = SimDisk::new(1);
    let mut store = filled(&disk, OLD_END);
    run(&mut store, [copying(), vec![StoreOp::Checkpoint { clean: true }]].concat());

    drop(store);
    disk.lose_power();
    assert!(!finds_the_copy(&disk, "after the stop"));
}

#[test]
fn copy_takes_no_appends_until_there_is_room_to_finish_it() {
    let disk = SimDisk::new(1);
    let mut store = filled(&disk, OLD_END);
    run(&mut store, copying());

    disk.refuse_opens(true);
    assert!(!run(&mut store, vec![StoreOp::FinishCopy { log: LOG }]).kept);
    disk.refuse_opens(false);
    assert!(
        !run(&mut store, vec![append(COPY_END, 10)]).failed.is_empty(),
        "a crash would remove it"
    );
    assert!(
        run(&mut store, vec![StoreOp::Truncate { log: LOG, to: Offset(COPY_END) }])
            .failed
            .is_empty()
    );

    drop(store);
    disk.lose_power();
    assert!(finds_the_copy(&disk, "after the truncation"));
}

#[test]
fn removal_takes_the_outdated_log_along() {
    let disk = SimDisk::new(1);
    let mut store = filled(&disk, OLD_END);
    run(&mut store, [copying(), vec![StoreOp::Remove { log: LOG }]].concat());

    drop(store);
    disk.lose_power();
    assert!(open(&disk).1.logs.is_empty());
    assert!(disk.paths().keys().all(|path| !path.starts_with("orders")));
}

#[test]
fn truncated_tail_outlives_its_log_whenever_the_power_is_lost() {
    let keep = StoreOp::KeepTail {
        log: LOG,
        from: Offset(3),
        to: Offset(OLD_END),
        keep: Keep::UntilRemoved,
    };

    for changes in 0.. {
        let disk = SimDisk::new(changes);
        let mut store = filled(&disk, OLD_END);
        run(&mut store, [vec![keep.clone()], copying()].concat());

        disk.crash_after(changes);
        let is_finished =
            store.run(&mut vec![(WriteSequence(1), StoreOp::FinishCopy { log: LOG })]).is_ok();
        let aside: Vec<String> =
            disk.paths().into_keys().filter(|path| path.contains(".aside/")).collect();
        drop(store);
        disk.lose_power();
        disk.calm();

        let (_, found) = open(&disk);
        assert_eq!(found.logs[0].damage, None, "after {changes} changes");
        assert!(
            disk.paths().keys().any(|path| path.ends_with(".diverged")),
            "after {changes} changes"
        );

        if is_finished {
            assert_eq!((found.logs[0].end, aside.len()), (Offset(COPY_END), 1), "{aside:?}");
            break;
        }
    }
}

#[test]
fn tail_that_the_copy_lacks_is_kept_with_or_without_room() {
    let keep = StoreOp::KeepOutdatedTail { log: LOG, from: Offset(3), to: Offset(OLD_END) };
    let tail = batch(4, &[4], 100).to_bytes();

    for has_room in [true, false] {
        for changes in 0.. {
            let disk = SimDisk::new(changes);
            let mut store = filled(&disk, OLD_END);
            run(&mut store, copying());

            disk.refuse_opens(!has_room);
            run(&mut store, vec![keep.clone()]);
            disk.refuse_opens(false);

            disk.crash_after(changes);
            let finish = StoreOp::FinishCopy { log: LOG };
            let is_finished = store.run(&mut vec![(WriteSequence(1), finish)]).is_ok();
            drop(store);
            disk.lose_power();
            disk.calm();
            drop(open(&disk));

            let files = disk.paths().into_keys().filter_map(|path| disk.contents(&path));
            let copies = files.filter(|bytes| bytes.windows(tail.len()).any(|it| it == tail));
            assert!(copies.count() > 0, "after {changes} changes, with room: {has_room}");
            if is_finished {
                break;
            }
        }
    }
}
