//! An older backup is copied over the data directory of a single broker.

use std::fs;
use std::path::{Path, PathBuf};

use quipu_end_to_end::manual_cluster::{ManualCluster, copy_over};

use super::forgetful_disks::health_says;
use super::{has, write};

const IN_BACKUP: &str = "orders";
const NEWER: &str = "payments";

/// How the broker ends before the backup is copied over its directory.
#[derive(Clone, Copy, PartialEq, Eq)]
enum End {
    /// A clean shutdown. The newest metadata snapshot stays beside the files of the backup.
    Stopped,
    /// A kill, which leaves no snapshot that the backup lacks.
    Killed,
}

#[test]
fn restored_backup_loses_no_newer_topic() {
    restore(End::Stopped);
}

#[test]
fn restored_backup_of_a_killed_broker_sets_newer_logs_aside() {
    restore(End::Killed);
}

fn restore(end: End) {
    let mut cluster = ManualCluster::new(1, &["offsets.topic.num.partitions=3"]);
    let bootstrap = cluster.bootstrap(&[1]);
    let home = cluster.home(1);
    cluster.start(1, &[]);
    cluster.in_sync(&[1]);
    create(&cluster, IN_BACKUP);
    write(&bootstrap, IN_BACKUP, 0..10);
    cluster.stop(1);
    let backup = home.with_extension("backup");
    copy_over(&home, &backup);

    cluster.start(1, &[]);
    cluster.in_sync(&[1]);
    create(&cluster, NEWER);
    write(&bootstrap, NEWER, 1000..1010);
    match end {
        End::Stopped => cluster.stop(1),
        End::Killed => cluster.process(1).kill(),
    }
    copy_over(&backup, &home);

    // The second start shows what the first one has removed.
    let mut named = String::new();
    for life in 0..2 {
        cluster.start(1, &[]);
        let view = cluster.in_sync(&[1]);
        named += &cluster.log(1);
        has(&bootstrap, IN_BACKUP, 0..10 + life);
        write(&bootstrap, IN_BACKUP, 10 + life..11 + life);
        if view.led_by(1, NEWER).is_empty() {
            is_set_aside(&home, &named);
            health_says(&cluster, &[1], "unhealthy: 1 problem;");
            health_says(&cluster, &[1], "has set aside logs that may be the only copy");
        } else {
            has(&bootstrap, NEWER, 1000..1010);
            cluster.healthy(&[1]);
        }
        cluster.stop(1);
    }
}

/// Panics unless the records of the newer topic are in a directory below `home` that the broker's
/// log names.
fn is_set_aside(home: &Path, log: &str) {
    let kept = files_with(home, b"record 1009");
    let [file] = &kept[..] else { panic!("the records of {NEWER} lie in {kept:?}:\n{log}") };
    let place = file.parent().and_then(Path::file_name).expect("a segment lies in a directory");
    let place = place.to_string_lossy();
    // The directory's name begins with the name of the topic, which the broker does not know.
    let named = place
        .strip_prefix(NEWER)
        .and_then(|rest| rest.split('.').next())
        .expect("its name and an id");
    assert!(log.contains(named.trim_start_matches('-')), "{place} is not named:\n{log}");
}

fn create(cluster: &ManualCluster, topic: &str) {
    let made = cluster.quipu(&[1], &["topic", "create", topic]);
    assert_eq!(made.code, 0, "{made:?}");
}

/// Returns the files below a directory that contain these bytes.
pub(crate) fn files_with(directory: &Path, bytes: &[u8]) -> Vec<PathBuf> {
    let mut found = Vec::new();
    // A running broker may remove a directory at any time.
    for entry in fs::read_dir(directory).into_iter().flatten() {
        let path = entry.expect("an entry can be read").path();
        if path.is_dir() {
            found.extend(files_with(&path, bytes));
        } else if fs::read(&path)
            .is_ok_and(|text| text.windows(bytes.len()).any(|part| part == bytes))
        {
            found.push(path);
        }
    }
    found
}
