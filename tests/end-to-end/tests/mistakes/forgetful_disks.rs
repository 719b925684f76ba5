//! Every broker crashes, disks forget acknowledged records, and the intact broker returns late.

use std::fs;
use std::path::Path;

use quipu_end_to_end::kafka::{Admin, until};
use quipu_end_to_end::manual_cluster::{ManualCluster, PATIENCE};

use super::damaged_tail::{
    TOPIC, assert_names_the_lost_records, damage_second_record, first_segment, first_segment_of,
    forget_the_journal, in_one_line, position_of, write_one_by_one,
};
use super::{THREE, has, three, write, writes_nothing};

pub(crate) const METADATA: &str = "__cluster_metadata";
const HIGH_WATERMARKS: &str = "replication-offset-checkpoint";
const SYNCED_ENDS: &str = "synced-ends";

#[test]
fn synced_end_on_one_disk_shows_that_two_logs_have_lost_records() {
    let (mut cluster, voters) = killed_with_two_short_logs("quipu.voter.crash.wait.ms=0");
    THREE.iter().for_each(|id| forget_high_watermarks(&cluster.home(*id)));
    forget_synced_ends(&cluster.home(1));

    assert_waits_for_the_intact_broker(&mut cluster, &voters);
    assert!(cluster.log(2).contains("orders-0 is too short: offsets 1 to 4 were synced"));
}

#[test]
fn voter_that_has_lost_synced_metadata_waits_for_the_intact_one() {
    let (mut cluster, voters) = killed_with_a_forgotten_topic(0);
    let flags = ["--voters", voters.as_str()];

    [1, 2].iter().for_each(|id| cluster.start(*id, &flags));
    health_says(&cluster, &[1, 2], "these voters: 3. Start them");

    cluster.start(3, &flags);
    cluster.in_sync(&THREE);
    assert!(cluster.quipu(&THREE, &["topic", "list"]).text.contains(TOPIC));
}

#[test]
fn late_broker_keeps_the_records_that_two_disks_have_lost() {
    let (mut cluster, voters) = crashed_with_two_short_logs("quipu.voter.crash.wait.ms=0");
    let flags = ["--voters", voters.as_str()];
    THREE.iter().for_each(|id| forget_high_watermarks(&cluster.home(*id)));

    [1, 2].iter().for_each(|id| cluster.start(*id, &flags));
    write(&cluster.bootstrap(&[1, 2]), TOPIC, 1..2);
    cluster.start(3, &flags);
    cluster.in_sync(&THREE);

    let kept = "00000000000000000001-00000000000000000005.diverged";
    let bytes = fs::read(first_segment(&cluster.home(3)).with_file_name(kept))
        .expect("the records are kept");
    assert!(position_of(&bytes, "record 4").is_some());

    assert_names_the_lost_records(&cluster.log(3), kept);
    assert!(cluster.quipu(&THREE, &["cluster", "health"]).text.contains(kept));
}

#[test]
fn health_names_committed_records_that_the_leader_lacks() {
    let (mut cluster, voters) = crashed_with_two_short_logs("quipu.voter.crash.wait.ms=0");
    let flags = ["--voters", voters.as_str()];
    [1, 2].iter().for_each(|id| forget_high_watermarks(&cluster.home(*id)));

    [1, 2].iter().for_each(|id| cluster.start(*id, &flags));
    write(&cluster.bootstrap(&[1, 2]), TOPIC, 1..2);
    cluster.start(3, &flags);
    health_says(
        &cluster,
        &THREE,
        "the cluster has lost acknowledged records. On broker 3, orders-0",
    );

    cluster.stop(3);
    let segment = first_segment(&cluster.home(3));
    let saved = cluster.home(3).with_file_name("saved");
    fs::rename(segment.parent().expect("the log"), saved).expect("the directory can be moved");
    cluster.start(3, &flags);
    cluster.healthy(&THREE);
}

