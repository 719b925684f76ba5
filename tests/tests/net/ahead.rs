//! Read-ahead: the broker reads ahead for a client that reads a log from start to end, and the
//! client gets the same records.

use std::time::Duration;

use quipu_base::config::BrokerConfig;
use quipu_protocol::wire::messages::delete_records::{
    DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic,
};
use quipu_protocol::wire::{ErrorCode, Records, Response};

use crate::client::{self, Client};
use crate::server::Server;

/// The size of a record. It is more than half of what a response reads from disk for one partition,
/// so each response has one record.
const RECORD_BYTES: usize = 700 * 1024;
const RECORDS: u8 = 20;

/// Starts a node that keeps no records in memory, and writes a log.
fn server() -> (Server, Client) {
    let mut config = BrokerConfig::default();
    config.hot_tail_bytes = 0;
    // The reads must count as sequential on a busy machine too.
    let server = Server::start_with(config, |limits| limits.read_ahead = Duration::from_secs(60));
    let mut client = Client::connect(server.address);
    client.create_topic("t");
    (0..RECORDS)
        .for_each(|n| assert_eq!(client.produce("t", &vec![n; RECORD_BYTES]), i64::from(n)));
    (server, client)
}

/// Fetches the record at an offset and checks its offset and value.
fn read(client: &mut Client, offset: u8) {
    let answer = client.call(client::fetch("t", i64::from(offset), 0), 11);
    assert!(client::fetched(&answer) > RECORD_BYTES, "{offset}");
    let Response::Fetch(mut fetched) = answer else { panic!("another answer") };
    let records = fetched.responses.remove(0).partitions.remove(0).records;
    let Some(Records::Held(chunks)) = records else { panic!("not held") };
    let bytes = chunks.concat();
    assert_eq!(bytes[..8], i64::from(offset).to_be_bytes());
    assert!(bytes[200..RECORD_BYTES].iter().all(|byte| *byte == offset));
}

#[test]
fn only_sequential_readers_get_read_ahead() {
    let (server, mut client) = server();
    (0..RECORDS).for_each(|offset| read(&mut client, offset));
    let counts = server.counts();
    // A fast client may send its next fetch before the broker has begun to read ahead.
    assert!((1..=u64::from(RECORDS) - 2).contains(&counts.reads_ahead), "{counts:?}");
    assert_eq!(
        counts.disk_reads,
        u64::from(RECORDS),
        "nothing is read twice, nor beyond the end: {counts:?}"
    );
    let mut other = Client::connect(server.address);
    (0..RECORDS).rev().for_each(|offset| read(&mut other, offset));
    let after = server.counts();
    assert_eq!(
        (after.reads_ahead, after.disk_reads),
        (counts.reads_ahead, counts.disk_reads + u64::from(RECORDS))
    );
}

#[test]
fn fetch_of_several_partitions_in_changing_order_gets_the_records_of_each() {
    let (server, mut client) = server();
    client.create_topic("u");
    for offset in 0..RECORDS {
        client.produce("u", &vec![100 + offset; RECORD_BYTES]);
    }

    for offset in 0..RECORDS {
        let mut topics = [("t", offset), ("u", 100 + offset)];
        topics.rotate_left(usize::from(offset % 2));
        let [mut request, second] = topics.map(|(name, _)| client::fetch(name, offset.into(), 0));
        request.topics.extend(second.topics);

        let Response::Fetch(fetched) = client.call(request, 11) else { panic!("another answer") };
        assert_eq!(fetched.responses.len(), 2);
        for (topic, (_, value)) in fetched.responses.iter().zip(topics) {
            let Some(Records::Held(chunks)) = &topic.partitions[0].records else { panic!("none") };
            assert_eq!(chunks.concat()[RECORD_BYTES / 2], value, "{} at {offset}", topic.topic);
        }

        if offset == 1 {
            server.wait_until("both are read ahead", |counts| counts.disk_reads == 4);
        }
    }
    assert!(server.counts().reads_ahead > 0);
}

#[test]
fn reader_that_seeks_gets_the_requested_records() {
    let (_server, mut client) = server();
    for begin in [0, 3, 10, 4] {
        (begin..begin + 4).for_each(|offset| read(&mut client, offset));
    }
}

#[test]
fn deleted_records_are_not_served_from_read_ahead() {
    let (server, mut client) = server();
    (0..3).for_each(|offset| read(&mut client, offset));
    server.wait_until("the record at 3 is read ahead", |counts| counts.disk_reads == 4);
    let partition = DeleteRecordsPartition { partition_index: 0, offset: 10 };
    let topic = DeleteRecordsTopic { name: "t".to_owned(), partitions: vec![partition] };
    let request = DeleteRecordsRequest { topics: vec![topic], timeout_ms: 30_000 };
    let Response::DeleteRecords(deleted) = client.call(request, 2) else {
        panic!("another answer")
    };
    assert_eq!(deleted.topics[0].partitions[0].low_watermark, 10);
    let before = server.counts().reads_ahead;
    let Response::Fetch(fetched) = client.call(client::fetch("t", 3, 0), 11) else {
        panic!("another answer")
    };
    let partition = &fetched.responses[0].partitions[0];
    assert_eq!(partition.error_code, ErrorCode::OFFSET_OUT_OF_RANGE);
    read(&mut client, 10);
    assert_eq!(server.counts().reads_ahead, before);
}
