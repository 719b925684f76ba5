//! Ids that a backup or a new topic lacks are not given out again, although no instance remembers them.

use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use tempfile::TempDir;

use super::{Registry, fixed, register};
use crate::broker::{Broker, quipu};

/// Registers a new schema with a new instance.
fn new_id(broker: &Broker, size: usize) -> u64 {
    let (_, answer) = register(&Registry::beside(broker).url, &format!("s{size}"), fixed(size));

    answer["id"].as_u64().unwrap_or_else(|| panic!("{answer}"))
}

fn copy_of(parent: &Path) -> TempDir {
    let copy = tempfile::tempdir().unwrap();
    let status = Command::new("cp").arg("-a").arg(parent.join("data")).arg(copy.path()).status();

    assert!(status.unwrap().success());
    copy
}

#[test]
fn copy_of_a_directory_skips_ids_and_a_restart_does_not() {
    let first = Broker::start();
    assert_eq!(new_id(&first, 1), 1);
    let original = first.stop();
    let backup = copy_of(original.path());

    assert_eq!(new_id(&Broker::start_in(original, &[]), 2), 2);

    // The first start gives out no id, and the next one is on no copy.
    let restored = Broker::start_in(Broker::start_in(backup, &[]).stop(), &[]);
    let id = new_id(&restored, 3);
    assert!(id > 10_000, "{id}");
    assert_eq!(new_id(&restored, 4), id + 1);
}

#[test]
fn restore_from_before_the_first_schema_skips_ids() {
    let bucket = tempfile::tempdir().unwrap();
    let url = format!("file://{}", bucket.path().display());
    let store = format!("quipu.remote.storage.url={url}");
    let settings = [store.as_str(), "quipu.remote.upload.interval.ms=1000"];
    let old = Broker::start_in(tempfile::tempdir().unwrap(), &settings);

    let restore = |flags: &[&str]| {
        quipu().args(["restore", "--from", &url]).args(flags).output().unwrap().status.success()
    };
    let deadline = Instant::now() + Duration::from_secs(120);
    while !restore(&["--dry-run"]) {
        assert!(Instant::now() < deadline, "the bucket has no manifest");
        std::thread::sleep(Duration::from_millis(100));
    }
    drop(old);

    let parent = tempfile::tempdir().unwrap();
    assert!(restore(&["--data-dir", parent.path().join("data").to_str().unwrap()]));
    assert!(new_id(&Broker::start_in(parent, &[]), 1) > 10_000);
}

#[test]
fn deleted_topic_frees_no_id() {
    let broker = Broker::start();
    assert_eq!(new_id(&broker, 1), 1);
    assert!(broker.run_with(&["topic", "delete", "_schemas"], "").status.success());

    assert_eq!(new_id(&Broker::start_in(broker.stop(), &[]), 2), 10_002);
}
