//! Leadership of a shard, the records in its log, and the state that survives.

use bytes::Bytes;

use super::*;
use crate::coordinator::Unreadable;
use crate::transaction::records::{read, read_key, removed, stored};
use crate::transaction::state::{Status, Transaction, Verdict};

#[test]
fn a_new_coordinator_sends_the_markers_of_all_prepared_transactions() {
    let mut w = World::new();
    for number in 0..250 {
        let id = format!("x{number}");
        let a = w.producer(&id);
        w.add(&id, a, &[number % 10]);
        w.end(V2, &id, a, number % 2 == 0);
    }
    let before = std::mem::take(&mut w.markers);
    w.fail_over();
    let key = |m: &Markers| (m.transactional_id.clone(), m.producer, m.verdict == Verdict::Commit);
    let mut expected: Vec<_> = before.iter().map(key).collect();
    expected.sort();
    assert_eq!(w.markers.iter().map(key).collect::<Vec<_>>(), expected);
    w.write_markers();
    assert_eq!((w.state("x0"), w.state("x249")), ("CompleteCommit".into(), "CompleteAbort".into()));
}

#[test]
fn requests_are_refused_while_a_shard_is_loading_or_led_elsewhere() {
    let mut w = World::new();
    let a = w.producer("x");
    w.transactions.resign(0);
    assert_eq!(w.init("x", None).error_code, ErrorCode::NOT_COORDINATOR);
    assert_eq!(w.add("x", a, &[0]), ErrorCode::NOT_COORDINATOR);
    w.transactions.shards.lead(0);
    assert_eq!(w.end(V2, "x", a, true).error_code, ErrorCode::COORDINATOR_LOAD_IN_PROGRESS);
    assert_eq!(w.describe("x").error_code, ErrorCode::COORDINATOR_LOAD_IN_PROGRESS);
}

#[test]
fn a_request_that_waits_for_a_producer_id_is_sent_to_the_new_coordinator() {
    let mut w = World::new();
    let request = InitProducerIdRequest {
        transactional_id: Some("x".into()),
        transaction_timeout_ms: 1000,
        ..Default::default()
    };
    let to = w.caller();
    let outcome = w.transactions.init_producer_id(
        w.now,
        to,
        VersionFlags::of(ApiKey::InitProducerId, 5),
        request,
    );
    assert!(outcome.decision.replies.is_empty());
    let answers = w.transactions.resign(0);
    let Response::InitProducerId(response) = &answers[0].response else { panic!() };
    assert_eq!(
        (response.error_code, w.transactions.wants_producer_id()),
        (ErrorCode::NOT_COORDINATOR, false)
    );
}

fn example() -> Transaction {
    Transaction {
        producer: Producer { id: ProducerId(5), epoch: 3 },
        previous_id: Some(ProducerId(4)),
        next_id: None,
        timeout_ms: 60_000,
        status: Status::Ongoing,
        partitions: Partitions::from([("t".into(), [1].into())]),
        updated: Timestamp(9),
        started: Some(Timestamp(8)),
        version: 2,
        begins: Vec::new(),
    }
}

#[test]
fn offsets_of_a_decision_are_one_more_tagged_field() {
    let decided = Transaction { begins: vec![Some(quipu_protocol::ids::Offset(3))], ..example() };
    let value = stored("x", &decided).value.unwrap();

    assert!(value.ends_with(b"\x90\x4e\x03\x01\x01\x06"), "{value:?}");
    assert_eq!(read(&value).ok(), Some(decided));
}

#[test]
fn a_transaction_is_stored_as_in_kafka() {
    let record = stored("x", &example());
    assert_eq!(&record.key[..], b"\0\0\0\x01x");
    let expected = [
        &b"\0\x01\0\0\0\0\0\0\0\x05\0\x03\0\0\xea\x60\x01"[..],
        b"\x02\x02t\x02\0\0\0\x01\0",
        b"\0\0\0\0\0\0\0\x09\0\0\0\0\0\0\0\x08",
        b"\x02\x00\x08\0\0\0\0\0\0\0\x04\x02\x02\0\x02",
    ]
    .concat();
    assert_eq!(record.value.as_deref(), Some(&expected[..]));
    assert_eq!(read_key(&record.key), Ok("x".into()));
    assert_eq!(read(&record.value.unwrap()), Ok(example()));
    assert_eq!((removed("x").key, removed("x").value), (record.key, None));
}

#[test]
fn a_value_without_tagged_fields_is_read() {
    let v0 = [
        &b"\0\0\0\0\0\0\0\0\0\x05\0\x03\0\0\xea\x60\x01\0\0\0\x01\0\x01t\0\0\0\x01\0\0\0\x01"[..],
        b"\0\0\0\0\0\0\0\x09\0\0\0\0\0\0\0\x08",
    ]
    .concat();
    let expected = Transaction { previous_id: None, version: 0, ..example() };
    assert_eq!(read(&Bytes::from(v0)), Ok(expected));
    let empty = b"\0\0\0\0\0\0\0\0\0\x05\0\x03\0\0\xea\x60\0\xff\xff\xff\xff\0\0\0\0\0\0\0\x09\xff\xff\xff\xff\xff\xff\xff\xff";
    let read = read(&Bytes::from_static(empty)).unwrap();
    assert_eq!((read.status, read.partitions.len(), read.started), (Status::Empty, 0, None));
}

#[test]
fn damaged_values_are_refused_or_read_without_panic() {
    let whole = stored("x", &example()).value.unwrap();
    for at in 0..whole.len() {
        assert!(read(&whole.slice(..at)).is_err(), "truncated to {at} bytes");
        for flip in [0x01, 0x80, 0xff] {
            let mut bent = whole.to_vec();
            bent[at] ^= flip;
            let _ = read(&Bytes::from(bent));
        }
    }
    assert_eq!(read(&Bytes::from_static(b"\0\x02")), Err(Unreadable::Unknown(2)));
    assert_eq!(read_key(&Bytes::from_static(b"\0\x01")), Err(Unreadable::Unknown(1)));
}
