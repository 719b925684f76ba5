//! Disks that fail or have flipped bits, and how the storage handles them.

use quipu_protocol::ids::ProducerId;
use quipu_storage::disk::Disk;

use super::*;

#[test]
fn failed_sync_stops_the_directory_for_good() {
    let disk = SimDisk::new(1);
    let mut store = filled(&disk, 3);
    disk.fail_next_sync();
    let why = store
        .run(&mut vec![(WriteSequence(2), append(3, 100))])
        .expect_err("nothing may be acknowledged");
    for _ in 0..3 {
        let again = store.run(&mut vec![(WriteSequence(3), StoreOp::Checkpoint { clean: true })]);
        assert_eq!(again, Err(why.clone()), "though the disk would say Ok now");
    }
    drop(store);
    disk.lose_power();
    let (_, found) = open(&disk);
    assert!(!found.clean && found.logs[0].end.0 >= 3 && found.logs[0].damage.is_none());
}

#[test]
fn io_error_stops_the_directory() {
    for n in 0..6 {
        let disk = SimDisk::new(n);
        let mut store = filled(&disk, 3);
        disk.fail_after(n);
        let mut round = vec![
            (WriteSequence(1), append(3, 100)),
            (WriteSequence(2), StoreOp::Checkpoint { clean: false }),
        ];
        assert!(store.run(&mut round).is_err(), "operation {n}");
        assert!(store.run(&mut vec![(WriteSequence(3), append(3, 100))]).is_err());
    }
}

#[test]
fn first_batch_of_another_log_is_not_served() {
    let disk = SimDisk::new(1);
    let mut store = filled(&disk, 3);
    run(&mut store, vec![StoreOp::Checkpoint { clean: true }]);

    let file = disk.open(FIRST).expect("the segment");
    disk.write_at(&file, 0, &[batch(0, &[777], 100).to_bytes()]).expect("room");

    for store in [store, open(&disk).0] {
        assert!(matches!(store.reader().read(all(0, 1)), Err(ReadError::Damaged(_))));
    }
}

#[test]
fn truncation_inside_a_batch_takes_the_log_offline() {
    let disk = SimDisk::new(4);
    let mut store = filled(&disk, 3);
    let three = StoreOp::Append { log: LOG, batches: vec![batch(3, &[3, 4, 5], 100)], roll: false };
    run(&mut store, vec![three, StoreOp::Checkpoint { clean: false }]);
    let stored = run(&mut store, vec![StoreOp::Truncate { log: LOG, to: Offset(4) }]);
    let failure = &stored.failed[0];
    assert!(
        !failure.full && failure.message.contains("inside a batch that ends at 6"),
        "{failure:?}"
    );
    drop(store);
    disk.lose_power();
    let (store, found) = open(&disk);
    assert_eq!((found.logs[0].end, &found.logs[0].damage), (Offset(6), &None));
    assert_eq!(store.reader().batches(all(0, 6)).expect("all of it").len(), 4);
}

#[test]
fn recovery_fails_if_the_disk_cannot_be_read() {
    let (mut failed, mut started) = (0, 0);
    for seed in 0..300 {
        let disk = SimDisk::new(seed);
        let mut store = filled(&disk, 6);
        run(&mut store, vec![StoreOp::Checkpoint { clean: false }]);
        for at in 6..9 {
            // The last segment that the recovery point knows has been sealed since.
            run(
                &mut store,
                vec![StoreOp::Append {
                    log: LOG,
                    batches: vec![batch(at, &[at], 100)],
                    roll: true,
                }],
            );
        }
        drop(store);
        disk.lose_power();
        disk.fail_reads(1 + seed % 12);
        match try_open(&disk, |_| {}) {
            Err(why) => {
                assert!(why.contains("read"), "{why}");
                failed += 1;
            }
            Ok((_, found)) => {
                assert_eq!(
                    (found.logs[0].end, &found.logs[0].damage),
                    (Offset(9), &None),
                    "seed {seed}"
                );
                started += 1;
            }
        }
        disk.fail_reads(0);
        disk.restart();
        let (_, found) = open(&disk);
        assert_eq!((found.logs[0].end, &found.logs[0].damage), (Offset(9), &None), "seed {seed}");
    }
    assert!(failed > 20 && started > 20, "{failed} {started}");
}

