//! InitProducerId: new epochs, and the producers that they fence.

use super::*;
use crate::transaction::state::{LAST_EPOCH, Verdict};

fn init(w: &mut World, sender: Producer) -> Result<Producer, ErrorCode> {
    let response = w.init("x", Some(sender));
    let given = Producer { id: ProducerId(response.producer_id), epoch: response.producer_epoch };
    if response.error_code == ErrorCode::NONE { Ok(given) } else { Err(response.error_code) }
}

#[test]
fn a_new_producer_fences_the_previous_one() {
    let mut w = World::new();
    let a = w.producer("x");
    let b = w.producer("x");
    assert_eq!((a.epoch, b), (0, Producer { epoch: 1, ..a }));
    assert_eq!(w.add("x", a, &[0]), ErrorCode::PRODUCER_FENCED);
    assert_eq!(
        w.end(1, "x", a, true).error_code,
        ErrorCode::INVALID_PRODUCER_EPOCH,
        "as old clients know it"
    );
    assert_eq!(w.end(V2, "x", a, true).error_code, ErrorCode::PRODUCER_FENCED);
    assert_eq!(init(&mut w, a), Err(ErrorCode::PRODUCER_FENCED));
    assert_ne!(w.producer("y").id, a.id);
}

#[test]
fn a_new_producer_waits_until_the_ongoing_transaction_is_aborted() {
    let mut w = World::new();
    let a = w.producer("x");
    w.add("x", a, &[0]);
    for _ in 0..2 {
        assert_eq!(w.init("x", None).error_code, ErrorCode::CONCURRENT_TRANSACTIONS);
    }
    assert_eq!(w.markers.len(), 1, "the transaction is aborted once");
    assert_eq!((w.markers[0].verdict, w.markers[0].producer.epoch), (Verdict::Abort, a.epoch + 1));
    assert_eq!(w.end(V2, "x", a, true).error_code, ErrorCode::PRODUCER_FENCED);
    w.write_markers();
    assert_eq!(w.producer("x"), Producer { epoch: a.epoch + 2, ..a });
}

#[test]
fn a_producer_renews_its_epoch_and_a_retry_gets_the_same() {
    let mut w = World::new();
    let a = w.producer("x");
    let b = init(&mut w, a).unwrap();
    assert_eq!(b, Producer { epoch: a.epoch + 1, ..a });
    assert_eq!(init(&mut w, a), Ok(b), "the response was lost");
    w.fail_over();
    assert_eq!(init(&mut w, a), Ok(b), "the new coordinator knows it too");
    let c = w.producer("x");
    assert_eq!(init(&mut w, b), Err(ErrorCode::PRODUCER_FENCED));
    assert_eq!(init(&mut w, c), Ok(Producer { epoch: c.epoch + 1, ..c }));
}

#[test]
fn a_fenced_producer_does_not_abort_the_transaction_of_its_successor() {
    let mut w = World::new();
    let a = w.producer("x");
    let b = w.producer("x");
    w.add("x", b, &[0]);
    assert_eq!(init(&mut w, a), Err(ErrorCode::PRODUCER_FENCED));
    assert_eq!(w.state("x"), "Ongoing");
}

#[test]
fn a_producer_that_renews_its_epoch_aborts_its_own_transaction_first() {
    let mut w = World::new();
    let a = w.producer("x");
    w.add("x", a, &[0]);
    assert_eq!(init(&mut w, a), Err(ErrorCode::CONCURRENT_TRANSACTIONS));
    w.write_markers();
    assert_eq!(init(&mut w, a), Ok(Producer { epoch: a.epoch + 1, ..a }));
}

#[test]
fn a_new_producer_id_follows_the_last_epoch_and_a_retry_gets_the_same() {
    let mut w = World::new();
    let mut a = w.producer("x");
    while a.epoch < LAST_EPOCH {
        a = init(&mut w, a).unwrap();
    }
    let b = init(&mut w, a).unwrap();
    assert_eq!((b.epoch, b.id != a.id), (0, true));
    assert_eq!(init(&mut w, a), Ok(b));
}