#[test]
fn stored_high_watermark_shows_the_loss_after_further_restarts() {
    let (mut cluster, voters) = crashed_with_two_short_logs("quipu.voter.crash.wait.ms=0");
    let flags = ["--voters", voters.as_str()];
    forget_high_watermarks(&cluster.home(1));

    [1, 2].iter().for_each(|id| cluster.start(*id, &flags));
    writes_nothing(&cluster.bootstrap(&[1, 2]), TOPIC);
    cluster.stop(2);
    cluster.start(2, &flags);
    writes_nothing(&cluster.bootstrap(&[1, 2]), TOPIC);

    cluster.start(3, &flags);
    cluster.in_sync(&THREE);
    has(&cluster.bootstrap(&THREE), TOPIC, 0..5);
}

#[test]
fn damaged_tail_shows_that_the_other_log_has_lost_records() {
    let (mut cluster, voters) = crashed_with_two_short_logs("quipu.voter.crash.wait.ms=0");
    THREE.iter().for_each(|id| forget_high_watermarks(&cluster.home(*id)));
    fs::copy(first_segment(&cluster.home(3)), first_segment(&cluster.home(2)))
        .expect("the log can be copied");
    damage_second_record(&cluster.home(2));

    assert_waits_for_the_intact_broker(&mut cluster, &voters);
}

/// Starts brokers 1 and 2, and broker 3 only once they wait for it. No record may be lost.
fn assert_waits_for_the_intact_broker(cluster: &mut ManualCluster, voters: &str) {
    let flags = ["--voters", voters];

    [1, 2].iter().for_each(|id| cluster.start(*id, &flags));
    until("the controller names the broker that it waits for", PATIENCE, || {
        [1, 2].iter().any(|id| cluster.log(*id).contains("records that are still on broker 3"))
    });

    cluster.start(3, &flags);
    cluster.in_sync(&THREE);
    has(&cluster.bootstrap(&THREE), TOPIC, 0..5);
}

#[test]
fn crashed_voters_say_whom_they_wait_for() {
    let (mut cluster, voters) = crashed_with_two_short_logs("quipu.voter.crash.wait.ms=2147483647");
    let flags = ["--voters", voters.as_str()];

    [1, 2].iter().for_each(|id| cluster.start(*id, &flags));
    health_says(&cluster, &[1, 2], "these voters: 3. Start them");

    cluster.start(3, &flags);
    cluster.in_sync(&THREE);
    has(&cluster.bootstrap(&THREE), TOPIC, 0..5);
}

#[test]
fn voter_with_a_topic_that_its_metadata_lacks_waits_for_the_intact_one() {
    let (mut cluster, voters) = killed_with_a_forgotten_topic(5);
    let flags = ["--voters", voters.as_str()];
    forget_synced_ends(&cluster.home(1));

    [1, 2].iter().for_each(|id| cluster.start(*id, &flags));
    health_says(&cluster, &[1, 2], "these voters: 3. Start them");

    cluster.start(3, &flags);
    cluster.in_sync(&THREE);
    has(&cluster.bootstrap(&THREE), TOPIC, 0..5);
}

#[test]
fn voter_without_metadata_names_the_broker_to_recover_from() {
    let (mut cluster, voters) = three(&["broker.session.timeout.ms=3000"]);
    let flags = ["--voters", voters.as_str()];
    [1, 2].iter().for_each(|id| cluster.stop(*id));
    cluster.process(3).kill();
    fs::write(first_segment_of(&cluster.home(1), METADATA), [])
        .expect("the segment can be emptied");

    [1, 2].iter().for_each(|id| cluster.start(*id, &flags));
    health_says(&cluster, &[1, 2], "start broker 2 once with --recover-quorum");
}

