//! Operator mistakes, repeated with real processes. None of them may lose an acknowledged record.

mod backups;
mod damaged_tail;
mod dead_voter;
mod empty_controller;
mod first_start;
mod forgetful_disks;
mod forgotten_voters;
mod kafka_configs;
mod missing_settings;
mod missing_volume;
mod missing_vote;
mod offline_logs;
mod old_backup;
mod old_copy;
mod partial_restore;
mod paused_majority;
mod put_back;
mod recovered_quorum;
mod restored_disk;
mod rolling_backup_clients;
mod secured;
mod set_aside;
mod several_disks;
mod torn_transactions;
mod unread_damage;
mod wrong_clock;

use quipu_end_to_end::kafka::{Admin, Delivery, Record, read, send_all};
use quipu_end_to_end::manual_cluster::ManualCluster;
use rdkafka::Offset;

/// The ids of the brokers that most of these tests start.
const THREE: [i32; 3] = [1, 2, 3];

/// Shortens the search of `--recover-quorum`, and still lets running nodes answer under load.
const SHORT_RECOVERY: &str = "quipu.quorum.recovery.wait.ms=5000";

/// Starts a single broker, and waits until it answers.
fn single(configs: &[&str]) -> ManualCluster {
    let mut cluster = ManualCluster::new(1, configs);
    cluster.start(1, &[]);
    cluster.in_sync(&[1]);
    cluster
}

/// Starts three brokers that are all voters, and waits until they form a cluster. Also returns the
/// value of `--voters`.
fn three(configs: &[&str]) -> (ManualCluster, String) {
    let mut cluster = ManualCluster::new(3, configs);
    let voters = cluster.start_voters(&THREE);
    cluster.elected_by(&THREE, &THREE);
    (cluster, voters)
}

/// Creates a topic with one partition on these brokers.
fn create(cluster: &ManualCluster, topic: &str, replicas: &[i32]) {
    let admin = Admin::new(&cluster.bootstrap(replicas));
    admin.create_placed(topic, &[replicas], &[]).expect("a new topic is created");
}

/// Runs a command that must succeed against these brokers.
fn done(cluster: &ManualCluster, ids: &[i32], words: &[&str]) {
    let told = cluster.quipu(ids, words);
    assert_eq!(told.code, 0, "{words:?}: {}", told.text);
}

/// Waits until a broker has logged a text since its last start.
fn log_says(cluster: &mut ManualCluster, id: i32, text: &str) {
    cluster.process(id).wait_until(text, |process| process.log().contains(text));
}

/// Returns numbered records for partition 0.
fn records(numbers: std::ops::Range<usize>) -> Vec<Record> {
    numbers.map(|number| Record::of(0, format!("record {number}"))).collect()
}

/// Writes numbered records to partition 0. All of them must be acknowledged.
fn write(bootstrap: &str, topic: &str, numbers: std::ops::Range<usize>) {
    let told = send_all(bootstrap, topic, &[("enable.idempotence", "true")], &records(numbers));
    let refused: Vec<&Delivery> = told.iter().filter(|delivery| delivery.is_err()).collect();
    assert!(refused.is_empty(), "{topic}: {} records are refused: {:?}", refused.len(), refused[0]);
}

/// Tries for some seconds to write one record. Panics if it is acknowledged.
fn writes_nothing(bootstrap: &str, topic: &str) {
    let patience = [("message.timeout.ms", "8000"), ("request.timeout.ms", "4000")];
    let told = send_all(bootstrap, topic, &patience, &[Record::of(0, "must not be acknowledged")]);
    assert!(told[0].is_err(), "{topic}: a record was acknowledged: {:?}", told[0]);
}

/// Panics unless partition 0 begins with these numbered records.
fn has(bootstrap: &str, topic: &str, numbers: std::ops::Range<usize>) {
    let wanted = records(numbers);
    let found = read(bootstrap, topic, 0, Offset::Beginning, wanted.len());
    let first = found.first().map(|(offset, _)| *offset);
    let count = found.len();
    let found: Vec<Record> = found.into_iter().map(|(_, record)| record).collect();
    assert!(
        found == wanted && first == Some(0),
        "{topic}: {} records were acknowledged, {count} were read, the first at {first:?}",
        wanted.len()
    );
}
