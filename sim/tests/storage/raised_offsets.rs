//! A raised base offset in a compacted log, which looks like a gap and has no checksum.

use quipu_storage::disk::Disk;

use super::*;

const DIR: &str = "orders-3-BQUFBQUFBQUFBQUFBQUFBQ";
/// The base offsets of the batches, which have one record each.
const KEPT: [i64; 8] = [0, 1, 7, 8, 20, 21, 40, 41];

/// Returns a follower that has copied batches from a compacted log, all above its recovery point. A
/// new segment begins with the batch at `roll`.
fn copied(disk: &SimDisk, kept: &[i64], roll: Option<i64>) -> Store<SimDisk> {
    let mut store = filled(disk, 0);

    for &at in kept {
        let batches = vec![batch(at, &[at], 100)];
        run(&mut store, vec![StoreOp::Append { log: LOG, batches, roll: roll == Some(at) }]);
    }
    store
}

/// Flips a bit in the base offset of the `n`th batch of the first segment.
fn flip_base_offset(disk: &SimDisk, n: usize, bit: u64) {
    let size = batch(0, &[0], 100).size() as u64;
    disk.flip(FIRST, n as u64 * size + 7 - bit / 8, (bit % 8) as u8);
}

/// Returns the flips that raise a batch of [`KEPT`] to the next batch or beyond.
fn flips_out_of_place() -> impl Iterator<Item = (usize, u64)> {
    let flips = (1..KEPT.len()).flat_map(|n| (0..63).map(move |bit| (n, bit)));

    flips.filter(|&(n, bit)| KEPT[n] ^ (1 << bit) >= KEPT.get(n + 1).copied().unwrap_or(42))
}

fn recovered_offsets(disk: &SimDisk) -> Vec<i64> {
    let (store, found) = open(disk);
    let batches = store.reader().batches(all(0, found.logs[0].end.0)).expect("readable");

    batches.iter().map(|batch| batch.header().base_offset.0).collect()
}

fn bound_files(disk: &SimDisk) -> Vec<String> {
    disk.paths().into_keys().filter(|path| path.contains(".gaps")).collect()
}

/// Does what the start of an older release does.
fn remove_temporary_files(disk: &SimDisk) {
    for path in disk.paths().keys().filter(|path| path.ends_with(".tmp")) {
        disk.remove(path).expect("there");
    }
    disk.sync(&[], &[DIR]).expect("the disk works");
}

#[test]
fn recovery_truncates_at_a_raised_batch() {
    for (n, bit) in flips_out_of_place() {
        let disk = SimDisk::new(1);
        drop(copied(&disk, &KEPT, None));
        disk.lose_power();

        flip_base_offset(&disk, n, bit);
        assert_eq!(recovered_offsets(&disk), KEPT[..n], "bit {bit}");
    }
}

#[test]
fn recovery_truncates_at_a_batch_raised_beyond_its_segment() {
    let disk = SimDisk::new(2);
    drop(copied(&disk, &KEPT, Some(20)));
    disk.lose_power();

    flip_base_offset(&disk, 3, 4);
    assert_eq!(recovered_offsets(&disk), KEPT[..3]);
}

#[test]
fn salvage_does_not_take_a_raised_last_batch_for_a_gap() {
    let disk = SimDisk::new(3);
    let mut store = copied(&disk, &KEPT, None);
    run(&mut store, vec![StoreOp::Checkpoint { clean: true }]);
    drop(store);

    flip_base_offset(&disk, KEPT.len() - 1, 8);
    let (_, found) = try_open(&disk, |it| it.salvage = vec!["orders-3".into()]).expect("starts");

    assert_eq!(found.logs[0].end, Offset(41));
}

#[test]
fn read_does_not_serve_a_raised_batch() {
    for (n, bit) in flips_out_of_place() {
        let disk = SimDisk::new(3);
        let store = copied(&disk, &KEPT, None);

        flip_base_offset(&disk, n, bit);
        let served = store.reader().batches(all(0, 42)).expect("the first batches are intact");
        assert_eq!(served.len(), n, "bit {bit}");
    }
}

#[test]
fn acknowledged_gaps_survive_a_power_loss_in_the_next_round() {
    for (seed, operations) in (0..40).flat_map(|seed| (0..4).map(move |count| (seed, count))) {
        let disk = SimDisk::new(seed);
        let mut store = copied(&disk, &KEPT[..5], None);

        disk.crash_after(operations);
        let is_acknowledged = store.run(&mut [(WriteSequence(1), append(40, 100))].into()).is_ok();
        drop(store);
        disk.lose_power();
        disk.calm();

        let found = recovered_offsets(&disk);
        assert_eq!(found[..5], KEPT[..5]);
        assert!(!is_acknowledged || found[5..] == [40]);
    }
}

#[test]
fn torn_base_offset_does_not_discredit_the_batch_before_it() {
    let size = |bytes| batch(0, &[0], bytes).size();
    let bytes = (0..512).find(|bytes| size(100) + size(*bytes) == 512 - 7).expect("one fits");

    // The last base offset is 5 without its part in the first sector, and 256 without the other.
    let losses: [fn(&SimDisk); 2] =
        [|disk| disk.flip(FIRST, 511, 0), |disk| disk.lose_from(FIRST, 512, true)];

    for lose in losses {
        let disk = SimDisk::new(4);
        let mut store = filled(&disk, 1);
        run(&mut store, vec![append(260, bytes), append(261, 100)]);
        drop(store);

        lose(&disk);
        assert_eq!(recovered_offsets(&disk), [0, 260]);
    }
}

#[test]
fn gap_bound_has_this_name() {
    let disk = SimDisk::new(5);
    drop(copied(&disk, &KEPT, None));

    assert_eq!(bound_files(&disk), [format!("{DIR}/00000000000000000040.gaps.tmp")]);
}

#[test]
fn log_of_an_older_release_keeps_its_gaps_and_gets_a_bound() {
    let disk = SimDisk::new(6);
    drop(copied(&disk, &KEPT, None));
    remove_temporary_files(&disk);
    assert!(bound_files(&disk).is_empty());

    let (mut store, found) = open(&disk);
    assert_eq!(found.logs[0].end, Offset(42));
    run(&mut store, vec![append(42, 100)]);
    drop(store);
    disk.lose_power();

    flip_base_offset(&disk, KEPT.len(), 0);
    assert_eq!(recovered_offsets(&disk), KEPT);
}

#[test]
fn removed_bound_is_created_again() {
    let disk = SimDisk::new(7);
    let mut store = copied(&disk, &KEPT, None);
    remove_temporary_files(&disk);

    run(&mut store, vec![append(50, 100)]);
    assert_eq!(bound_files(&disk), [format!("{DIR}/00000000000000000050.gaps.tmp")]);
}