#[test]
fn damage_below_the_recovery_point_is_neither_served_nor_truncated() {
    let disk = SimDisk::new(4);
    let mut store = filled(&disk, 10);
    // Nothing is appended after the first checkpoint. The second one finds the file longer than its
    // batches, and truncates it to them.
    for _ in 0..2 {
        run(
            &mut store,
            vec![StoreOp::Tidy { logs: vec![LOG] }, StoreOp::Checkpoint { clean: false }],
        );
    }
    let good = disk.contents(FIRST).expect("there");
    let size = good.len() as u64 / 10;
    let mut rng = Rng::new(4);
    for _ in 0..200 {
        let (at, bit) = (rng.below(good.len() as u64), rng.below(8) as u8);
        disk.flip(FIRST, at, bit);
        let hit = (at / size) as i64;
        // The leader epoch (bytes 12 to 15) is outside the batch's CRC, as in Kafka, so nothing
        // detects damage to it.
        let unseen = (12..16).contains(&(at % size));
        let (store, found) = open(&disk);
        let whole = disk.contents(FIRST).expect("there");
        assert_eq!(whole.len(), good.len(), "never cut");
        match &found.logs[0].damage {
            Some(why) => {
                assert!(hit == 9 && why.contains(FIRST) && why.contains("offset 9"), "{why}")
            }
            None if unseen => {}
            None => {
                let before = store.reader().batches(all(0, hit)).expect("what is before is good");
                assert_eq!(before.len() as i64, hit);
                match store.reader().read(all(hit, 10)) {
                    Err(ReadError::Damaged(why)) => {
                        assert!(
                            why.contains(FIRST) && why.contains(&format!("offset {hit}")),
                            "{why}"
                        );
                    }
                    other => panic!("byte {at} bit {bit}: {other:?}"),
                }
            }
        }
        drop(store);
        disk.flip(FIRST, at, bit);
    }
}

#[test]
fn missing_segment_below_the_recovery_point_takes_the_log_offline() {
    let disk = SimDisk::new(5);
    let mut store = filled(&disk, 5);
    run(&mut store, vec![StoreOp::Checkpoint { clean: false }]);
    drop(store);
    use quipu_storage::disk::Disk;
    let file = disk.open(FIRST).expect("there");
    disk.set_len(&file, 150).expect("cut");
    for _ in 0..2 {
        let (mut store, found) = open(&disk);
        let why = found.logs[0].damage.clone().expect("damage");
        assert!(why.contains("byte 150") && why.contains("offset 0"), "{why}");
        assert!(matches!(store.reader().read(all(0, 1)), Err(ReadError::Damaged(_))));
        assert!(!run(&mut store, vec![append(5, 10)]).failed[0].full);
        assert_eq!(disk.contents(FIRST).expect("there").len(), 150);
    }
    disk.remove(FIRST).expect("removed");
    let (mut store, found) = open(&disk);
    assert!(found.logs[0].damage.clone().expect("damage").contains("is missing"));
    run(&mut store, vec![StoreOp::Remove { log: LOG }, StoreOp::Checkpoint { clean: true }]);
    let (_, found) = open(&disk);
    assert!(found.logs.is_empty() && found.clean, "what is removed is not missed");
}

#[test]
fn damaged_recovery_point_requires_a_rescan() {
    let disk = SimDisk::new(6);
    drop(filled(&disk, 5));
    disk.flip("recovery-point", 21, 1);
    let why = try_open(&disk, |_| {}).err().expect("refused");
    assert!(why.contains("recovery-point cannot be used") && why.contains("rescan"), "{why}");
    let (store, found) = try_open(&disk, |o| o.rescan = true).expect("a rescan");
    assert_eq!(found.logs[0].end, Offset(5));
    drop(store);
    open(&disk);
}

