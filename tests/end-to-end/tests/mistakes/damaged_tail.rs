//! A disk damages acknowledged records above the recovery point, and every broker crashes.

use std::fs;
use std::path::{Path, PathBuf};

use quipu_end_to_end::kafka::Admin;
use quipu_end_to_end::manual_cluster::ManualCluster;
use quipu_storage::sync_depth::MOST_SYNCS;

use super::{THREE, has, three, write, writes_nothing};

pub(crate) const TOPIC: &str = "orders";
/// Keeps the records above the recovery point, however slowly the test runs.
pub(crate) const NO_CHECKPOINTS: &str = "log.flush.offset.checkpoint.interval.ms=3600000";

#[test]
fn damaged_replica_waits_for_the_intact_one() {
    let (mut cluster, voters) = three(&["broker.session.timeout.ms=3000", NO_CHECKPOINTS]);
    let flags = ["--voters", voters.as_str()];
    let all = cluster.bootstrap(&THREE);
    Admin::new(&all).create_placed(TOPIC, &[&[1, 2]], &[]).expect("a new topic is created");
    cluster.in_sync(&THREE);
    write_one_by_one(&all, 5);

    THREE.iter().for_each(|id| cluster.process(*id).pause());
    THREE.iter().for_each(|id| cluster.process(*id).kill());
    damage_second_record(&cluster.home(1));

    [1, 3].iter().for_each(|id| cluster.start(*id, &flags));
    writes_nothing(&cluster.bootstrap(&[1, 3]), TOPIC);

    cluster.start(2, &flags);
    cluster.in_sync(&THREE);
    has(&all, TOPIC, 0..5);
    cluster.healthy(&THREE);
}

#[test]
fn single_broker_names_the_records_that_it_truncates() {
    let mut cluster = ManualCluster::new(1, &[NO_CHECKPOINTS]);
    cluster.start(1, &[]);
    let bootstrap = cluster.bootstrap(&[1]);
    Admin::new(&bootstrap).create_placed(TOPIC, &[&[1]], &[]).expect("a new topic is created");
    write_one_by_one(&bootstrap, 5);

    cluster.process(1).kill();
    let segment = damage_second_record(&cluster.home(1));
    cluster.start(1, &[]);
    has(&bootstrap, TOPIC, 0..1);

    let kept = "00000000000000000001-00000000000000000005.damaged";
    let bytes = fs::read(segment.with_file_name(kept));
    let bytes = bytes.unwrap_or_else(|why| panic!("{kept}: {why}\n{}", cluster.log(1)));
    assert!(position_of(&bytes, "record 4").is_some());

    let health = cluster.quipu(&[1], &["cluster", "health"]);
    assert_ne!(health.code, 0, "{health:?}");
    for told in [health.text, cluster.log(1)] {
        assert_names_the_lost_records(&told, kept);
    }
}

pub(crate) fn in_one_line(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

pub(crate) fn assert_names_the_lost_records(told: &str, file: &str) {
    let words = in_one_line(told);

    assert!(["orders-0", "offsets 1 to 4", file].iter().all(|part| words.contains(part)), "{told}");
}

/// Writes numbered records, each in a batch of its own.
pub(crate) fn write_one_by_one(bootstrap: &str, count: usize) {
    (0..count).for_each(|number| write(bootstrap, TOPIC, number..number + 1));
}

/// Flips a bit in the value of the second record, and returns the path of its segment.
pub(crate) fn damage_second_record(home: &Path) -> PathBuf {
    let segment = first_segment(home);
    forget_the_journal(home);

    let mut bytes = fs::read(&segment).expect("the first segment");
    let at = position_of(&bytes, "record 1").expect("the second record");
    bytes[at] ^= 1;
    fs::write(&segment, bytes).expect("the segment can be written");

    segment
}

/// Removes the append journal, from which a start would restore the newest records.
pub(crate) fn forget_the_journal(home: &Path) {
    let files: Vec<_> =
        (1..=2 * MOST_SYNCS).map(|n| home.join(format!("append-journal-{n}"))).collect();

    for file in files.iter().filter(|file| file.exists()) {
        fs::remove_file(file).expect("the journal can be removed");
    }
}

pub(crate) fn first_segment(home: &Path) -> PathBuf {
    first_segment_of(home, TOPIC)
}

pub(crate) fn first_segment_of(home: &Path, topic: &str) -> PathBuf {
    let mut entries =
        fs::read_dir(home).expect("a data directory").map(|entry| entry.expect("an entry"));
    let log = entries
        .find(|entry| entry.file_name().to_string_lossy().starts_with(topic))
        .expect("the log");

    log.path().join("00000000000000000000.log")
}

pub(crate) fn position_of(bytes: &[u8], text: &str) -> Option<usize> {
    bytes.windows(text.len()).position(|window| window == text.as_bytes())
}
