//! `quipu log` lists, prints and removes the records that a broker has set aside.

use std::fs::{self, File};
use std::path::{Path, PathBuf};

use quipu_end_to_end::kafka::{Record, read, send_all};
use quipu_end_to_end::manual_cluster::{ManualCluster, Told, copy_over};
use quipu_end_to_end::process::quipu;
use rdkafka::Offset;
use serde_json::Value;

use super::damaged_tail::{
    NO_CHECKPOINTS, TOPIC, damage_second_record, first_segment, first_segment_of, write_one_by_one,
};
use super::forgetful_disks::{METADATA, health_says};
use super::{THREE, create, has, single, three};

#[test]
fn log_without_a_topic_is_produced_again_and_removed() {
    let mut cluster = single(&[]);
    let (bootstrap, home) = (cluster.bootstrap(&[1]), cluster.home(1));
    let backup = home.with_extension("backup");
    cluster.stop(1);
    copy_over(&home, &backup);

    cluster.start(1, &[]);
    create(&cluster, TOPIC, &[1]);
    let sent = awkward_records();
    let deliveries = send_all(&bootstrap, TOPIC, &[("enable.idempotence", "true")], &sent);
    assert!(deliveries.iter().all(Result::is_ok), "{deliveries:?}");

    cluster.process(1).kill();
    copy_over(&backup, &home);
    cluster.start(1, &[]);
    health_says(&cluster, &[1], "broker 1 has set aside logs that may be the only copy");
    let [kept] = &listed(&home)[..] else { panic!("not one log: {:?}", listed(&home)) };

    create(&cluster, TOPIC, &[1]);
    produce_again(&cluster, 1, kept, TOPIC);
    let found = read(&bootstrap, TOPIC, 0, Offset::Beginning, sent.len());
    assert_eq!(found.into_iter().map(|(_, record)| record).collect::<Vec<_>>(), sent);

    let removed = log_command("remove", &[kept]);
    assert!(removed.code == 0 && !kept.exists() && listed(&home).is_empty(), "{removed:?}");
    cluster.healthy(&[1]);
}

#[test]
fn metadata_log_that_was_copied_again_leaves_the_cluster_healthy() {
    let (mut cluster, voters) = three(&[]);
    create(&cluster, TOPIC, &THREE);
    cluster.stop(2);

    let home = cluster.home(2);
    let segment = first_segment_of(&home, METADATA);
    let bytes = fs::read(&segment).expect("it is readable");
    fs::write(&segment, &bytes[..bytes.len() / 2]).expect("it is writable");
    cluster.start(2, &["--voters", &voters]);

    cluster.in_sync(&THREE);
    cluster.healthy(&THREE);
    assert_eq!(listed(&home).len(), 1);
}

#[test]
fn print_skips_damaged_bytes() {
    let (_cluster, tail) = with_damaged_tail();

    let printed = log_command("print", &[&tail]);

    let numbers = (0..5).filter(|number| printed.text.contains(&format!("ecord {number}")));
    assert_eq!(numbers.collect::<Vec<_>>(), [2, 3, 4], "{printed:?}");
    assert!(printed.code == 3 && printed.text.contains("bytes are damaged"), "{printed:?}");
}

#[test]
fn topic_chooses_what_is_listed_and_printed() {
    let (cluster, tail) = with_damaged_tail();
    let of_topic = |words: &[&str], topic| {
        Told::of(quipu().arg("log").args(words).args(["--topic", topic]).arg(cluster.home(1)))
    };
    let paths = |topic| of_topic(&["list", "--format", "paths"], topic).text;

    assert_eq!(Path::new(paths(TOPIC).trim()), tail);
    assert!(of_topic(&["print"], TOPIC).text.contains("ecord 4"));

    assert_eq!(paths("other").trim(), "");
    let refused = of_topic(&["print"], "other");
    assert!(refused.code == 1 && refused.text.contains("nothing of topic other"), "{refused:?}");
}

#[test]
fn live_log_is_not_removed() {
    let (cluster, tail) = with_damaged_tail();
    let segment = first_segment(&cluster.home(1));

    // The segment, its log and the data directory.
    for live in segment.ancestors().take(3) {
        let refused = log_command("remove", &[&tail, live]);
        assert!(refused.code == 1 && refused.text.contains("is not set aside"), "{refused:?}");
        assert!(tail.exists() && segment.exists());
    }

    let removed = log_command("remove", &[&tail]);
    assert!(removed.code == 0 && !tail.exists() && segment.exists(), "{removed:?}");
    has(&cluster.bootstrap(&[1]), TOPIC, 0..1);
}

/// Returns the paths that `quipu log list` shows for a data directory.
pub(crate) fn listed(home: &Path) -> Vec<PathBuf> {
    let told = Told::of(quipu().args(["log", "list", "--format", "json"]).arg(home));
    assert_eq!(told.code, 0, "{told:?}");

    let entries: Vec<Value> = serde_json::from_str(&told.text).expect("a JSON array");
    entries.iter().map(|entry| entry["path"].as_str().expect("a path").into()).collect()
}

/// Passes the output of `quipu log print` to `quipu produce --json`.
pub(crate) fn produce_again(cluster: &ManualCluster, id: i32, kept: &Path, topic: &str) {
    let printed = log_command("print", &[kept]);
    assert_eq!(printed.code, 0, "{printed:?}");
    let lines = cluster.home(id).with_extension("json");
    fs::write(&lines, printed.text).expect("a file can be written");

    let words = ["produce", topic, "--json", "--bootstrap", &cluster.bootstrap(&[id])];
    let produced = Told::of(quipu().args(words).stdin(File::open(lines).expect("the file")));
    assert_eq!(produced.code, 0, "{produced:?}");
}

pub(crate) fn log_command(verb: &str, paths: &[&Path]) -> Told {
    Told::of(quipu().args(["log", verb]).args(paths))
}

/// Returns a broker that has truncated records 1 to 4, and the file that keeps them.
fn with_damaged_tail() -> (ManualCluster, PathBuf) {
    let mut cluster = single(&[NO_CHECKPOINTS]);
    create(&cluster, TOPIC, &[1]);
    write_one_by_one(&cluster.bootstrap(&[1]), 5);

    cluster.process(1).kill();
    damage_second_record(&cluster.home(1));
    cluster.start(1, &[]);
    cluster.in_sync(&[1]);

    let tail = listed(&cluster.home(1)).pop().expect("the tail is set aside");
    (cluster, tail)
}

/// Returns records that a text format easily changes.
fn awkward_records() -> Vec<Record> {
    let binary = vec![0, 0xff, 0xfe, b'\n'];
    let values = [Some(binary.clone()), None, Some(Vec::new())];
    let headers = values.map(|value| ("trace".to_owned(), value)).to_vec();

    vec![
        Record::of(0, "two\nlines, \"é\", \u{1b}[0m, \u{9b} and \u{202e}"),
        Record::of(0, r#"{ "amount": 1.50 }"#),
        Record { key: Some(Vec::new()), ..Record::of(0, "") },
        Record { key: Some(b"tombstone".to_vec()), ..Record::default() },
        Record { key: Some(binary.clone()), headers, ..Record::of(0, binary) },
    ]
}
