//! AddPartitionsToTxn and AddOffsetsToTxn, from clients and from brokers, and the lists of
//! transactions.

use quipu_protocol::wire::messages::add_offsets_to_txn::AddOffsetsToTxnRequest;
use quipu_protocol::wire::messages::list_transactions::ListTransactionsRequest;

use super::*;

fn asked(
    id: &str,
    sender: Producer,
    verify_only: bool,
    partitions: &[i32],
) -> ap::AddPartitionsToTxnTransaction {
    ap::AddPartitionsToTxnTransaction {
        transactional_id: id.into(),
        producer_id: sender.id.0,
        producer_epoch: sender.epoch,
        verify_only,
        topics: vec![topic("t", partitions)],
    }
}

/// Sends a request of a broker, and returns the errors of each transaction.
fn batch(
    w: &mut World,
    version: i16,
    transactions: Vec<ap::AddPartitionsToTxnTransaction>,
) -> Vec<Vec<ErrorCode>> {
    let response =
        w.add_in(version, ap::AddPartitionsToTxnRequest { transactions, ..Default::default() });
    let errors = |result: &ap::AddPartitionsToTxnResult| {
        let partitions = result.topic_results.iter().flat_map(|t| &t.results_by_partition);
        partitions.map(|p| p.partition_error_code).collect()
    };
    response.results_by_transaction.iter().map(errors).collect()
}

#[test]
fn brokers_add_partitions_to_several_transactions_at_once() {
    let mut w = World::new();
    let a = w.producer("x");
    let b = w.producer("y");
    let zombie = Producer { epoch: 7, ..b };
    let errors = batch(
        &mut w,
        5,
        vec![
            asked("x", a, false, &[0, 1]),
            asked("y", zombie, false, &[0]),
            asked("x", a, false, &[2]),
        ],
    );
    assert_eq!(errors[0], [ErrorCode::NONE; 2]);
    assert_eq!(errors[1], [ErrorCode::PRODUCER_FENCED]);
    assert_eq!(errors[2], [ErrorCode::INVALID_REQUEST], "an id may occur once");
    assert_eq!(w.describe("x").topics[0].partitions, [0, 1]);
}

#[test]
fn verification_adds_nothing_and_fails_outside_the_transaction() {
    let mut w = World::new();
    let a = w.producer("x");
    let verify =
        |w: &mut World, version| batch(w, version, vec![asked("x", a, true, &[0, 1])]).remove(0);
    assert_eq!(verify(&mut w, 5), [ErrorCode::TRANSACTION_ABORTABLE; 2]);
    w.add("x", a, &[1]);
    assert_eq!(verify(&mut w, 5), [ErrorCode::TRANSACTION_ABORTABLE, ErrorCode::NONE]);
    assert_eq!(verify(&mut w, 4), [ErrorCode::INVALID_TXN_STATE, ErrorCode::NONE]);
    w.end(V1, "x", a, true);
    assert_eq!(verify(&mut w, 5), [ErrorCode::CONCURRENT_TRANSACTIONS; 2]);
    w.write_markers();
    assert_eq!(verify(&mut w, 5), [ErrorCode::TRANSACTION_ABORTABLE; 2], "a late record stays out");
}

#[test]
fn no_partition_is_added_if_one_does_not_exist() {
    let mut w = World::new();
    let a = w.producer("x");
    let request = ap::AddPartitionsToTxnRequest {
        v3_and_below_transactional_id: "x".into(),
        v3_and_below_producer_id: a.id.0,
        v3_and_below_producer_epoch: a.epoch,
        v3_and_below_topics: vec![topic("t", &[0, 10]), topic("missing", &[0])],
        ..Default::default()
    };
    let response = w.add_in(3, request);
    let partitions =
        response.results_by_topic_v3_and_below.iter().flat_map(|t| &t.results_by_partition);
    let errors: Vec<ErrorCode> = partitions.map(|p| p.partition_error_code).collect();
    let unknown = ErrorCode::UNKNOWN_TOPIC_OR_PARTITION;
    assert_eq!(errors, [ErrorCode::OPERATION_NOT_ATTEMPTED, unknown, unknown]);
    assert_eq!(w.state("x"), "Empty");
}

