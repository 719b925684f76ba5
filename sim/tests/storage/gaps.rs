//! Logs whose offsets have gaps: what a reader finds there, and how a gap is told from damage.

use quipu_storage::disk::Disk;
use quipu_storage::ops::TailKind;

use super::*;

const MARK: &str = "orders-3-BQUFBQUFBQUFBQUFBQUFBQ/compacted";
/// The base offsets of the batches. Each has one record, whose timestamp is its offset.
const KEPT: [i64; 8] = [0, 1, 7, 8, 20, 21, 22, 40];

/// Returns a log as a follower copies it from a compacted one. New segments begin with the batches
/// at `rolls`.
fn copied(disk: &SimDisk, rolls: &[i64]) -> Store<SimDisk> {
    let (mut store, _) = open(disk);
    run(&mut store, vec![create(LOG)]);
    for at in KEPT {
        let (batches, roll) = (vec![batch(at, &[at], 100)], rolls.contains(&at));
        run(&mut store, vec![StoreOp::Append { log: LOG, batches, roll }]);
    }
    store
}

fn first_offset(store: &Store<SimDisk>, from: i64) -> Result<Option<i64>, ReadError> {
    let batches = store.reader().batches(LogRange { max_bytes: 1, ..all(from, 41) })?;
    Ok(batches.first().map(|batch| batch.header().base_offset.0))
}

#[test]
fn read_inside_gap_returns_next_batch() {
    for rolls in [&[][..], &[7, 21], &[20, 40]] {
        let disk = SimDisk::new(1);
        let mut store = copied(&disk, rolls);
        for reopened in [false, true] {
            for from in 0..=40 {
                let next = KEPT.into_iter().find(|at| *at >= from);
                assert_eq!(
                    first_offset(&store, from).expect("readable"),
                    next,
                    "{rolls:?} {from} {reopened}"
                );
                let found =
                    store.reader().look(LOG, Lookup::AtOrAfter(Timestamp(from)), Offset(41));
                assert_eq!(found.expect("readable").map(|found| found.offset.0), next);
            }
            run(&mut store, vec![StoreOp::Checkpoint { clean: true }]);
            drop(store);
            store = open(&disk).0;
        }
    }
}

#[test]
fn power_loss_during_append_of_gap_is_no_damage() {
    let logs = [LOG, LogId { partition: 4, ..LOG }];
    let append = |log: &LogId, at| StoreOp::Append {
        log: *log,
        batches: vec![batch(at, &[at], 100)],
        roll: false,
    };

    for seed in 0..400 {
        let logs = &logs[..1 + seed as usize % 2];
        let disk = SimDisk::new(seed);
        let (mut store, _) = open(&disk);
        run(&mut store, logs.iter().flat_map(|log| [create(*log), append(log, 0)]).collect());

        disk.crash_after(seed / 2 % 10);
        let round = logs.iter().map(|log| (WriteSequence(1), append(log, 7)));
        let is_acknowledged = store.run(&mut round.collect()).is_ok();
        drop(store);
        disk.lose_power();

        let recovered = open(&disk).1.logs;
        assert_eq!(recovered.len(), logs.len(), "seed {seed}");

        for found in recovered {
            let tail = found.truncated.map(|tail| tail.kind);

            assert_ne!(tail, Some(TailKind::Damaged), "seed {seed}");
            assert!(found.end == Offset(8) || !is_acknowledged, "seed {seed}");
        }
    }
}

#[test]
fn gap_in_log_without_mark_is_damage() {
    for synced in [false, true] {
        let disk = SimDisk::new(2);
        let mut store = copied(&disk, &[]);
        assert!(disk.contents(MARK).is_some());
        if synced {
            run(&mut store, vec![StoreOp::Checkpoint { clean: false }]);
        }
        drop(store);
        disk.remove(MARK).expect("there");
        let (store, found) = open(&disk);
        let end = found.logs[0].end.0;
        if !synced {
            assert_eq!(
                end, 2,
                "after the recovery point, the first batch that does not follow ends the log"
            );
            continue;
        }
        assert_eq!((end, first_offset(&store, 1).expect("readable")), (41, Some(1)));
        let Err(ReadError::Damaged(why)) = first_offset(&store, 2) else {
            panic!("the gap is served")
        };
        assert!(why.contains("offset 2 must come here, the batch has base offset 7"), "{why}");
    }
}

