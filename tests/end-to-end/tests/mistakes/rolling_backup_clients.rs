//! Transactions and groups after the restore of a rolling backup, in which the logs of the
//! coordinators and of the partitions are from different times.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use quipu_end_to_end::kafka::{PATIENCE, Record, Sender, read, send, sender};
use quipu_end_to_end::manual_cluster::ManualCluster;
use rdkafka::Offset;
use rdkafka::producer::Producer;

use super::backups::{back_up, restore};
use super::forgetful_disks::health_says;
use super::{SHORT_RECOVERY, THREE, create, done, has, log_says, three, write};

const TOPIC: &str = "orders";

/// The broker that has the only replica of each coordinator's log.
const COORDINATOR: i32 = 1;
/// The broker that has the only replica of the topic.
const LEADER: i32 = 2;
/// The broker that only votes.
const VOTER: i32 = 3;

#[test]
fn new_producer_is_not_taken_for_one_that_the_coordinator_forgot() {
    let (mut cluster, voters) = start_cluster();
    commit(&transactional(&cluster), "first");

    take_backup(&mut cluster, &voters, COORDINATOR);
    commit(&transactional(&cluster), "second");
    [LEADER, VOTER].iter().for_each(|id| take_backup(&mut cluster, &voters, *id));

    restore(&mut cluster, &voters);
    cluster.healthy(&THREE);
    commit(&transactional(&cluster), "third");

    assert_committed(&cluster, &["first", "second", "third"]);
}

#[test]
fn health_names_a_transaction_that_the_coordinator_forgot() {
    let (mut cluster, voters) = start_cluster();
    commit(&transactional(&cluster), "first");

    take_backup(&mut cluster, &voters, COORDINATOR);
    let producer = transactional(&cluster);
    begin(&producer, "aborted");
    take_backup(&mut cluster, &voters, LEADER);
    producer.abort_transaction(PATIENCE).expect("the transaction is aborted");
    take_backup(&mut cluster, &voters, VOTER);

    restore(&mut cluster, &voters);
    let abort = "txn abort --topic orders --partition 0 --start-offset 2";
    health_says(&cluster, &THREE, abort);

    // This commit must not include the forgotten transaction.
    commit(&transactional(&cluster), "second");
    follow_advice(&cluster, abort);
    assert_committed(&cluster, &["first", "second"]);
}

#[test]
fn restored_commit_spares_a_later_transaction() {
    let (mut cluster, voters) = start_cluster();
    let producer = transactional(&cluster);
    begin(&producer, "first");
    back_up_coordinator_in_commit(&mut cluster, &voters, &producer);

    begin(&producer, "aborted");
    take_backup(&mut cluster, &voters, LEADER);
    producer.abort_transaction(PATIENCE).expect("the transaction is aborted");
    take_backup(&mut cluster, &voters, VOTER);

    restore(&mut cluster, &voters);
    health_says(&cluster, &THREE, "txn abort --topic orders --partition 0 --start-offset 2");
    follow_advice(&cluster, "txn abort --topic orders --partition 0 --start-offset 2");

    commit(&transactional(&cluster), "second");
    assert_committed(&cluster, &["first", "second"]);
}

#[test]
fn restored_commit_spares_an_earlier_transaction() {
    let (mut cluster, voters) = start_cluster();
    let producer = transactional(&cluster);
    begin(&producer, "aborted");
    take_backup(&mut cluster, &voters, LEADER);
    producer.abort_transaction(PATIENCE).expect("the transaction is aborted");

    begin(&producer, "after the copy");
    back_up_coordinator_in_commit(&mut cluster, &voters, &producer);
    take_backup(&mut cluster, &voters, VOTER);

    restore(&mut cluster, &voters);
    health_says(&cluster, &THREE, "txn abort --topic orders --partition 0 --start-offset 0");
    follow_advice(&cluster, "txn abort --topic orders --partition 0 --start-offset 0");

    commit(&transactional(&cluster), "second");
    assert_committed(&cluster, &["second"]);
}

