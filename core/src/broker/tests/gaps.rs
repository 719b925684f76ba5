//! Gaps in the sequence numbers of idempotent producers: those that the broker has caused, and all
//! others.

use quipu_protocol::ids::{ProducerId, TopicId};
use quipu_protocol::record::BatchBuilder;
use quipu_protocol::record::check::{Refused, RefusedKind};
use quipu_protocol::time::Timestamp;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::delete_topics::{DeleteTopicState, DeleteTopicsRequest};

use super::{Rig, idempotent};

/// Returns the error codes for batches of one record each, given by producer id and sequence
/// number.
fn told<const N: usize>(rig: &mut Rig, topic: &str, batches: [(i64, i32); N]) -> [ErrorCode; N] {
    batches.map(|(producer, sequence)| {
        let mut batch = BatchBuilder::new().producer(ProducerId(producer), 0, sequence);
        batch.push(Timestamp(1_700_000_000_000), None, Some(b"x"));
        let to = rig.produce(topic, -1, batch.build());
        rig.produced(to).error_code
    })
}

#[test]
fn batch_after_a_refused_one_is_refused_too() {
    let mut rig = Rig::new(&[("quipu.disk.reserve.bytes", "1000000")]);
    rig.create("t", 1, &[]);
    let produce = |rig: &mut Rig, sequence| {
        let to = rig.produce("t", -1, idempotent(0, sequence, "x"));
        rig.produced(to).error_code
    };
    assert_eq!(produce(&mut rig, 0), ErrorCode::NONE);
    rig.free_bytes = 999_999;
    rig.create("other", 1, &[]);
    assert_eq!(produce(&mut rig, 1), ErrorCode::KAFKA_STORAGE_ERROR);
    rig.free_bytes = 2_000_000;
    rig.create("third", 1, &[]);
    assert_eq!(produce(&mut rig, 2), ErrorCode::LEADER_NOT_AVAILABLE, "it was under way already");
    assert_eq!([1, 2].map(|sequence| produce(&mut rig, sequence)), [ErrorCode::NONE; 2]);
    rig.pass_ms(5_000);
    assert_eq!(
        produce(&mut rig, 4),
        ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER,
        "a gap of the producer's own"
    );
}

#[test]
fn new_producer_cannot_start_after_a_refused_batch() {
    let mut rig = Rig::new(&[("quipu.disk.reserve.bytes", "1000000")]);
    rig.create("t", 1, &[]);
    let produce = |rig: &mut Rig, topic, sequence| {
        let to = rig.produce(topic, -1, idempotent(0, sequence, "x"));
        rig.produced(to).error_code
    };
    assert_eq!(produce(&mut rig, "u", 0), ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    rig.create("u", 1, &[]);
    assert_eq!(
        produce(&mut rig, "u", 1),
        ErrorCode::LEADER_NOT_AVAILABLE,
        "it was under way already"
    );
    assert_eq!([0, 1].map(|sequence| produce(&mut rig, "u", sequence)), [ErrorCode::NONE; 2]);
    rig.pass_ms(5_000);
    assert_eq!(
        produce(&mut rig, "t", 7),
        ErrorCode::NONE,
        "what is known of a producer is forgotten one day"
    );
}

#[test]
fn refused_batch_does_not_delay_other_producers() {
    let mut rig = Rig::new(&[("quipu.disk.reserve.bytes", "1000000")]);
    rig.create("t", 1, &[]);
    assert_eq!(told(&mut rig, "t", [(1, 0), (2, 0)]), [ErrorCode::NONE; 2]);
    rig.free_bytes = 999_999;
    rig.create("other", 1, &[]);
    assert_eq!(told(&mut rig, "t", [(1, 1)]), [ErrorCode::KAFKA_STORAGE_ERROR]);
    rig.free_bytes = 2_000_000;
    rig.create("third", 1, &[]);
    // The partition does not know producer 3, which continues where it was. Producer 2 has lost a
    // batch by itself.
    let gap = ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER;
    let later = ErrorCode::LEADER_NOT_AVAILABLE;
    assert_eq!(told(&mut rig, "t", [(3, 5), (2, 2), (1, 2)]), [ErrorCode::NONE, gap, later]);
    assert_eq!(
        told(&mut rig, "t", [(1, 1), (1, 3), (1, 2)]),
        [ErrorCode::NONE, later, ErrorCode::NONE]
    );
}

#[test]
fn batch_with_a_wrong_checksum_leaves_no_gap() {
    let mut rig = Rig::new(&[]);
    rig.create("t", 1, &[]);
    assert_eq!(told(&mut rig, "t", [(1, 0)]), [ErrorCode::NONE]);
    let damaged = Refused::batch(RefusedKind::CorruptMessage, "the checksum does not fit");
    let to = rig.produce_in("t", 0, -1, Err(damaged));
    assert_eq!(rig.produced(to).error_code, ErrorCode::CORRUPT_MESSAGE);
    assert_eq!(
        told(&mut rig, "t", [(1, 2), (2, 5)]),
        [ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER, ErrorCode::NONE]
    );
}

fn delete(rig: &mut Rig, name: &str) {
    let topics = vec![DeleteTopicState { name: Some(name.into()), topic_id: TopicId::default() }];
    rig.ask(DeleteTopicsRequest { topics, ..Default::default() });
}

#[test]
fn producer_continues_in_a_recreated_topic() {
    let mut rig = Rig::new(&[]);
    rig.create("t", 1, &[]);
    assert_eq!(told(&mut rig, "t", [(1, 0), (1, 1)]), [ErrorCode::NONE; 2]);
    delete(&mut rig, "t");
    assert_eq!(told(&mut rig, "t", [(1, 2), (1, 3)]), [ErrorCode::UNKNOWN_TOPIC_OR_PARTITION; 2]);
    rig.create("t", 1, &[]);
    assert_eq!(told(&mut rig, "t", [(1, 2), (1, 3)]), [ErrorCode::NONE; 2]);
    delete(&mut rig, "t");
    rig.create("t", 1, &[]);
    assert_eq!(
        told(&mut rig, "t", [(1, 4)]),
        [ErrorCode::NONE],
        "what was refused is in the log since"
    );
}