#[test]
fn a_fence_after_the_last_epoch_leads_to_a_new_producer_id() {
    let mut w = World::new();
    let mut a = w.producer("x");
    while a.epoch < LAST_EPOCH {
        a = w.producer("x");
    }
    w.add("x", a, &[0]);
    w.pass(80_000);
    assert_eq!(w.write_markers()[0].producer.epoch, i16::MAX);
    let beyond = Producer { epoch: i16::MAX, ..a };
    assert_eq!(
        w.add("x", beyond, &[0]),
        ErrorCode::PRODUCER_FENCED,
        "no producer ever gets this epoch"
    );
    assert_eq!(w.end(V2, "x", beyond, false).error_code, ErrorCode::PRODUCER_FENCED);
    let b = w.producer("x");
    assert_eq!((b.epoch, b.id != a.id), (0, true));
}

#[test]
fn a_new_producer_gets_a_new_id_for_a_doubted_one() {
    let mut w = World::new();
    let a = w.producer("x");
    w.transactions.trust_producer_ids(ProducerId(a.id.0 + 1));

    let b = w.producer("x");
    assert_eq!((b.epoch, b.id > a.id), (0, true));
    assert_eq!(init(&mut w, a), Err(ErrorCode::PRODUCER_FENCED));
    assert_eq!(w.producer("x"), Producer { epoch: 1, ..b }, "the new id is trusted");
}

#[test]
fn invalid_requests_are_refused() {
    let mut w = World::new();
    let request = |id: Option<&str>, timeout, producer_id| InitProducerIdRequest {
        transactional_id: id.map(str::to_owned),
        transaction_timeout_ms: timeout,
        producer_id,
        producer_epoch: -1,
    };
    for (request, expected) in [
        (request(None, 1000, -1), ErrorCode::INVALID_REQUEST),
        (request(Some(""), 1000, -1), ErrorCode::INVALID_REQUEST),
        (request(Some("x"), 1000, 5), ErrorCode::INVALID_REQUEST),
        (request(Some("x"), 0, -1), ErrorCode::INVALID_TRANSACTION_TIMEOUT),
        (request(Some("x"), 900_001, -1), ErrorCode::INVALID_TRANSACTION_TIMEOUT),
    ] {
        let to = w.caller();
        let outcome = w.transactions.init_producer_id(
            w.now,
            to,
            VersionFlags::of(ApiKey::InitProducerId, 5),
            request,
        );
        let Response::InitProducerId(response) = &outcome.decision.replies[0].response else {
            panic!()
        };
        assert_eq!(response.error_code, expected);
    }
    assert!(w.log.is_empty());
}

#[test]
fn ids_and_waiting_requests_are_limited() {
    let config =
        TransactionConfig { max_ids_per_shard: 2, max_waiting: 1, ..TransactionConfig::default() };
    let mut w = World::with(config);
    let request = |id: &str| InitProducerIdRequest {
        transactional_id: Some(id.into()),
        transaction_timeout_ms: 1000,
        ..Default::default()
    };
    let version_flags = VersionFlags::of(ApiKey::InitProducerId, 5);
    let first = w.caller();
    let second = w.caller();
    let outcome = w.transactions.init_producer_id(w.now, first, version_flags, request("a"));
    assert!(outcome.decision.replies.is_empty(), "it waits for a producer id");
    let outcome = w.transactions.init_producer_id(w.now, second, version_flags, request("b"));
    assert_eq!(outcome.decision.replies.len(), 1);
    assert_eq!(w.transactions.no_producer_ids().len(), 1);
    w.producer("a");
    w.producer("b");
    assert_eq!(w.init("c", None).error_code, ErrorCode::COORDINATOR_NOT_AVAILABLE);
    assert_eq!(w.producer("a").epoch, 1);
}
