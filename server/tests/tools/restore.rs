//! Tests of `quipu restore` with a directory as the store.

use std::path::Path;
use std::process::{Command, Output};
use std::time::{Duration, Instant};

use crate::broker::{Broker, quipu};

/// A store with version 1 of each kind of object. It never changes: every release must restore it.
const FROZEN: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/tools/bucket-version-1");

fn restore(bucket: &Path, more: &[&str]) -> Output {
    let url = format!("file://{}", bucket.display());

    quipu().args(["restore", "--from", &url]).args(more).output().unwrap()
}

fn restored_broker(bucket: &Path) -> Broker {
    let parent = tempfile::tempdir().unwrap();
    let output = restore(bucket, &["--data-dir", parent.path().join("data").to_str().unwrap()]);

    assert!(output.status.success(), "{output:?}");
    Broker::start_in(parent, &["offsets.retention.minutes=2000000000"])
}

#[test]
fn records_and_configs_come_back_from_a_directory() {
    let bucket = tempfile::tempdir().unwrap();
    let url = format!("quipu.remote.storage.url=file://{}", bucket.path().display());
    let settings = [url.as_str(), "quipu.remote.upload.interval.ms=1000"];

    let old = Broker::start_in(tempfile::tempdir().unwrap(), &settings);
    old.said(&["topic", "create", "t", "-c", "remote.storage.enable=true"]);
    old.said_with(&["produce", "t"], "a\nb\nc\n");

    let deadline = Instant::now() + Duration::from_secs(120);
    let report = || String::from_utf8(restore(bucket.path(), &["--dry-run"]).stdout).unwrap();
    while !report().contains("t: 1 partition, 3 offsets") {
        assert!(Instant::now() < deadline, "{}", report());
        std::thread::sleep(Duration::from_millis(100));
    }
    drop(old);

    let new = restored_broker(bucket.path());
    assert_eq!(new.said(&["consume", "t", "--exit-at-end"]), "a\nb\nc\n");
    assert!(new.said(&["topic", "describe", "t"]).contains("remote.storage.enable"));
}

#[test]
fn frozen_store_is_restored() {
    let broker = restored_broker(Path::new(FROZEN));
    let read = |topic| {
        broker.said(&["consume", topic, "--exit-at-end", "--committed", "--print", "%o %s\n"])
    };

    assert_eq!(read("tiered"), "0 first\n4 third\n");
    assert_eq!(read("copied"), "0 first\n4 third\n");
    assert!(broker.said(&["group", "describe", "readers"]).contains("tiered"));
}

#[test]
fn restore_needs_a_cluster_and_an_empty_directory() {
    let directory = tempfile::tempdir().unwrap();
    let refusal = |output: Output| {
        assert_eq!(output.status.code(), Some(1));
        String::from_utf8(output.stderr).unwrap()
    };
    assert!(refusal(restore(directory.path(), &["--dry-run"])).contains("nothing was restored"));

    std::fs::write(directory.path().join("notes"), "mine").unwrap();
    let into = ["--data-dir", directory.path().to_str().unwrap()];
    assert!(refusal(restore(Path::new(FROZEN), &into)).contains("is not empty"));
}

#[test]
fn interrupted_restore_is_not_served_and_goes_on() {
    let directory = tempfile::tempdir().unwrap();
    let data = directory.path().join("data");

    // The first file of more than 512 bytes ends the restore.
    let url = format!("file://{FROZEN}");
    let script = r#"ulimit -f 1; exec "$0" restore --from "$1" --data-dir "$2""#;
    let mut limited = Command::new("sh");
    limited.args(["-c", script, env!("CARGO_BIN_EXE_quipu"), &url]).arg(&data);
    assert!(!limited.output().unwrap().status.success());

    let into = ["--data-dir", data.to_str().unwrap()];
    let serve = quipu().args(["serve", "--listen", "127.0.0.1:0"]).args(into).output().unwrap();
    let refusal = String::from_utf8(serve.stderr).unwrap();
    assert!(refusal.contains("`quipu restore` has not finished writing"), "{refusal}");

    let again = restore(Path::new(FROZEN), &into);
    assert!(again.status.success(), "{again:?}");

    let broker = Broker::start_in(directory, &[]);
    assert_eq!(broker.said(&["consume", "copied", "-e", "--committed"]), "first\nthird\n");
}

#[test]
fn restore_that_ends_before_its_first_write_is_not_served_and_can_be_repeated() {
    let directory = tempfile::tempdir().unwrap();
    let data = directory.path().join("data");
    let into = ["--data-dir", data.to_str().unwrap()];

    let failed = restore(Path::new(FROZEN), &[&into[..], &["--manifest", "999"]].concat());
    let refusal = String::from_utf8(failed.stderr).unwrap();
    assert!(refusal.contains("no manifest has the number 999; there are: 10, 13"), "{refusal}");

    let serve = quipu().args(["serve", "--listen", "127.0.0.1:0"]).args(into).output().unwrap();
    let refusal = String::from_utf8(serve.stderr).unwrap();
    assert!(refusal.contains("`quipu restore` has not finished writing"), "{refusal}");

    assert!(restore(Path::new(FROZEN), &into).status.success());
}