#[test]
fn removed_log_is_recreated_empty() {
    for seed in 0..60 {
        let disk = SimDisk::new(seed);
        let mut store = filled(&disk, 5);
        run(&mut store, vec![StoreOp::Checkpoint { clean: false }]);
        let reader = store.reader();
        disk.crash_after(seed % 12);
        let mut round = vec![(WriteSequence(1), StoreOp::Remove { log: LOG })];
        let removed = store.run(&mut round).is_ok();
        let again = removed && store.run(&mut vec![(WriteSequence(2), create(LOG))]).is_ok();
        if again {
            assert!(reader.batches(all(0, 1)).expect("an empty log").is_empty());
        }
        let grown = again && store.run(&mut vec![(WriteSequence(3), append(0, 7))]).is_ok();
        drop(store);
        disk.lose_power();
        let (store, found) = open(&disk);
        let end = found.logs.first().map_or(0, |l| l.end.0);
        assert!(found.logs.iter().all(|l| l.damage.is_none()), "seed {seed}: {found:?}");
        match (removed, again, grown) {
            (false, _, _) => assert!(end == 5 || end == 0, "seed {seed}: {end}"),
            (true, _, true) => assert_eq!(end, 1, "seed {seed}"),
            (true, _, false) => assert!(end <= 1, "seed {seed}: {end}"),
        }
        if end == 1 {
            let got = store.reader().batches(all(0, 1)).expect("good");
            assert_eq!(got[0].to_bytes(), batch(0, &[0], 7).to_bytes(), "not its predecessor's");
        }
        assert!(disk.paths().keys().all(|p| !p.contains(".deleted")), "{:?}", disk.paths());
    }
}

#[test]
fn new_log_appears_with_its_first_batch() {
    let disk = SimDisk::new(8);
    let mut store = filled(&disk, 0);
    run(&mut store, vec![StoreOp::Checkpoint { clean: false }]);
    assert!(disk.paths().keys().all(|p| !p.contains('/')), "{:?}", disk.paths());
    assert!(store.reader().batches(all(0, 1)).expect("an empty log").is_empty());
    assert_eq!(store.reader().look(LOG, Lookup::MaxTimestamp, Offset(0)), Ok(None));
    disk.set_room(Some(disk.used()));
    assert!(run(&mut store, vec![append(0, 100)]).failed[0].full);
    disk.set_room(None);
    assert!(run(&mut store, vec![append(0, 100)]).failed[0].full, "not before it is cut back");
    assert!(run(&mut store, vec![StoreOp::Truncate { log: LOG, to: Offset(0) }]).failed.is_empty());
    assert!(run(&mut store, vec![append(0, 100)]).failed.is_empty());
    disk.lose_power();
    let (store, found) = open(&disk);
    assert_eq!((found.logs[0].end, &found.logs[0].damage), (Offset(1), &None));
    assert_eq!(store.reader().batches(all(0, 1)).expect("good").len(), 1);
}

#[test]
fn many_logs_share_few_open_files() {
    let disk = SimDisk::new(7);
    let (mut store, _) = open(&disk);
    let logs: Vec<LogId> = (0..100).map(|partition| LogId { partition, ..LOG }).collect();
    for log in &logs {
        run(&mut store, vec![create(*log)]);
        let append = StoreOp::Append { log: *log, batches: vec![batch(0, &[1], 10)], roll: false };
        run(&mut store, vec![append]);
    }
    for log in &logs {
        store.reader().read(LogRange { log: *log, ..all(0, 1) }).expect("good");
    }
    let (open_now, most) = disk.open_files();
    // Two files are always open: the state of elections, and the synced ends.
    assert!(open_now <= 8 + 2 && most <= 12 + 1, "{open_now} {most}");
    run(&mut store, vec![StoreOp::Checkpoint { clean: true }]);
    drop(store);
    let (_store, found) = open(&disk);
    assert_eq!(
        (found.logs.len(), disk.open_files().0),
        (100, 1),
        "an orderly start opens no segment"
    );
}

