//! Transactions: their records count together with the offsets that they commit, or not at all.

use quipu_end_to_end::kafka::{Admin, PATIENCE, config, consumer, poll, unique};
use quipu_end_to_end::server::Server;
use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};
use rdkafka::{Offset, TopicPartitionList};

/// Creates a producer, and aborts the open transaction of the previous one with this id.
fn producer(server: &Server, id: &str) -> BaseProducer {
    let configs = [("transactional.id", id), ("transaction.timeout.ms", "20000")];
    let producer: BaseProducer =
        config(server.bootstrap(), &configs).create().expect("valid configs");
    producer.init_transactions(PATIENCE).expect("the coordinator answers");
    producer
}

fn write(producer: &BaseProducer, topic: &str, value: &str) {
    producer
        .send(BaseRecord::<(), str>::to(topic).partition(0).payload(value))
        .expect("the queue has room");
}

/// Reads `count` records with `read_committed`.
fn committed(server: &Server, topic: &str, count: usize) -> Vec<String> {
    let configs = [("isolation.level", "read_committed"), ("enable.auto.commit", "false")];
    let consumer = consumer(server.bootstrap(), &unique("reader"), &configs);
    let mut from = TopicPartitionList::new();
    from.add_partition_offset(topic, 0, Offset::Beginning).expect("an offset can be listed");
    consumer.assign(&from).expect("an assignment is taken");
    let found = poll(&consumer, count, PATIENCE);
    let text = |value: Vec<u8>| String::from_utf8(value).expect("text");
    found.into_iter().map(|(_, record)| text(record.value.unwrap_or_default())).collect()
}

/// Returns a consumer that reads a topic for a group, and its position after `count` records.
fn position(
    server: &Server,
    group: &str,
    topic: &str,
    count: i64,
) -> (BaseConsumer, TopicPartitionList) {
    let consumer: BaseConsumer =
        config(server.bootstrap(), &[("group.id", group)]).create().expect("valid configs");
    let mut position = TopicPartitionList::new();
    position
        .add_partition_offset(topic, 0, Offset::Offset(count))
        .expect("an offset can be listed");
    (consumer, position)
}

#[test]
fn committed_transactions_are_read_and_aborted_ones_are_skipped() {
    let server = Server::start(&[]);
    let topic = unique("transactions");
    Admin::new(server.bootstrap()).create(&topic, 1, &[]).expect("a new topic is created");
    let producer = producer(&server, &unique("x"));
    for (value, commits) in [("a", true), ("b", false), ("c", true)] {
        producer.begin_transaction().expect("no transaction is open");
        write(&producer, &topic, value);
        if commits {
            producer.commit_transaction(PATIENCE).expect("the transaction is committed");
        } else {
            producer.flush(PATIENCE).expect("the record is acknowledged");
            producer.abort_transaction(PATIENCE).expect("the transaction is aborted");
        }
    }
    assert_eq!(committed(&server, &topic, 2), ["a", "c"]);
}

#[test]
fn new_producer_fences_the_old_one() {
    let server = Server::start(&[]);
    let topic = unique("fenced");
    Admin::new(server.bootstrap()).create(&topic, 1, &[]).expect("a new topic is created");
    let id = unique("x");
    let zombie = producer(&server, &id);
    zombie.begin_transaction().expect("no transaction is open");
    write(&zombie, &topic, "zombie");
    zombie.flush(PATIENCE).expect("the record is acknowledged");
    let next = producer(&server, &id);
    next.begin_transaction().expect("no transaction is open");
    write(&next, &topic, "next");
    next.commit_transaction(PATIENCE).expect("the transaction is committed");
    zombie.commit_transaction(PATIENCE).expect_err("its transaction was aborted");
    assert_eq!(committed(&server, &topic, 1), ["next"]);
}

#[test]
fn offsets_are_committed_with_the_records() {
    let server = Server::start(&[]);
    let topic = unique("offsets");
    let group = unique("group");
    Admin::new(server.bootstrap()).create(&topic, 1, &[]).expect("a new topic is created");
    let producer = producer(&server, &unique("x"));
    for (count, commits, wanted) in [(1, true, 1), (2, false, 1), (3, true, 3)] {
        producer.begin_transaction().expect("no transaction is open");
        write(&producer, &topic, "v");
        producer.flush(PATIENCE).expect("the record is acknowledged");
        let (consumer, position) = position(&server, &group, &topic, count);
        let member = consumer.group_metadata().expect("the consumer has a group");
        producer
            .send_offsets_to_transaction(&position, &member, PATIENCE)
            .expect("the offsets are taken");
        if commits {
            producer.commit_transaction(PATIENCE).expect("the transaction is committed");
        } else {
            producer.abort_transaction(PATIENCE).expect("the transaction is aborted");
        }
        let found =
            consumer.committed_offsets(position, PATIENCE).expect("the coordinator answers");
        let offset = found.find_partition(&topic, 0).map(|partition| partition.offset());
        assert_eq!(offset, Some(Offset::Offset(wanted)));
    }
}
