//! Tests of the storage on real files: the next process finds what a round has written.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use quipu_protocol::ids::{LeaderEpoch, LogId, LogRange, Offset, TopicId, WriteSequence};
use quipu_protocol::record::{Batch, BatchBuilder};
use quipu_protocol::time::Timestamp;
use quipu_storage::ops::{Recovered, StoreOp};
use quipu_storage::{FreshIdentity, Store, StoreOptions};

use super::RealDisk;

fn open(scratch: &tempfile::TempDir) -> (Store<RealDisk>, Recovered) {
    let fresh = FreshIdentity {
        cluster_id: None,
        new_cluster_id: "c".into(),
        node_id: 1,
        directory_id: [7; 16],
    };
    let disk = RealDisk::new(scratch.path().to_path_buf(), 64);
    Store::open(disk, StoreOptions::default(), &fresh, Timestamp(1)).unwrap()
}

fn batch(at: i64, value: &str) -> Batch {
    let mut builder = BatchBuilder::new();
    builder.push(Timestamp(1), None, Some(value.as_bytes()));
    let mut batch = builder.build();
    batch.stamp(Offset(at), LeaderEpoch(0));
    batch
}

fn create_and_append(store: &mut Store<RealDisk>, batches: Vec<Batch>) {
    let create = StoreOp::Create {
        log: LogId::METADATA,
        name: "m".into(),
        index_interval_bytes: 4096,
        known_at: (Offset(0), LeaderEpoch(0)),
    };
    let append = StoreOp::Append { log: LogId::METADATA, batches, roll: false };
    let mut round = vec![(WriteSequence(1), create), (WriteSequence(2), append)];
    let stored = store.run(&mut round).unwrap();
    assert_eq!((stored.done, stored.failed), (WriteSequence(2), vec![]));
}

#[test]
fn stored_records_survive_a_kill() {
    let scratch = tempfile::tempdir().unwrap();
    let (mut store, found) = open(&scratch);
    assert!(found.logs.is_empty() && found.clean);
    create_and_append(&mut store, vec![batch(0, "first"), batch(1, "second")]);
    drop(store);
    let (store, found) = open(&scratch);
    assert!(!found.clean);
    assert_eq!((found.logs[0].start, found.logs[0].end), (Offset(0), Offset(2)));
    let range = LogRange {
        log: LogId::METADATA,
        from: Offset(1),
        below: Offset(2),
        max_bytes: 1 << 20,
        at_least_one: true,
    };
    let read = store.reader().batches(range).unwrap();
    assert_eq!(read.iter().map(|b| b.header().base_offset).collect::<Vec<_>>(), [Offset(1)]);
    assert_eq!(read[0].body(), batch(1, "second").body());
}

#[test]
fn clean_shutdown_is_recognised() {
    let scratch = tempfile::tempdir().unwrap();
    let (mut store, _) = open(&scratch);
    create_and_append(&mut store, vec![batch(0, "first")]);
    store.run(&mut vec![(WriteSequence(3), StoreOp::Checkpoint { clean: true })]).unwrap();
    drop(store);
    let (_, found) = open(&scratch);
    assert!(found.clean);
    assert_eq!(found.logs[0].end, Offset(1));
}

#[test]
fn many_logs_are_recovered_in_parts_and_written_again() {
    let scratch = tempfile::tempdir().unwrap();
    let logs = (0..300).map(|partition| LogId { topic: TopicId([9; 16]), partition });
    let append = |log, at| StoreOp::Append { log, batches: vec![batch(at, "a")], roll: at > 0 };
    let create = |log| StoreOp::Create {
        log,
        name: "t".into(),
        index_interval_bytes: 4096,
        known_at: (Offset(0), LeaderEpoch(0)),
    };

    for end in 0..3 {
        let (mut store, found) = open(&scratch);
        let ends = found.logs.iter().map(|log| (log.log, log.end));
        assert!(ends.eq(logs.clone().filter(|_| end > 0).map(|log| (log, Offset(end)))));

        let creations = logs.clone().filter(|_| end == 0).map(create);
        let ops = creations.chain(logs.clone().map(|log| append(log, end)));
        let mut round = (1..).map(WriteSequence).zip(ops).collect();
        assert_eq!(store.run(&mut round).unwrap().failed, []);
    }
}

const SEGMENT: &str = "00000000000000000000.log";

/// Runs one operation and two checkpoints, after which nothing is left of removed files.
fn run_and_settle(store: &mut Store<RealDisk>, op: StoreOp) {
    let checkpoint = || StoreOp::Checkpoint { clean: false };
    for (mark, op) in (10..).zip([op, checkpoint(), checkpoint()]) {
        assert_eq!(store.run(&mut vec![(WriteSequence(mark), op)]).unwrap().failed, []);
    }
}

/// Returns the directories of the log that these tests create, under whatever name.
fn log_dirs(scratch: &tempfile::TempDir) -> Vec<PathBuf> {
    let entries = fs::read_dir(scratch.path()).unwrap().flatten();
    entries
        .filter(|entry| entry.file_name().to_string_lossy().starts_with("m-0-"))
        .map(|e| e.path())
        .collect()
}