#[test]
fn a_partition_that_is_in_the_transaction_needs_no_further_record() {
    let mut w = World::new();
    let a = w.producer("x");
    w.add("x", a, &[0, 1]);
    let before = w.log.len();
    assert_eq!(w.add("x", a, &[1]), ErrorCode::NONE);
    assert_eq!(w.log.len(), before);
    assert_eq!(
        w.add("x", Producer { id: ProducerId(1), ..a }, &[1]),
        ErrorCode::INVALID_PRODUCER_ID_MAPPING
    );
    assert_eq!(w.add("none", a, &[1]), ErrorCode::INVALID_PRODUCER_ID_MAPPING);
}

#[test]
fn a_transaction_larger_than_a_record_is_refused() {
    let mut w =
        World::with(TransactionConfig { max_message_bytes: 220, ..TransactionConfig::default() });
    let a = w.producer("x");
    assert_eq!(w.add("x", a, &[0]), ErrorCode::NONE);
    let all: Vec<i32> = (0..10).chain(0..10).collect();
    assert_eq!(w.add("x", a, &all), ErrorCode::NONE, "repeated partitions count once");
    let many: Vec<ap::AddPartitionsToTxnTopic> =
        (0..9).map(|number| topic(&format!("long-topic-name-{number}"), &[0])).collect();
    let request = ap::AddPartitionsToTxnTransaction { topics: many, ..asked("x", a, false, &[]) };
    assert_eq!(batch(&mut w, 5, vec![request])[0][0], ErrorCode::MESSAGE_TOO_LARGE);
    assert_eq!(w.describe("x").topics.len(), 1);
}

#[test]
fn the_partition_of_a_groups_offsets_gets_a_marker() {
    let mut w = World::new();
    let a = w.producer("x");
    let request = AddOffsetsToTxnRequest {
        transactional_id: "x".into(),
        producer_id: a.id.0,
        producer_epoch: a.epoch,
        group_id: "g".into(),
    };
    let to = w.caller();
    let stored_in = ("__consumer_offsets", 7);
    let outcome = w.transactions.add_offsets_to_txn(
        w.now,
        to,
        VersionFlags::of(ApiKey::AddOffsetsToTxn, 4),
        &request,
        stored_in,
    );
    w.absorb(outcome);
    w.end(V1, "x", a, true);
    assert_eq!(
        w.markers[0].partitions,
        Partitions::from([("__consumer_offsets".into(), [7].into())])
    );
}

#[test]
fn transactions_are_listed_by_state_producer_duration_and_id() {
    let mut w = World::new();
    let a = w.producer("x");
    let b = w.producer("y");
    w.add("x", a, &[0]);
    w.pass(5_000);
    w.add("y", b, &[0]);
    w.producer("z");
    let mut list = |request: ListTransactionsRequest| {
        let to = w.caller();
        let filter = w.transactions.id_filter(&request);
        let outcome = w.transactions.list(w.now, to.into(), &request, filter);
        let Response::ListTransactions(response) = &outcome.decision.replies[0].response else {
            panic!()
        };
        let ids: Vec<String> = response
            .transaction_states
            .iter()
            .map(|state| state.transactional_id.clone())
            .collect();
        (ids.concat(), response.unknown_state_filters.len())
    };
    let all = ListTransactionsRequest::default;
    let states = |name: &str| ListTransactionsRequest { state_filters: vec![name.into()], ..all() };
    assert_eq!(list(all()), ("xyz".into(), 0));
    assert_eq!(
        list(ListTransactionsRequest { transactional_id_pattern: Some("y".into()), ..all() }),
        ("y".into(), 0)
    );
    assert_eq!(list(states("Ongoing")), ("xy".into(), 0));
    assert_eq!(list(states("ongoing")), (String::new(), 1));
    let of = ListTransactionsRequest { producer_id_filters: vec![b.id.0], ..all() };
    assert_eq!(list(of), ("y".into(), 0));
    assert_eq!(list(ListTransactionsRequest { duration_filter: 1_000, ..all() }), ("x".into(), 0));
}
