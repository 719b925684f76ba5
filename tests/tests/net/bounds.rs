//! Limits hold: a client that exceeds one is slowed down or disconnected, and memory does not grow.

use std::io::Write;
use std::time::{Duration, Instant};

use quipu_protocol::record::{BatchBuilder, Codec};
use quipu_protocol::time::Timestamp;
use quipu_protocol::wire::messages::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use quipu_protocol::wire::messages::metadata::MetadataRequest;
use quipu_protocol::wire::messages::produce::{
    PartitionProduceData, ProduceRequest, TopicProduceData,
};
use quipu_protocol::wire::resource_type;

use crate::client::{self, Client};
use crate::server::Server;

const MIB: usize = 1 << 20;

#[test]
fn connections_per_address_are_limited() {
    let server = Server::start(|limits| limits.connections_per_ip = 3);
    let mut clients: Vec<Client> = (0..3).map(|_| Client::connect(server.address)).collect();
    for client in &mut clients {
        client.call(MetadataRequest::default(), 9);
    }
    assert!(Client::connect(server.address).is_closed());
    clients.pop();
    server.wait_until("the third has gone", |counts| counts.connections_open == 2);
    Client::connect(server.address).call(MetadataRequest::default(), 9);
    assert_eq!(server.counts().connections_refused, 1);
}

#[test]
fn connection_limit_changes_at_run_time() {
    let server = Server::start(|_| {});
    let mut operator = Client::connect(server.address);
    let mut set_limit = |value: &str| {
        let name = "max.connections.per.ip".into();
        let config = AlterableConfig { name, config_operation: 0, value: Some(value.into()) };
        let resource = AlterConfigsResource {
            resource_type: resource_type::BROKER,
            resource_name: String::new(),
            configs: vec![config],
        };

        operator.call(
            IncrementalAlterConfigsRequest { resources: vec![resource], validate_only: false },
            1,
        );
    };

    set_limit("1");
    assert!(Client::connect(server.address).is_closed());

    // A limit that would lock everybody out is refused.
    set_limit("2");
    set_limit("0");
    Client::connect(server.address).call(MetadataRequest::default(), 9);
}

#[test]
fn requests_share_a_memory_budget() {
    let server = Server::start(|limits| limits.queued_bytes = MIB);
    Client::connect(server.address).create_topic("t");
    let value = vec![5; 600 * 1024];
    let mut clients: Vec<(Client, Vec<u8>)> = (0..8)
        .map(|_| {
            let mut client = Client::connect(server.address);
            let bytes = client.encode(client::produce("t", &value, 1), 9).to_vec();
            client.socket.set_nonblocking(false).unwrap();
            client.socket.write_all(&bytes[..100]).unwrap();
            (client, bytes)
        })
        .collect();
    // One request has reserved its bytes and the others wait. That request is served first, in
    // whatever order they began.
    server.wait_until("one has its share", |_| server.queued_bytes() > 0);
    let senders: Vec<_> = clients
        .drain(..)
        .map(|(mut client, bytes)| {
            std::thread::spawn(move || {
                client.socket.write_all(&bytes[100..]).unwrap();
                client::base_offset(&client.answer())
            })
        })
        .collect();
    while senders.iter().any(|sender| !sender.is_finished()) {
        assert!(server.queued_bytes() <= MIB);
        std::thread::sleep(Duration::from_millis(1));
    }
    let mut offsets: Vec<i64> = senders.into_iter().map(|sender| sender.join().unwrap()).collect();
    offsets.sort_unstable();
    assert_eq!(offsets, (0..8).collect::<Vec<i64>>());
    server.wait_until("everything is given back", |_| server.queued_bytes() == 0);
}

#[test]
fn request_over_the_connections_budget_passes_alone() {
    let server = Server::start(|limits| limits.bytes_in_flight = 64 * 1024);
    let mut client = Client::connect(server.address);
    client.create_topic("t");
    assert_eq!(client.produce("t", &vec![1; 900 * 1024]), 0);
    assert_eq!(client.produce("t", &vec![2; 900 * 1024]), 1);
}

#[test]
fn client_that_does_not_read_is_disconnected() {
    let server = Server::start(|limits| limits.idle = Duration::from_secs(2));
    let mut honest = Client::connect(server.address);
    honest.create_topic("t");
    for _ in 0..10 {
        honest.produce("t", &vec![3; 900 * 1024]);
    }
    drop(honest);
    let mut greedy = Client::connect(server.address);
    let requests: Vec<u8> =
        (0..40).flat_map(|_| greedy.encode(client::fetch("t", 0, 0), 11)).collect();
    greedy.socket.write_all(&requests).unwrap();
    server.wait_until("the client that does not read is cut off", |counts| {
        counts.connections_cut == 1
    });
    server.wait_until("no client is left", |counts| counts.connections_open == 0);
    assert_eq!(Client::connect(server.address).produce("t", b"x"), 10);
    server.wait_until("its requests hold no bytes", |_| server.queued_bytes() == 0);
}

#[test]
fn only_idle_connections_are_closed() {
    let server = Server::start(|limits| limits.idle = Duration::from_millis(300));
    let mut waiting = Client::connect(server.address);
    waiting.create_topic("t");
    waiting.send(client::fetch("t", 0, 1500), 11);
    let mut silent = Client::connect(server.address);
    assert!(silent.is_closed());
    assert_eq!(client::fetched(&waiting.answer()), 0);
}

#[test]
fn long_checks_yield_and_end_with_their_connection() {
    const BATCHES: i32 = 1_000;
    // Each check needs all of the memory for decompression.
    let server = Server::start(|limits| limits.unpacking_bytes = 1);
    let mut honest = Client::connect(server.address);
    honest.create_topic("t");
    let mut batch = BatchBuilder::new().compression(Codec::Zstd, None);
    batch.push(Timestamp(1_700_000_000_000), None, Some(&vec![0; 60 * MIB]));
    let records = batch.build().to_bytes();
    let partition = |index| PartitionProduceData { index, records: Some(records.clone()) };
    let mut greedy = Client::connect(server.address);
    let topic_data = vec![TopicProduceData {
        name: "t".to_owned(),
        partition_data: (0..BATCHES).map(partition).collect(),
        ..Default::default()
    }];
    greedy
        .send(ProduceRequest { acks: 1, timeout_ms: 30_000, topic_data, ..Default::default() }, 9);
    server.wait_until("the request is there", |_| server.queued_bytes() > records.len() * 100);

    let mut small = BatchBuilder::new().compression(Codec::Lz4, None);
    small.push(Timestamp(1_700_000_000_000), None, Some(b"honest"));
    let partition_data =
        vec![PartitionProduceData { index: 0, records: Some(small.build().to_bytes()) }];
    let topic_data =
        vec![TopicProduceData { name: "t".to_owned(), partition_data, ..Default::default() }];
    let begun = Instant::now();
    let request = ProduceRequest { acks: 1, timeout_ms: 30_000, topic_data, ..Default::default() };
    client::base_offset(&honest.call(request, 9));
    drop(server);
    assert!(begun.elapsed() < Duration::from_secs(5), "{BATCHES} checks were waited for");
}