#[test]
fn restored_commit_ends_its_own_transaction_with_old_timestamps() {
    let (mut cluster, voters) = start_cluster();
    let producer = transactional(&cluster);
    let an_hour_ago = SystemTime::now() - Duration::from_hours(1);
    let stamp = an_hour_ago.duration_since(UNIX_EPOCH).ok().map(|it| it.as_millis() as i64);

    producer.begin_transaction().expect("no transaction is open");
    send(&producer, TOPIC, &Record { stamp, ..Record::of(0, "first") }, 0);
    producer.flush(PATIENCE).expect("the record is acknowledged");

    take_backup(&mut cluster, &voters, LEADER);
    back_up_coordinator_in_commit(&mut cluster, &voters, &producer);
    take_backup(&mut cluster, &voters, VOTER);

    restore(&mut cluster, &voters);
    cluster.healthy(&THREE);
    assert_committed(&cluster, &["first"]);
}

#[test]
fn operator_commits_a_transaction_that_the_coordinator_forgot() {
    check_commit_by_operator(take_backup);
}

/// The metadata does not change between the snapshots, so their restore needs no recovery of the quorum.
#[test]
fn health_names_a_transaction_after_snapshots() {
    check_commit_by_operator(|cluster, _, id| take_snapshot(cluster, id));
}

#[test]
fn commit_spares_an_earlier_transaction_after_snapshots() {
    let (mut cluster, voters) = start_cluster();
    let producer = transactional(&cluster);
    begin(&producer, "aborted");
    [LEADER, VOTER].iter().for_each(|id| take_snapshot(&mut cluster, *id));
    producer.abort_transaction(PATIENCE).expect("the transaction is aborted");

    begin(&producer, "after the copy");
    snapshot_coordinator_in_commit(&mut cluster, &producer);

    restore(&mut cluster, &voters);
    log_says(&mut cluster, LEADER, "the transaction at offset 0 stays open");
    health_says(&cluster, &THREE, "txn abort --topic orders --partition 0 --start-offset 0");
    follow_advice(&cluster, "txn abort --topic orders --partition 0 --start-offset 0");

    commit(&transactional(&cluster), "second");
    assert_committed(&cluster, &["second"]);
}

#[test]
fn commit_spares_a_later_transaction_after_snapshots() {
    let (mut cluster, voters) = start_cluster();
    let producer = transactional(&cluster);
    begin(&producer, "first");
    snapshot_coordinator_in_commit(&mut cluster, &producer);

    begin(&producer, "aborted");
    [LEADER, VOTER].iter().for_each(|id| take_snapshot(&mut cluster, *id));
    producer.abort_transaction(PATIENCE).expect("the transaction is aborted");

    restore(&mut cluster, &voters);
    health_says(&cluster, &THREE, "txn abort --topic orders --partition 0 --start-offset 2");
    follow_advice(&cluster, "txn abort --topic orders --partition 0 --start-offset 2");

    commit(&transactional(&cluster), "second");
    assert_committed(&cluster, &["first", "second"]);
}

/// Copies the coordinator before a transaction and the partition during it, and restores the copies.
fn check_commit_by_operator(copy: fn(&mut ManualCluster, &str, i32)) {
    let (mut cluster, voters) = start_cluster();
    let producer = transactional(&cluster);
    copy(&mut cluster, &voters, COORDINATOR);

    begin(&producer, "first");
    [LEADER, VOTER].iter().for_each(|id| copy(&mut cluster, &voters, *id));
    producer.commit_transaction(PATIENCE).expect("the transaction is committed");

    restore(&mut cluster, &voters);
    health_says(&cluster, &THREE, "txn commit --topic orders --partition 0 --start-offset 0");
    follow_advice(&cluster, "txn commit --topic orders --partition 0 --start-offset 0");

    commit(&transactional(&cluster), "second");
    assert_committed(&cluster, &["first", "second"]);
}

