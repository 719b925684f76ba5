//! Trims, restarts and recoveries of many logs, which share their syncs.

use quipu_storage::ops::Keep;

use super::*;

const LOGS: i32 = 20;

fn logs() -> impl Iterator<Item = LogId> {
    (0..LOGS).map(|partition| LogId { partition, ..LOG })
}

/// Returns a directory whose logs have one record each.
fn one_record_each(disk: &SimDisk) -> Store<SimDisk> {
    let (mut store, _) = try_open(disk, |options| options.max_open_files = 100).expect("starts");
    let first = |log| {
        [create(log), StoreOp::Append { log, batches: vec![batch(0, &[0], 100)], roll: false }]
    };

    run(&mut store, logs().flat_map(first).collect());
    store
}

/// Rolls each log and trims its first segment, in one round. Returns whether that was completed.
fn roll_and_trim(store: &mut Store<SimDisk>) -> bool {
    let ops = |log| {
        let append = StoreOp::Append { log, batches: vec![batch(1, &[1], 100)], roll: true };
        [(WriteSequence(2), append), (WriteSequence(2), StoreOp::Trim { log, start: Offset(1) })]
    };

    store.run(&mut logs().flat_map(ops).collect()).is_ok()
}

#[test]
fn round_trims_many_logs_with_two_syncs() {
    let disk = SimDisk::new(0);
    let mut store = one_record_each(&disk);

    disk.crash_in_sync(2);
    assert!(roll_and_trim(&mut store));
    assert!(disk.paths().keys().all(|path| !path.ends_with("00000000000000000000.log")));
}

#[test]
fn trimmed_segment_goes_only_after_the_next_one_is_durable() {
    for changes in 0.. {
        let disk = SimDisk::new(changes);
        let mut store = one_record_each(&disk);

        disk.crash_after(changes);
        let is_complete = roll_and_trim(&mut store);
        drop(store);
        disk.lose_power();
        disk.calm();

        let (_, found) = open(&disk);
        assert_eq!(found.logs.len(), LOGS as usize);
        for log in &found.logs {
            let least_end = if is_complete || log.start == Offset(1) { 2 } else { 1 };
            assert!(
                log.damage.is_none() && log.end.0 >= least_end,
                "after {changes} changes: {log:?}"
            );
        }

        if is_complete {
            break;
        }
    }
}

#[test]
fn start_after_a_crash_syncs_all_logs_together() {
    let disk = SimDisk::new(0);
    drop(one_record_each(&disk));

    disk.crash_in_sync(LOGS as u64 / 2);
    let (_, found) =
        try_open(&disk, |options| options.max_open_files = 100).expect("few syncs are enough");
    assert!(found.logs.iter().all(|log| log.end == Offset(1)));
}

/// Restarts all logs at offset 9, in one round. Returns whether that was completed.
fn restart_all(store: &mut Store<SimDisk>) -> bool {
    let restart = |log| (WriteSequence(2), StoreOp::Restart { log, at: Offset(9), epoch: None });

    store.run(&mut logs().map(restart).collect()).is_ok_and(|stored| stored.failed.is_empty())
}

#[test]
fn logs_restart_with_shared_syncs() {
    let disk = SimDisk::new(0);
    let mut store = one_record_each(&disk);

    disk.crash_in_sync(8);
    assert!(restart_all(&mut store));
}

#[test]
fn each_restarted_log_is_the_old_or_the_new_one_after_a_power_loss() {
    for changes in 0.. {
        let disk = SimDisk::new(changes);
        let mut store = one_record_each(&disk);

        disk.crash_after(changes);
        let is_complete = restart_all(&mut store);
        drop(store);
        disk.lose_power();
        disk.calm();

        let (_, found) = open(&disk);
        assert_eq!(found.logs.len(), LOGS as usize);
        for log in &found.logs {
            let range = (log.start.0, log.end.0);
            let is_right = range == (9, 9) || range == (0, 1) && !is_complete;
            assert!(log.damage.is_none() && is_right, "after {changes} changes: {log:?}");
        }

        if is_complete {
            break;
        }
    }
}

/// Keeps and truncates the record of each log, and appends two others. Returns whether that was
/// completed.
fn diverge_all(store: &mut Store<SimDisk>) -> bool {
    let ops = |log| {
        [
            StoreOp::KeepTail { log, from: Offset(0), to: Offset(1), keep: Keep::UntilRemoved },
            StoreOp::Truncate { log, to: Offset(0) },
            StoreOp::Append { log, batches: vec![batch(0, &[5, 6], 20)], roll: false },
        ]
    };

    store
        .run(&mut logs().flat_map(ops).map(|op| (WriteSequence(2), op)).collect())
        .is_ok_and(|stored| stored.failed.is_empty())
}

#[test]
fn logs_are_truncated_with_shared_syncs() {
    let disk = SimDisk::new(0);
    let mut store = one_record_each(&disk);
    run(&mut store, vec![StoreOp::Checkpoint { clean: false }]);

    let before = disk.syncs();
    assert!(diverge_all(&mut store));
    assert_eq!(disk.syncs() - before, 7);
}

#[test]
fn record_is_kept_before_a_shared_truncation_removes_it() {
    for changes in 0.. {
        let disk = SimDisk::new(changes);
        let mut store = one_record_each(&disk);
        run(&mut store, vec![StoreOp::Checkpoint { clean: false }]);

        disk.crash_after(changes);
        let is_complete = diverge_all(&mut store);
        drop(store);
        disk.lose_power();
        disk.calm();

        let (_, found) = open(&disk);
        let kept = disk.paths().keys().filter(|path| path.ends_with(".diverged")).count();
        assert_eq!((found.logs.len(), found.lost_ends.len()), (LOGS as usize, 0));
        for log in &found.logs {
            assert!(
                log.damage.is_none() && (log.end == Offset(2) || !is_complete),
                "after {changes} changes: {log:?}"
            );
            assert!(
                log.end == Offset(1) || kept == LOGS as usize,
                "after {changes} changes, {kept} tails are kept"
            );
        }

        if is_complete {
            break;
        }
    }
}