#[test]
fn recovery_rewrites_what_a_failed_sync_left_in_the_cache() {
    for seed in 0..20 {
        let disk = SimDisk::new(seed);
        let mut store = filled(&disk, 3);
        disk.fail_next_sync();
        assert!(store.run(&mut vec![(WriteSequence(9), append(3, 300))]).is_err());
        drop(store);
        // The process is killed and starts again. It finds the record, because the operating system
        // still has its pages.
        disk.restart();
        let (store, found) = open(&disk);
        assert_eq!(found.logs[0].end, Offset(4));
        drop(store);
        disk.lose_power();
        let (_, found) = open(&disk);
        let (end, damage) = (found.logs[0].end, &found.logs[0].damage);
        assert_eq!(
            (end, damage),
            (Offset(4), &None),
            "seed {seed}: what a start has told of is there for good"
        );
    }
}

#[test]
fn zeros_that_earlier_releases_left_in_segments_are_removed() {
    let batch_bytes = batch(0, &[0], 100).size();

    for is_rolled in [false, true] {
        let disk = SimDisk::new(9);
        let mut store = filled(&disk, 2);
        if is_rolled {
            let batches = vec![batch(2, &[2], 100)];
            run(&mut store, vec![StoreOp::Append { log: LOG, batches, roll: true }]);
        }
        run(&mut store, vec![StoreOp::Checkpoint { clean: false }]);
        drop(store);

        let segment = disk.open(FIRST).expect("there");
        disk.set_len(&segment, 2 * batch_bytes as u64 + 1000).expect("room");

        let (_, found) = open(&disk);
        assert_eq!(disk.contents(FIRST).expect("there").len(), 2 * batch_bytes);
        assert_eq!(found.logs[0].end.0, 2 + i64::from(is_rolled));
        assert!(found.logs[0].damage.is_none());
    }
}

#[test]
fn wrong_offsets_in_a_header_take_the_log_offline() {
    // Bits of the last offset delta of a batch that a producer sent: of its three records, or of
    // one more than there are.
    for (byte, bit) in [(26, 1), (26, 4), (24, 0)] {
        let disk = SimDisk::new(1);
        let mut store = filled(&disk, 1);
        let mut builder = BatchBuilder::new().producer(ProducerId(7), 0, 0);
        (0..3).for_each(|at| builder.push(Timestamp(at), None, Some(b"v")));
        let mut batch = builder.build();
        batch.stamp(Offset(1), LeaderEpoch(0));
        run(&mut store, vec![StoreOp::Append { log: LOG, batches: vec![batch], roll: false }]);
        run(&mut store, vec![StoreOp::Checkpoint { clean: false }]);
        drop(store);
        disk.restart();
        disk.flip(FIRST, super::batch(0, &[0], 100).size() as u64 + byte, bit);
        let (_, found) = open(&disk);
        let damage = found.logs[0].damage.as_ref().expect("it is damaged");
        assert!(damage.contains(".log is damaged"), "{damage}");
    }
}

#[test]
fn clean_shutdown_leaves_a_damaged_log_offline() {
    let disk = SimDisk::new(5);
    let mut store = filled(&disk, 3);
    run(&mut store, vec![StoreOp::Checkpoint { clean: false }]);
    let vouched = store
        .reader()
        .batches(all(0, 3))
        .expect("all of it")
        .iter()
        .map(Batch::size)
        .sum::<usize>();
    run(&mut store, vec![append(3, 100), append(4, 100)]);
    drop(store);
    // Damages the last batch that the recovery point covers, in its checksum, and the batch after
    // it.
    let last = (vouched - vouched / 3) as u64;
    disk.flip(FIRST, last + 18, 1);
    disk.flip(FIRST, vouched as u64 + 18, 1);
    let before = disk.contents(FIRST);
    for _ in 0..3 {
        let (mut store, found) = open(&disk);
        assert!(
            found.logs[0].damage.as_ref().is_some_and(|why| why.contains("offline")),
            "{found:?}"
        );
        run(&mut store, vec![StoreOp::Checkpoint { clean: true }]);
    }
    assert_eq!(disk.contents(FIRST), before, "its files are left as they are");
}