#[test]
fn health_names_a_group_that_would_skip_records() {
    let (mut cluster, voters) = start_cluster();
    let bootstrap = cluster.bootstrap(&THREE);
    write(&bootstrap, TOPIC, 0..10);

    take_backup(&mut cluster, &voters, LEADER);
    write(&bootstrap, TOPIC, 1000..1010);
    done(&cluster, &THREE, &["group", "reset-offsets", "billing", "--topic", TOPIC, "--to", "20"]);
    [COORDINATOR, VOTER].iter().for_each(|id| take_backup(&mut cluster, &voters, *id));

    restore(&mut cluster, &voters);
    let reset = "group reset-offsets billing --topic orders --partition 0 --to 10";
    health_says(&cluster, &THREE, reset);

    follow_advice(&cluster, reset);
    write(&bootstrap, TOPIC, 10..20);
    has(&bootstrap, TOPIC, 0..20);
}

fn start_cluster() -> (ManualCluster, String) {
    // With higher factors, the balancer would soon give every broker the coordinators' logs.
    let (cluster, voters) = three(&[
        SHORT_RECOVERY,
        "offsets.topic.replication.factor=1",
        "transaction.state.log.replication.factor=1",
    ]);

    create(&cluster, "__transaction_state", &[COORDINATOR]);
    create(&cluster, "__consumer_offsets", &[COORDINATOR]);
    create(&cluster, TOPIC, &[LEADER]);
    (cluster, voters)
}

fn take_backup(cluster: &mut ManualCluster, voters: &str, id: i32) {
    cluster.stop(id);
    back_up(cluster, id);
    cluster.start(id, &["--voters", voters]);
    cluster.in_sync(&THREE);
}

/// Copies the directory of a running broker at one moment.
fn take_snapshot(cluster: &mut ManualCluster, id: i32) {
    cluster.process(id).pause();
    back_up(cluster, id);
    cluster.process(id).resume();
}

/// Commits the open transaction, and copies the coordinator before the partition has its marker.
fn back_up_coordinator_in_commit(cluster: &mut ManualCluster, voters: &str, producer: &Sender) {
    cluster.stop(LEADER);
    producer.commit_transaction(PATIENCE).expect("the commit is decided");

    cluster.process(COORDINATOR).kill();
    back_up(cluster, COORDINATOR);

    [COORDINATOR, LEADER].iter().for_each(|id| cluster.start(*id, &["--voters", voters]));
    cluster.in_sync(&THREE);
}

/// Commits the open transaction, and takes the coordinator's snapshot before the marker is written.
fn snapshot_coordinator_in_commit(cluster: &mut ManualCluster, producer: &Sender) {
    cluster.process(LEADER).pause();
    producer.commit_transaction(PATIENCE).expect("the commit is decided");

    take_snapshot(cluster, COORDINATOR);
    cluster.process(LEADER).resume();
}

/// Runs a command that health has suggested, after which the cluster must be healthy.
fn follow_advice(cluster: &ManualCluster, command: &str) {
    done(cluster, &THREE, &Vec::from_iter(command.split(' ')));
    cluster.healthy(&THREE);
}

fn transactional(cluster: &ManualCluster) -> Sender {
    let configs = [("transactional.id", "payments"), ("transaction.timeout.ms", "600000")];
    let (producer, _) = sender(&cluster.bootstrap(&THREE), &configs);

    producer.init_transactions(PATIENCE).expect("the coordinator answers");
    producer
}

fn begin(producer: &Sender, value: &str) {
    producer.begin_transaction().expect("no transaction is open");
    send(producer, TOPIC, &Record::of(0, value), 0);
    producer.flush(PATIENCE).expect("the record is acknowledged");
}

fn commit(producer: &Sender, value: &str) {
    begin(producer, value);
    producer.commit_transaction(PATIENCE).expect("the transaction is committed");
}

/// Panics unless a consumer with `read_committed`, which is librdkafka's default, reads these.
fn assert_committed(cluster: &ManualCluster, values: &[&str]) {
    let found = read(&cluster.bootstrap(&THREE), TOPIC, 0, Offset::Beginning, values.len());
    let found: Vec<Record> = found.into_iter().map(|(_, record)| record).collect();

    assert_eq!(found, Vec::from_iter(values.iter().map(|value| Record::of(0, *value))));
}
