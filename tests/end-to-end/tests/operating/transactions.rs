//! Shows the transactions of a cluster, and aborts one that hangs.

use quipu_end_to_end::kafka::{PATIENCE, config};
use quipu_end_to_end::manual_cluster::ManualCluster;
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};

use super::{THREE, done};

/// Begins a transaction with one record of the topic orders.
fn begin(cluster: &ManualCluster, id: &str) -> BaseProducer {
    let producer: BaseProducer = config(&cluster.bootstrap(&[1]), &[("transactional.id", id)])
        .create()
        .expect("valid configs");
    producer.init_transactions(PATIENCE).expect("the coordinator answers");
    producer.begin_transaction().expect("no transaction is open");
    producer
        .send(BaseRecord::<(), str>::to("orders").partition(0).payload("v"))
        .expect("the queue has room");
    producer.flush(PATIENCE).expect("the record is acknowledged");
    producer
}

#[test]
fn only_a_transaction_that_hangs_is_aborted() {
    let mut cluster = ManualCluster::new(3, &["default.replication.factor=3"]);
    cluster.start_voters(&THREE);
    done(&cluster, &["topic", "create", "orders"]);
    begin(&cluster, "done").commit_transaction(PATIENCE).expect("the transaction is committed");
    let _open = begin(&cluster, "open");
    let all = done(&cluster, &["txn", "list"]);
    assert!(all.contains("CompleteCommit") && all.contains("Ongoing"), "{all}");
    for filter in [&["--state", "ongoing"][..], &["--longer-than", "0.001"]] {
        let listed = done(&cluster, &[&["txn", "list", "--format", "json"], filter].concat());
        assert!(
            listed.contains(r#""transactional_id":"open""#) && !listed.contains("done"),
            "{listed}"
        );
    }
    let described = done(&cluster, &["txn", "describe", "open"]);
    assert!(
        described.contains("state Ongoing") && described.ends_with("orders  0\n"),
        "{described}"
    );

    let abort = ["txn", "abort", "--topic", "orders", "--partition", "0"];
    let refused = cluster.quipu(&[1], &abort);
    assert!(refused.code == 1 && refused.text.contains("begin at 2 (producer"), "{refused:?}");
    let abort = [&abort[..], &["--start-offset", "2"]].concat();
    let refused = cluster.quipu(&[1], &abort);
    assert!(refused.code == 1 && refused.text.contains("does not hang"), "{refused:?}");
    let commit = [&["txn", "commit"], &abort[2..]].concat();
    let refused = cluster.quipu(&[1], &commit);
    assert!(refused.code == 1 && refused.text.contains("does not hang"), "{refused:?}");

    // The coordinator loses all transactions.
    done(&cluster, &["topic", "delete", "__transaction_state"]);
    let aborted = done(&cluster, &abort);
    assert!(aborted.starts_with("aborted the transaction at offset 2 of orders-0"), "{aborted}");
    let again = cluster.quipu(&[1], &abort);
    assert!(
        again.code == 1 && again.text.contains("no transaction is open in orders-0"),
        "{again:?}"
    );
}
