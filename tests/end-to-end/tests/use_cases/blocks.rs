//! Blocks of a blockchain as records: keyed by height, with values of up to 16 MiB once the limits
//! are raised.

use quipu_end_to_end::kafka::{Admin, Record, consumer, poll, send_all, unique};
use quipu_end_to_end::server::Server;
use rand::{Rng, SeedableRng};
use rand_xoshiro::SplitMix64;
use rdkafka::consumer::Consumer;
use rdkafka::error::KafkaError;
use rdkafka::types::RDKafkaErrorCode;
use rdkafka::{Offset, TopicPartitionList};
use std::time::Duration;

const MIB: usize = 1 << 20;
const LARGE: [(&str, &str); 4] = [
    ("message.max.bytes", "20000000"),
    ("receive.message.max.bytes", "120000000"),
    ("fetch.message.max.bytes", "4194304"),
    ("fetch.wait.max.ms", "100"),
];

/// Returns a block whose bytes depend on its height and on their position, so that a misplaced
/// piece is noticed.
fn block(height: usize, bytes: usize) -> Record {
    let mut value = vec![0; bytes];
    SplitMix64::seed_from_u64(height as u64).fill_bytes(&mut value);
    Record { key: Some((height as u64).to_be_bytes().to_vec()), ..Record::of(0, value) }
}

#[test]
fn large_blocks_are_read_back_in_order() {
    let server = Server::start(&[]);
    let topic = unique("blocks");
    let admin = Admin::new(server.bootstrap());
    admin.create(&topic, 1, &[("max.message.bytes", "20000000")]).expect("a new topic is created");
    let sizes = [MIB, 3 * MIB, 16 * MIB, 100, 8 * MIB, 16 * MIB, 2 * MIB + 1, 0];
    let blocks: Vec<Record> =
        sizes.iter().enumerate().map(|(height, size)| block(height, *size)).collect();
    let configs = [LARGE[0], ("enable.idempotence", "true")];
    for delivery in send_all(server.bootstrap(), &topic, &configs, &blocks) {
        delivery.expect("every block is taken");
    }
    let consumer = consumer(server.bootstrap(), "blocks", &LARGE);
    let mut assignment = TopicPartitionList::new();
    assignment
        .add_partition_offset(&topic, 0, Offset::Beginning)
        .expect("an offset can be assigned");
    consumer.assign(&assignment).expect("a partition can be assigned");
    let found = poll(&consumer, blocks.len(), Duration::from_secs(60));
    assert_eq!(found.len(), blocks.len());
    for ((offset, found), (height, block)) in found.iter().zip(blocks.iter().enumerate()) {
        assert_eq!(*offset, height as i64);
        assert_eq!(found.key, block.key, "block {height}");
        // `assert_eq` would print 16 MiB of difference.
        assert!(found.value == block.value, "block {height} differs");
    }
}

#[test]
fn large_block_over_the_limit_is_refused() {
    let server = Server::start(&[]);
    let topic = unique("blocks");
    Admin::new(server.bootstrap()).create(&topic, 1, &[]).expect("a new topic is created");
    let refused = send_all(server.bootstrap(), &topic, &[LARGE[0]], &[block(0, 2 * MIB)]);
    assert_eq!(
        refused,
        [Err(KafkaError::MessageProduction(RDKafkaErrorCode::MessageSizeTooLarge))]
    );
    let taken = send_all(server.bootstrap(), &topic, &[LARGE[0]], &[block(1, MIB / 2)]);
    assert_eq!(taken, [Ok((0, 0))]);
}
