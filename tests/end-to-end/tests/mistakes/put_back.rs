//! An operator moves the only copy of a log to a place where the broker has no use for it.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, UNIX_EPOCH};

use quipu_end_to_end::kafka::until;
use quipu_end_to_end::manual_cluster::{PATIENCE, copy_over};

use super::damaged_tail::{TOPIC, first_segment};
use super::forgetful_disks::health_says;
use super::set_aside::{listed, log_command};
use super::{THREE, create, done, single, three, write};

#[test]
fn restored_log_of_a_deleted_topic_is_kept() {
    let mut cluster = single(&[]);
    let home = cluster.home(1);
    create(&cluster, TOPIC, &[1]);
    write(&cluster.bootstrap(&[1]), TOPIC, 0..5);
    cluster.stop(1);

    let log = log_in(&home);
    let backup = home.with_extension("backup");
    copy_over(&log, &backup);

    cluster.start(1, &[]);
    cluster.in_sync(&[1]);
    done(&cluster, &[1], &["topic", "delete", TOPIC]);
    cluster.stop(1);
    fs::rename(&backup, &log).expect("the log is gone");

    // The second time, the operator has taken the ending off its name.
    for _ in 0..2 {
        cluster.start(1, &[]);
        let kept = five_records_are_kept(&home);

        cluster.stop(1);
        fs::rename(kept, &log).expect("it is renamed");
    }
}

#[test]
fn log_on_the_wrong_broker_is_kept() {
    let (mut cluster, voters) = three(&[]);
    let flags = ["--voters", voters.as_str()];
    create(&cluster, TOPIC, &[1]);
    write(&cluster.bootstrap(&THREE), TOPIC, 0..5);

    cluster.stop(1);
    let log = log_in(&cluster.home(1));
    let misplaced = cluster.home(2).join(log.file_name().expect("a name"));
    fs::rename(&log, misplaced).expect("it is moved");
    cluster.start(1, &flags);
    health_says(&cluster, &[1], "the log is offline");

    cluster.stop(2);
    cluster.start(2, &flags);
    five_records_are_kept(&cluster.home(2));
    health_says(&cluster, &THREE, "broker 2 has set aside logs that may be the only copy");
}

#[test]
fn follower_keeps_what_its_leader_lacks_of_a_log_that_was_put_back() {
    follower_keeps_a_longer_segment(|segment| {
        // The file is from before this run.
        let file = File::open(segment).expect("it is readable");
        file.set_modified(UNIX_EPOCH).expect("it has a time");
    });
}

#[test]
fn follower_keeps_what_its_leader_lacks_of_a_segment_that_was_moved_in() {
    follower_keeps_a_longer_segment(move_away_and_back);
}

#[test]
fn follower_keeps_what_its_leader_lacks_of_a_directory_that_was_moved_in() {
    follower_keeps_a_longer_segment(|segment| {
        move_away_and_back(segment.parent().expect("a directory"));
    });
}

/// Kills a follower, adds a batch to its segment, and lets `put_back` leave an operator's traces.
fn follower_keeps_a_longer_segment(put_back: impl FnOnce(&Path)) {
    let (mut cluster, voters) = three(&[]);
    create(&cluster, TOPIC, &[1, 2]);
    write(&cluster.bootstrap(&THREE), TOPIC, 0..1);
    cluster.in_sync(&THREE);
    cluster.process(2).kill();

    // No checksum covers the offset of the second batch.
    let segment = first_segment(&cluster.home(2));
    let first = fs::read(&segment).expect("it is readable");
    let longer = [&first[..], &1i64.to_be_bytes(), &first[8..]].concat();
    fs::write(&segment, longer).expect("it is writable");
    put_back(&segment);

    cluster.start(2, &["--voters", &voters]);
    let kept = segment.with_file_name("00000000000000000001-00000000000000000002.diverged");
    until("the second batch is set aside", PATIENCE, || kept.exists());
}

fn move_away_and_back(path: &Path) {
    let away = path.with_extension("away");
    fs::rename(path, &away).expect("it is moved");

    // The clock of a file system advances in steps of some milliseconds.
    thread::sleep(Duration::from_millis(50));
    fs::rename(&away, path).expect("it is moved");
}

/// Returns the directory of the topic's log.
pub(crate) fn log_in(home: &Path) -> PathBuf {
    first_segment(home).parent().expect("a directory").to_owned()
}

/// Waits until one log is set aside, checks its records, and returns its path.
pub(crate) fn five_records_are_kept(home: &Path) -> PathBuf {
    until("the log is set aside", PATIENCE, || listed(home).len() == 1);
    let kept = listed(home).remove(0);
    let printed = log_command("print", &[&kept]);

    assert!((0..5).all(|it| printed.text.contains(&format!("record {it}"))), "{printed:?}");
    kept
}