/// Returns three brokers that are down, and their voters. Brokers 1 and 3 have created a topic with
/// so many records, and the metadata log of broker 1 has lost it.
fn killed_with_a_forgotten_topic(records: usize) -> (ManualCluster, String) {
    let (mut cluster, voters) =
        three(&["broker.session.timeout.ms=3000", "quipu.voter.crash.wait.ms=0"]);
    cluster.stop(2);

    let running = cluster.bootstrap(&[1, 3]);
    Admin::new(&running).create_placed(TOPIC, &[&[1, 3]], &[]).expect("a new topic is created");
    write_one_by_one(&running, records);

    [1, 3].iter().for_each(|id| cluster.process(*id).pause());
    [1, 3].iter().for_each(|id| cluster.process(*id).kill());
    forget_the_topic(&cluster.home(1));

    (cluster, voters)
}

/// As [`killed_with_two_short_logs`], but both disks have also forgotten how far they were synced.
fn crashed_with_two_short_logs(config: &str) -> (ManualCluster, String) {
    let (cluster, voters) = killed_with_two_short_logs(config);
    [1, 2].iter().for_each(|id| forget_synced_ends(&cluster.home(*id)));

    (cluster, voters)
}

/// Returns three killed brokers and their voters. All have stored that five records are committed,
/// but the logs of brokers 1 and 2 have only the first one.
fn killed_with_two_short_logs(config: &str) -> (ManualCluster, String) {
    let (mut cluster, voters) = three(&["broker.session.timeout.ms=3000", config]);
    let all = cluster.bootstrap(&THREE);
    Admin::new(&all).create_placed(TOPIC, &[&THREE], &[]).expect("a new topic is created");
    cluster.in_sync(&THREE);
    write_one_by_one(&all, 5);

    // The file ends with the high watermark of the only partition, which is encoded as twice its
    // value.
    let stored = |id: &i32| fs::read(cluster.home(*id).join(HIGH_WATERMARKS)).unwrap_or_default();
    let has_stored = |id: &i32| stored(id).ends_with(&[10]);
    until("the high watermarks are stored", PATIENCE, || THREE.iter().all(has_stored));

    THREE.iter().for_each(|id| cluster.process(*id).pause());
    THREE.iter().for_each(|id| cluster.process(*id).kill());
    [1, 2].iter().for_each(|id| forget_all_but_the_first_record(&cluster.home(*id)));

    (cluster, voters)
}

pub(crate) fn health_says(cluster: &ManualCluster, ids: &[i32], text: &str) {
    until(&format!("health says: {text}"), PATIENCE, || {
        // Without a quorum, the command takes its whole timeout.
        let told = cluster.quipu(ids, &["cluster", "health", "--timeout", "5"]);
        told.code != 0 && in_one_line(&told.text).contains(text)
    });
}

/// Removes the high watermarks, as a power loss may.
fn forget_high_watermarks(home: &Path) {
    fs::remove_file(home.join(HIGH_WATERMARKS)).expect("the file can be removed");
}

/// Removes the synced ends, as a power loss may.
fn forget_synced_ends(home: &Path) {
    fs::remove_file(home.join(SYNCED_ENDS)).expect("the file can be removed");
}

/// Shortens the log to its first batch, so that it looks as if nothing else was ever written.
pub(crate) fn forget_all_but_the_first_record(home: &Path) {
    let segment = first_segment(home);
    let bytes = fs::read(&segment).expect("the first segment");

    forget_the_journal(home);
    fs::write(&segment, &bytes[..first_batch_size(&bytes)]).expect("the segment can be written");
}

/// Shortens the metadata log to the batches before the one that creates the topic.
fn forget_the_topic(home: &Path) {
    let segment = first_segment_of(home, METADATA);
    let bytes = fs::read(&segment).expect("the metadata log");
    let created_at = position_of(&bytes, TOPIC).expect("the metadata names the topic");

    let mut kept = 0;
    while kept + first_batch_size(&bytes[kept..]) <= created_at {
        kept += first_batch_size(&bytes[kept..]);
    }
    fs::write(&segment, &bytes[..kept]).expect("the segment can be written");
}

fn first_batch_size(bytes: &[u8]) -> usize {
    // A batch begins with its base offset, and the length of what follows that length.
    12 + u32::from_be_bytes(bytes[8..12].try_into().expect("four bytes")) as usize
}
