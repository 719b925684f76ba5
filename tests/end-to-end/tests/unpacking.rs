//! Many clients send batches of some kilobytes that decompress to 100 MB. The broker accepts all of
//! them in bounded memory.

use std::time::Duration;

use quipu_end_to_end::kafka::{Admin, now_ms};
use quipu_end_to_end::line::Line;
use quipu_end_to_end::server::Server;
use quipu_protocol::ids::{LeaderEpoch, Offset, ProducerId};
use quipu_protocol::record::{Batch, BatchHeader, Codec};
use quipu_protocol::time::Timestamp;
use quipu_protocol::wire::messages::produce::{
    PartitionProduceData, ProduceRequest, TopicProduceData,
};
use quipu_protocol::wire::{ErrorCode, Response};

const CLIENTS: usize = 12;
const PATIENCE: Duration = Duration::from_secs(120);
/// The memory limit: the documented 256 MiB for decompression, and what a broker uses in any case.
const MAX_BYTES: u64 = 400 << 20;

/// Returns a batch with one record of zeros, in a zstd frame with a window of 128 MiB. A Java
/// producer with `compression.zstd.level=22` writes such frames.
fn squeezed(blocks: usize) -> Batch {
    const BLOCK: usize = 128 << 10;
    let block = |kind: usize, size: usize, last: bool| {
        ((size << 3 | kind << 1 | usize::from(last)) as u32).to_le_bytes()[..3].to_vec()
    };
    let varint = |value: usize| {
        let sevens =
            (0..5).map(|i| (value << 1 >> (7 * i) & 0x7f) as u8 | 0x80).collect::<Vec<_>>();
        [&sevens[..4], &[sevens[4] & 0x7f]].concat()
    };
    // The record begins with attributes, deltas and a null key. The zeros are the value and, after
    // it, the header count.
    let value = blocks * BLOCK - 1;
    let head = [&[0, 0, 0, 1][..], &varint(value)].concat();
    let record = [varint(head.len() + value + 1), head].concat();
    let mut frame = vec![0x28, 0xb5, 0x2f, 0xfd, 0, 17 << 3];
    frame.extend([block(0, record.len(), false), record].concat());
    (1..=blocks).for_each(|n| frame.extend([block(1, BLOCK, n == blocks), vec![0]].concat()));
    let now = Timestamp(now_ms());
    let mut header = BatchHeader {
        base_offset: Offset(0),
        leader_epoch: LeaderEpoch(-1),
        crc: 0,
        attributes: 0,
        last_offset_delta: 0,
        base_timestamp: now,
        max_timestamp: now,
        producer_id: ProducerId(-1),
        producer_epoch: -1,
        base_sequence: -1,
        count: 1,
    };
    header.set_codec(Codec::Zstd);
    Batch::assemble(header, &frame)
}

fn produce(server: &Server, batch: &Batch) -> ErrorCode {
    let partition = PartitionProduceData { index: 0, records: Some(batch.to_bytes()) };
    let topic = TopicProduceData {
        name: "squeezed".into(),
        partition_data: vec![partition],
        ..Default::default()
    };
    let request = ProduceRequest {
        acks: 1,
        timeout_ms: 60_000,
        topic_data: vec![topic],
        ..Default::default()
    };
    let address = server.bootstrap().parse().expect("an address");
    let mut line = Line::open(address, PATIENCE).expect("a connection");
    let Ok(Response::Produce(answer)) = line.ask(&request.into(), 9) else { panic!("no answer") };
    answer.responses[0].partition_responses[0].error_code
}

#[test]
fn highly_compressed_batches_use_bounded_memory() {
    let server = Server::start(&[]);
    Admin::new(server.bootstrap()).create("squeezed", 1, &[]).expect("a topic of its own");
    let batch = squeezed(960);
    assert!(batch.size() < 8_192);
    let most = std::thread::scope(|scope| {
        let clients: Vec<_> =
            (0..CLIENTS).map(|_| scope.spawn(|| produce(&server, &batch))).collect();
        let mut most = 0;
        while clients.iter().any(|client| !client.is_finished()) {
            most = server.resident_bytes().max(most);
            std::thread::sleep(Duration::from_millis(2));
        }
        for client in clients {
            assert_eq!(client.join().expect("a client"), ErrorCode::NONE);
        }
        most
    });
    assert!(most > 100 << 20, "the window was used: {most} bytes");
    assert!(most < MAX_BYTES, "{CLIENTS} clients took {most} bytes");
    assert_eq!(
        produce(&server, &squeezed(1_025)),
        ErrorCode::MESSAGE_TOO_LARGE,
        "more than 128 MiB"
    );
}