/// Puts into a directory what other programs leave there, with links to `outside`, which gets a
/// file to lose.
fn litter(directory: &Path, outside: &Path) {
    fs::write(outside.join("precious"), "kept").unwrap();

    fs::create_dir_all(directory.join("@eaDir/thumbnails")).unwrap();
    fs::create_dir(directory.join("00000000000000000007.log.tmp")).unwrap();
    fs::write(directory.join("notes.tmp"), "of an editor").unwrap();
    let made = std::process::Command::new("mkfifo").arg(directory.join("pipe")).status();
    assert!(made.unwrap().success());

    symlink(outside, directory.join("to-a-directory")).unwrap();
    symlink(outside, directory.join("@eaDir/nested")).unwrap();
    symlink(outside.join("precious"), directory.join("to-a-file")).unwrap();
    symlink(outside.join("precious/below"), directory.join("through-a-file")).unwrap();
    symlink("nowhere", directory.join("dangling")).unwrap();
    symlink("circle", directory.join("circle")).unwrap();
}

#[test]
fn start_leaves_foreign_entries_alone() {
    let scratch = tempfile::tempdir().unwrap();
    let outside = tempfile::tempdir().unwrap();
    litter(scratch.path(), outside.path());
    let (mut store, _) = open(&scratch);
    create_and_append(&mut store, vec![batch(0, "first")]);
    drop(store);

    let log_dir = log_dirs(&scratch).remove(0);
    litter(&log_dir, outside.path());
    let named_like_a_log = scratch.path().join("backup-2-copied-before-the-draw/notes");
    fs::create_dir_all(&named_like_a_log).unwrap();

    let (mut store, found) = open(&scratch);
    assert_eq!((found.logs.len(), found.logs[0].end, &found.logs[0].damage), (1, Offset(1), &None));
    run_and_settle(
        &mut store,
        StoreOp::Restart { log: LogId::METADATA, at: Offset(5), epoch: None },
    );
    assert!(log_dir.join("notes.tmp").exists() && named_like_a_log.exists());
}

#[test]
fn removed_log_takes_foreign_entries_along_and_follows_no_link() {
    for is_killed in [false, true] {
        let scratch = tempfile::tempdir().unwrap();
        let outside = tempfile::tempdir().unwrap();
        let (mut store, _) = open(&scratch);
        create_and_append(&mut store, vec![batch(0, "first")]);
        let log_dir = log_dirs(&scratch).remove(0);
        litter(&log_dir, outside.path());

        if is_killed {
            drop(store);
            fs::rename(&log_dir, format!("{}.1.deleted", log_dir.display())).unwrap();
            assert!(open(&scratch).1.logs.is_empty());
        } else {
            run_and_settle(&mut store, StoreOp::Remove { log: LogId::METADATA });
        }

        assert_eq!(log_dirs(&scratch), [] as [PathBuf; 0]);
        assert_eq!(fs::read_to_string(outside.path().join("precious")).unwrap(), "kept");
    }
}

#[test]
fn linked_log_is_served_and_only_its_link_is_removed() {
    let scratch = tempfile::tempdir().unwrap();
    let outside = tempfile::tempdir().unwrap();
    create_and_append(&mut open(&scratch).0, vec![batch(0, "first")]);
    let log_dir = log_dirs(&scratch).remove(0);
    let moved = outside.path().join("moved");
    fs::rename(&log_dir, &moved).unwrap();
    symlink(&moved, &log_dir).unwrap();

    let (mut store, found) = open(&scratch);
    assert_eq!(found.logs[0].end, Offset(1));
    run_and_settle(&mut store, StoreOp::Remove { log: LogId::METADATA });

    assert_eq!(log_dirs(&scratch), [] as [PathBuf; 0]);
    assert!(fs::metadata(moved.join(SEGMENT)).unwrap().len() > 0);
}

#[test]
fn trimmed_segment_keeps_its_bytes_under_another_name() {
    for is_symbolic in [false, true] {
        let scratch = tempfile::tempdir().unwrap();
        let outside = tempfile::tempdir().unwrap();
        let (mut store, _) = open(&scratch);
        create_and_append(&mut store, vec![batch(0, "first")]);
        let append =
            StoreOp::Append { log: LogId::METADATA, batches: vec![batch(1, "second")], roll: true };
        run_and_settle(&mut store, append);

        let segment = log_dirs(&scratch)[0].join(SEGMENT);
        let copy = outside.path().join(SEGMENT);
        fs::hard_link(&segment, &copy).unwrap();
        if is_symbolic {
            fs::remove_file(&segment).unwrap();
            symlink(&copy, &segment).unwrap();
        }
        run_and_settle(&mut store, StoreOp::Trim { log: LogId::METADATA, start: Offset(1) });

        assert!(segment.symlink_metadata().is_err());
        assert!(fs::metadata(&copy).unwrap().len() > 0);
    }
}

#[test]
fn log_that_grew_in_place_is_recorded_and_one_that_was_moved_is_not() {
    for is_moved in [false, true] {
        let scratch = tempfile::tempdir().unwrap();
        let (mut store, _) = open(&scratch);
        let log = LogId { topic: TopicId([5; 16]), partition: 0 };
        let known_at = (Offset(0), LeaderEpoch(0));
        let name = "m".into();
        let create = StoreOp::Create { log, name, index_interval_bytes: 4096, known_at };
        let append = StoreOp::Append { log, batches: vec![batch(0, "first")], roll: false };

        store.run(&mut vec![(WriteSequence(1), create), (WriteSequence(2), append)]).unwrap();
        drop(store);

        // The clock of a file system advances in steps of some milliseconds.
        std::thread::sleep(std::time::Duration::from_millis(50));
        if is_moved {
            let dir = log_dirs(&scratch).remove(0);
            fs::rename(&dir, dir.with_extension("away")).unwrap();
            fs::rename(dir.with_extension("away"), &dir).unwrap();
        }

        assert_eq!(open(&scratch).1.logs[0].is_unrecorded, is_moved);
    }
}
