//! Commands that could change the outcome of a transaction in one of its partitions.

use quipu_end_to_end::kafka::{PATIENCE, Record, Sender, read, send, sender, until};
use quipu_end_to_end::manual_cluster::ManualCluster;
use rdkafka::Offset;
use rdkafka::producer::Producer;

use super::damaged_tail::TOPIC;
use super::forgetful_disks::forget_all_but_the_first_record;
use super::secured::{self, as_user, login};
use super::{create, single};

const ONE_COORDINATOR: &str = "transaction.state.log.num.partitions=1";

#[test]
fn transaction_that_the_user_may_not_see_is_not_aborted() {
    let mut cluster = ManualCluster::new(1, &[ONE_COORDINATOR]);
    secured::start(&mut cluster, 1, &[]);
    let allow = ["acl", "add", "--allow=operator", "--operation=all", "--topic=*", "--cluster"];
    as_admin(&cluster, &allow);
    as_admin(&cluster, &["topic", "create", TOPIC]);
    let producer = transactional(&cluster, &login("admin"));
    begin(&producer, "record 0");

    let abort = ["txn", "abort", "--topic", TOPIC, "--partition=0", "--start-offset=0"];
    let refused = as_user(&cluster, "operator", &abort);
    assert!(refused.code == 1 && refused.text.contains("may still run"), "{refused:?}");
    assert!(!refused.text.contains("--force"), "{refused:?}");

    producer.commit_transaction(PATIENCE).expect("the transaction is committed");
    until("the record is read as committed", PATIENCE, || {
        as_user(&cluster, "admin", &["consume", TOPIC, "--committed", "-e"])
            .text
            .contains("record 0")
    });
}

#[test]
fn health_does_not_judge_transactions_that_the_user_may_not_see() {
    let mut cluster = ManualCluster::new(1, &[ONE_COORDINATOR]);
    secured::start(&mut cluster, 1, &["--restored"]);
    as_admin(&cluster, &["topic", "create", TOPIC]);
    let producer = transactional(&cluster, &login("admin"));
    begin(&producer, "record 0");

    let is_checked_with = |acl: &[&str]| {
        as_admin(&cluster, &[&["acl", "add", "--allow=operator"], acl].concat());
        let told = as_user(&cluster, "operator", &["cluster", "health"]);

        let is_checked = !told.text.contains("not authorized to check the transactions");
        assert_eq!(told.code, i32::from(!is_checked), "{told:?}");
        is_checked
    };

    let describe = ["--operation=describe", "--operation=describe-configs"];
    assert!(!is_checked_with(&[&describe[..], &["--topic=*", "--cluster"]].concat()));
    assert!(!is_checked_with(&["--operation=read", "--topic=*"]));
    assert!(is_checked_with(&["--operation=describe", "--transactional-id=*"]));
}

#[test]
fn salvage_commits_no_aborted_record() {
    let mut cluster = single(&[ONE_COORDINATOR]);
    create(&cluster, TOPIC, &[1]);
    let producer = transactional(&cluster, &[]);
    begin(&producer, "aborted");
    producer.abort_transaction(PATIENCE).expect("the transaction is aborted");
    until("the marker is written", PATIENCE, || {
        cluster.quipu(&[1], &["txn", "list"]).text.contains("CompleteAbort")
    });

    cluster.stop(1);
    forget_all_but_the_first_record(&cluster.home(1));
    cluster.start(1, &["--salvage", "orders-0"]);
    cluster.in_sync(&[1]);

    begin(&producer, "committed");
    producer.commit_transaction(PATIENCE).expect("the transaction is committed");

    // librdkafka reads with read_committed by default.
    let first = read(&cluster.bootstrap(&[1]), TOPIC, 0, Offset::Beginning, 1).pop();
    assert_eq!(first.map(|(_, record)| record), Some(Record::of(0, "committed")));
}

fn as_admin(cluster: &ManualCluster, words: &[&str]) {
    let told = as_user(cluster, "admin", words);

    assert_eq!(told.code, 0, "{told:?}");
}

fn transactional(cluster: &ManualCluster, more: &[(&str, &str)]) -> Sender {
    let configs = [more, &[("transactional.id", "payments")]].concat();
    let (producer, _) = sender(&cluster.bootstrap(&[1]), &configs);

    producer.init_transactions(PATIENCE).expect("the coordinator answers");
    producer
}

/// Begins a transaction with one record.
fn begin(producer: &Sender, value: &str) {
    producer.begin_transaction().expect("no transaction is open");
    send(producer, TOPIC, &Record::of(0, value), 0);
    producer.flush(PATIENCE).expect("the record is acknowledged");
}