#[test]
fn missing_segment_of_compacted_log_is_damage() {
    for rescan in [false, true] {
        let disk = SimDisk::new(3);
        let mut store = copied(&disk, &[7, 20, 22, 40]);
        run(&mut store, vec![StoreOp::Checkpoint { clean: false }]);
        drop(store);
        // The segment begins where the one before it ended, not with its first batch.
        disk.remove(&FIRST.replace("00.log", "09.log")).expect("there");
        if rescan {
            disk.remove("recovery-point").expect("there");
        }
        let (_, found) = try_open(&disk, |options| options.rescan = rescan).expect("starts");
        assert!(found.logs[0].damage.is_some());
    }
}

#[test]
fn changed_base_offset_is_found_unless_it_stays_inside_the_gap() {
    let disk = SimDisk::new(4);
    let mut store = copied(&disk, &[]);
    for _ in 0..2 {
        run(
            &mut store,
            vec![StoreOp::Tidy { logs: vec![LOG] }, StoreOp::Checkpoint { clean: false }],
        );
    }
    drop(store);
    let size = disk.contents(FIRST).expect("there").len() as u64 / KEPT.len() as u64;
    let (mut found, mut missed) = (0, 0);
    for (n, bit) in (1..KEPT.len()).flat_map(|n| (0..63).map(move |bit| (n, bit))) {
        let at = n as u64 * size + 7 - bit / 8;
        disk.flip(FIRST, at, (bit % 8) as u8);
        let (store, recovered) = open(&disk);
        let changed = KEPT[n] ^ (1 << bit);
        let fits = KEPT[n - 1] < changed && changed < KEPT.get(n + 1).copied().unwrap_or(41);
        let whole = recovered.logs[0].damage.is_none()
            && store.reader().batches(all(0, 41)).is_ok_and(|b| b.len() == KEPT.len());
        assert_eq!(
            whole,
            fits && n + 1 < KEPT.len(),
            "the batch at {} moves to {changed}",
            KEPT[n]
        );
        *(if whole { &mut missed } else { &mut found }) += 1;
        drop(store);
        disk.flip(FIRST, at, (bit % 8) as u8);
    }
    assert!(found > 400 && missed > 0, "{found} {missed}");
}

#[test]
fn log_truncated_inside_gap_ends_there() {
    for (to, full) in (9..20).flat_map(|to| [(to, false), (to, true)]) {
        let disk = SimDisk::new(5);
        let mut store = copied(&disk, &[]);
        let truncate = || StoreOp::Truncate { log: LOG, to: Offset(to) };
        if full {
            disk.set_room(Some(0));
            while !run(&mut store, vec![truncate()]).failed.is_empty() {
                disk.set_room(None);
            }
        }
        assert!(run(&mut store, vec![truncate()]).failed.is_empty());
        drop(store);
        disk.set_room(None);
        disk.lose_power();
        let (mut store, found) = open(&disk);
        assert_eq!((found.logs[0].end, &found.logs[0].damage), (Offset(to), &None));
        run(&mut store, vec![append(to, 100)]);
        let batches = store.reader().batches(all(0, to + 1)).expect("readable");
        let ends: Vec<i64> = batches.iter().map(|batch| batch.header().next_offset().0).collect();
        assert_eq!(ends[3..], if to == 9 { vec![9, 10] } else { vec![9, to, to + 1] });
    }
}

#[test]
fn segments_with_gaps_share_the_sync_of_their_bounds() {
    let logs = [LOG, LogId { partition: 4, ..LOG }];
    let syncs = |segments: i64| {
        let disk = SimDisk::new(1);
        let (mut store, _) =
            try_open(&disk, |options| options.max_open_files = 99).expect("starts");
        run(&mut store, logs.map(create).to_vec());

        let append =
            |log, at| StoreOp::Append { log, batches: vec![batch(at, &[at], 100)], roll: true };
        let round = (0..segments).flat_map(|segment| logs.map(|log| append(log, 10 * segment)));
        let before = disk.syncs();
        run(&mut store, round.collect());
        let syncs = disk.syncs() - before;

        disk.lose_power();
        let ends: Vec<Offset> = open(&disk).1.logs.iter().map(|log| log.end).collect();
        assert_eq!(ends, [Offset(10 * segments - 9); 2]);
        syncs
    };

    assert_eq!(syncs(20), syncs(3));
}
