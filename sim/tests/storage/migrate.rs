//! Starts on directories in the formats of earlier releases.

use quipu_protocol::record::batch::crc32c;

use super::*;

const POINT: &str = "recovery-point";
/// The records of each directory. A crash has left all but the first only in the journal.
const RECORDS: i64 = 4;

/// Returns a frame, without the storage's own code for that.
fn frame(version: u32, contents: &[u8]) -> Vec<u8> {
    let length = (contents.len() as u64).to_be_bytes();
    let mut frame = [b"QPFR", &version.to_be_bytes()[..], &length, &[0; 4], contents].concat();

    let checksum = crc32c(&frame);
    frame[16..20].copy_from_slice(&checksum.to_be_bytes());
    frame
}

/// Returns a journal frame of generation 1 with the record at this offset.
fn journaled(version: u32, offset: i64) -> Vec<u8> {
    let record = batch(offset, &[offset], 100).to_bytes();
    let varint = |number: usize| [number as u8 | 0x80, (number >> 7) as u8];
    let position = varint(offset as usize * record.len());
    let synced_parts: &[u8] = if version == 1 { &[] } else { &[0] };

    let head = [&[1, 1][..], &LOG.topic.0, &[6, 0], &position, &varint(record.len())].concat();
    frame(version, &[&head, synced_parts, &record].concat())
}

fn write(disk: &SimDisk, name: &str, bytes: Vec<u8>) {
    let file = disk.create(name).expect("there is room");
    disk.write_at(&file, 0, &[bytes.into()]).expect("there is room");
    disk.sync(&[file], &[""]).expect("the disk works");
}

/// Gives the recovery point another version. All versions have the same contents.
fn set_version(disk: &SimDisk, version: u32) {
    let point = disk.contents(POINT).expect("it is there");
    write(disk, POINT, frame(version, &point[20..]));
}

fn stopped(seed: u64) -> SimDisk {
    let disk = SimDisk::new(seed);
    run(&mut filled(&disk, RECORDS), vec![StoreOp::Checkpoint { clean: true }]);
    set_version(&disk, 1);
    disk
}

/// Returns a directory after a crash, with a recovery point of this version and this journal.
fn crashed(seed: u64, version: u32, journal: Vec<(&str, Vec<Vec<u8>>)>) -> SimDisk {
    let disk = SimDisk::new(seed);
    run(&mut filled(&disk, 1), vec![StoreOp::Checkpoint { clean: false }]);
    disk.lose_power();
    set_version(&disk, version);

    journal.into_iter().for_each(|(name, frames)| write(&disk, name, frames.concat()));
    disk
}

/// Returns directories as 0.2.0, 0.3.0 and 1.0.0 leave them, each with whether it was stopped in order.
fn directories(seed: u64) -> [(SimDisk, bool); 4] {
    let two_files = |first, second| {
        vec![(first, vec![journaled(1, 3)]), (second, vec![journaled(1, 1), journaled(1, 2)])]
    };
    let mut of_both_versions = vec![frame(2, &[1, 0, 0]), frame(1, &[1, 0])];
    of_both_versions.extend((1..RECORDS).map(|offset| journaled(2, offset)));

    [
        (stopped(seed), true),
        (crashed(seed, 2, two_files("append-journal-1", "append-journal-2")), false),
        (crashed(seed, 3, two_files("append-journal-4", "append-journal-3")), false),
        (crashed(seed, 4, vec![("append-journal-1", of_both_versions)]), false),
    ]
}

/// Starts, and checks that all records are there and that only current formats are left.
fn check_start(disk: &SimDisk) -> Recovered {
    let (store, found) = open(disk);
    let batches = store.reader().batches(all(0, RECORDS)).expect("readable");
    let written = (0..RECORDS).map(|offset| batch(offset, &[offset], 100).to_bytes());

    assert!(batches.iter().map(Batch::to_bytes).eq(written), "{found:?}");
    assert_eq!((&found.logs[0].damage, &found.damaged_journal), (&None, &None));
    assert_eq!(disk.root_files("append-journal"), [""; 0]);
    assert_eq!(disk.contents(POINT).expect("it is there")[4..8], [0, 0, 0, 4]);
    found
}

#[test]
fn old_directories_open_whole() {
    for (disk, is_clean) in directories(0) {
        assert_eq!(check_start(&disk).clean, is_clean);
    }
}

#[test]
fn power_loss_at_any_step_of_the_first_start_loses_nothing() {
    for (old, _) in (0..10).flat_map(directories) {
        for operations in 0.. {
            let disk = old.fork();
            disk.crash_after(operations);
            let has_started = try_open(&disk, |_| {}).is_ok();

            disk.calm();
            disk.lose_power();
            check_start(&disk);

            if has_started {
                assert!(operations > 0, "a start writes");
                break;
            }
        }
    }
}

#[test]
fn old_recovery_point_is_reopened_on_a_full_disk() {
    let disk = stopped(0);
    disk.set_room(Some(disk.used()));

    assert!(check_start(&disk).clean);
    disk.lose_power();
    assert!(!check_start(&disk).clean);
}

#[test]
fn damaged_old_recovery_point_is_refused_and_stays() {
    let disk = stopped(0);
    disk.flip(POINT, 21, 1);
    let damaged = disk.contents(POINT);

    let why = try_open(&disk, |_| {}).err().expect("it is refused");
    assert!(why.contains("recovery-point cannot be used"), "{why}");
    assert_eq!(disk.contents(POINT), damaged);
}

#[test]
fn damaged_old_journal_is_reported_and_kept() {
    let frames = (1..RECORDS).map(|offset| journaled(1, offset)).collect();
    let disk = crashed(0, 2, vec![("append-journal-2", frames)]);
    disk.flip("append-journal-2", 100, 0);
    let damaged = disk.contents("append-journal-2");

    let (_, found) = open(&disk);
    assert_eq!(found.logs[0].end, Offset(1));
    assert_eq!(disk.contents(&found.damaged_journal.expect("it is reported")), damaged);
}

#[test]
fn orderly_stop_writes_the_same_version() {
    let disk = stopped(0);
    run(&mut open(&disk).0, vec![StoreOp::Checkpoint { clean: true }]);

    assert_eq!(disk.contents(POINT).expect("it is there")[4..8], [0, 0, 0, 4]);
    assert!(check_start(&disk).clean);
}
