//! Shows the transactions of a cluster, and aborts one that hangs.

use quipu_end_to_end::fleet::Fleet;
use quipu_end_to_end::kafka::{PATIENCE, config};
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};

use crate::{THREE, done};

/// Begins a transaction with one record of the topic orders.
fn begin(fleet: &Fleet, id: &str) -> BaseProducer {
    let producer: BaseProducer = config(&fleet.bootstrap(&[1]), &[("transactional.id", id)])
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
    let mut fleet = Fleet::new(3, &["default.replication.factor=3"]);
    let voters = fleet.voters(&THREE);
    THREE.iter().for_each(|id| fleet.start(*id, &["--voters", &voters]));
    fleet.in_sync(&THREE);
    done(&fleet, &["topic", "create", "orders"]);
    begin(&fleet, "done").commit_transaction(PATIENCE).expect("the transaction is committed");
    let _open = begin(&fleet, "open");
    let all = done(&fleet, &["txn", "list"]);
    assert!(all.contains("CompleteCommit") && all.contains("Ongoing"), "{all}");
    for filter in [&["--state", "ongoing"][..], &["--longer-than", "0.001"]] {
        let listed = done(&fleet, &[&["txn", "list", "--format", "json"], filter].concat());
        assert!(
            listed.contains(r#""transactional_id":"open""#) && !listed.contains("done"),
            "{listed}"
        );
    }
    let described = done(&fleet, &["txn", "describe", "open"]);
    assert!(
        described.contains("state Ongoing") && described.ends_with("orders  0\n"),
        "{described}"
    );

    let abort = ["txn", "abort", "--topic", "orders", "--partition", "0"];
    let refused = fleet.quipu(&[1], &abort);
    assert!(refused.code == 1 && refused.text.contains("begin at 2 (producer"), "{refused:?}");
    let abort = [&abort[..], &["--start-offset", "2"]].concat();
    let refused = fleet.quipu(&[1], &abort);
    assert!(refused.code == 1 && refused.text.contains("does not hang"), "{refused:?}");

    // The coordinator loses all transactions.
    done(&fleet, &["topic", "delete", "__transaction_state"]);
    let aborted = done(&fleet, &abort);
    assert!(aborted.starts_with("aborted the transaction at offset 2 of orders-0"), "{aborted}");
    let again = fleet.quipu(&[1], &abort);
    assert!(
        again.code == 1 && again.text.contains("no transaction is open in orders-0"),
        "{again:?}"
    );
}
