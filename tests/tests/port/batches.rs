//! Record batches whose headers or contents are not what they claim.

use bytes::Bytes;
use quipu_protocol::ids::ProducerId;
use quipu_protocol::record::{Batch, BatchBuilder, Codec};
use quipu_protocol::time::Timestamp;
use quipu_protocol::wire::messages::produce::{
    PartitionProduceData, ProduceRequest, TopicProduceData,
};
use quipu_protocol::wire::{ErrorCode, Response};

use super::TestBroker;

const NOW: Timestamp = Timestamp(1_700_000_000_000);

fn produce(records: Vec<u8>) -> ProduceRequest {
    let partition = PartitionProduceData { index: 0, records: Some(Bytes::from(records)) };
    ProduceRequest {
        transactional_id: None,
        acks: -1,
        timeout_ms: 30_000,
        topic_data: vec![TopicProduceData {
            name: "t".into(),
            partition_data: vec![partition],
            ..Default::default()
        }],
    }
}

impl TestBroker {
    /// Produces these bytes and returns the error code. Checks that the honest client is still
    /// served.
    fn error_of(&mut self, what: &str, records: Vec<u8>) -> ErrorCode {
        let mut attacker = self.attacker();
        let Response::Produce(told) = attacker.call(produce(records), 9) else {
            panic!("another answer")
        };
        let partition = &told.responses[0].partition_responses[0];
        assert!(
            partition.error_code == ErrorCode::NONE || partition.base_offset == -1,
            "{what}: {partition:?}"
        );
        drop(attacker);
        self.serves_on(what);
        partition.error_code
    }
}

fn two_records() -> BatchBuilder {
    let mut batch = BatchBuilder::new();
    batch.push(NOW, None, Some(b"one"));
    batch.push(NOW, None, Some(b"two"));
    batch
}

/// Returns the bytes of a batch with `bytes` written at position `at`. If `sealed`, the checksum is
/// corrected.
fn changed(batch: &Batch, at: usize, bytes: &[u8], sealed: bool) -> Vec<u8> {
    let mut all = batch.to_bytes().to_vec();
    all[at..at + bytes.len()].copy_from_slice(bytes);
    if sealed {
        let crc = quipu_protocol::record::batch::crc32c(&all[21..]);
        all[17..21].copy_from_slice(&crc.to_be_bytes());
    }
    all
}

#[test]
fn attack_11_a_batch_that_unpacks_to_a_thousand_times_its_size() {
    let mut broker = TestBroker::new();
    for codec in [Codec::Gzip, Codec::Lz4, Codec::Zstd] {
        let mut bomb = BatchBuilder::new().compression(codec, None);
        let zeros = vec![0; 8 << 20];
        (0..17).for_each(|_| bomb.push(NOW, None, Some(&zeros)));
        let bomb = bomb.build().to_bytes().to_vec();
        assert!(bomb.len() < 1 << 20, "{codec:?} packs 136 MiB into {}", bomb.len());
        assert_eq!(broker.error_of("a bomb", bomb), ErrorCode::MESSAGE_TOO_LARGE, "{codec:?}");
    }
}

#[test]
fn attack_13_batches_of_old_formats_which_nest() {
    let mut broker = TestBroker::new();
    for magic in [0, 1, 3, 255] {
        let old = changed(&two_records().build(), 16, &[magic], true);
        let error = broker.error_of("another format", old);
        assert!(
            [
                ErrorCode::UNSUPPORTED_FOR_MESSAGE_FORMAT,
                ErrorCode::INVALID_RECORD,
                ErrorCode::CORRUPT_MESSAGE
            ]
            .contains(&error),
            "format {magic}: {error}"
        );
    }
}

#[test]
fn attack_14_batches_whose_headers_lie() {
    let mut broker = TestBroker::new();
    let honest = two_records().build();
    // The false claims: a name, the position of the field in the batch, and its false value.
    let lies: [(&str, usize, &[u8]); 7] = [
        ("the length", 8, &1000i32.to_be_bytes()),
        ("a negative length", 8, &(-1i32).to_be_bytes()),
        ("the last offset", 23, &7i32.to_be_bytes()),
        ("two thousand million records", 57, &i32::MAX.to_be_bytes()),
        ("a negative count", 57, &(-1i32).to_be_bytes()),
        ("a codec that does not exist", 22, &[7]),
        ("a sequence without a producer", 53, &(-7i32).to_be_bytes()),
    ];
    for (what, at, bytes) in lies {
        let error = broker.error_of(what, changed(&honest, at, bytes, true));
        // A sequence number without a producer id has no meaning, and Kafka ignores it too.
        assert!(error != ErrorCode::NONE || at == 53, "{what} was taken");
    }
    let torn = changed(&honest, 65, b"x", false);
    assert_eq!(broker.error_of("a wrong checksum", torn), ErrorCode::CORRUPT_MESSAGE);
    let control = two_records().producer(ProducerId(1), 0, 0).control().build().to_bytes().to_vec();
    assert_eq!(broker.error_of("a control batch", control), ErrorCode::INVALID_RECORD);
}

#[test]
fn attack_15_several_batches_at_once() {
    let mut broker = TestBroker::new();
    let batch = two_records().build().to_bytes();
    assert_eq!(
        broker.error_of("two batches", [&batch[..], &batch].concat()),
        ErrorCode::INVALID_RECORD
    );
    assert_ne!(broker.error_of("no batch", Vec::new()), ErrorCode::NONE);
}
