//! Measures how a broker handles many connections: thousands that are idle, a thousand of them
//! writing, then all writing at once. The test prints figures. It fails only if a client is
//! refused, disconnected or never served again.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use bytes::Bytes;
use quipu_protocol::record::BatchBuilder;
use quipu_protocol::time::Timestamp;
use quipu_protocol::wire::messages::produce::{
    PartitionProduceData, ProduceRequest, TopicProduceData,
};
use quipu_protocol::wire::{self, ApiKey, ErrorCode, Out, RequestHeader, Response};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};
use tokio::sync::watch;

use crate::kafka::Admin;
use crate::server::Server;

/// The number of clients that write while the others are idle.
const BUSY: usize = 1_000;
const PARTITIONS: i32 = 16;
const TOPIC: &str = "connections";
/// Version 9, which is a flexible one.
const PRODUCE: i16 = 9;
/// The number of connections from each loopback address. A broker accepts at most a thousand from
/// one address.
const OF_AN_ADDRESS: usize = 900;
/// How long each load lasts. After the overload, the broker must be back at its usual rate within
/// `PATIENCE`.
const LOAD: Duration = Duration::from_secs(10);
const PATIENCE: Duration = Duration::from_secs(60);
const LOOK: Duration = Duration::from_millis(250);

/// The state that all clients share.
struct Writers {
    /// Clients with a number below this one write.
    busy: watch::Receiver<usize>,
    done: AtomicUsize,
}

/// Opens `silent` connections and `BUSY` more, and prints how the broker handles them.
pub fn run(silent: usize) {
    let server = Server::start(&[&format!("max.connections={}", 2 * (silent + BUSY))]);
    Admin::new(server.bootstrap()).create(TOPIC, PARTITIONS, &[]).expect("a topic of its own");
    let runtime =
        tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
    runtime.expect("a runtime").block_on(bear(&server, silent));
}

async fn bear(server: &Server, silent: usize) {
    let all = silent + BUSY;
    let (turn, busy) = watch::channel(0);
    let address = server.bootstrap().parse().expect("an address");
    let writers = Arc::new(Writers { busy, done: AtomicUsize::new(0) });
    let before = server.resident_bytes();
    let mut clients = Vec::with_capacity(all);
    for number in 0..all {
        let stream = connect(address, number).await;
        clients.push(tokio::spawn(live(Arc::clone(&writers), stream, number)));
    }
    tokio::time::sleep(Duration::from_secs(2)).await;
    let each = server.resident_bytes().saturating_sub(before) / all as u64;
    println!("{all} silent connections: {each} bytes of memory each");

    turn.send_replace(BUSY);
    let usual = rate(&writers, LOAD).await;
    println!(
        "{BUSY} of them write: {usual:.0} records a second, {} MiB",
        server.resident_bytes() >> 20
    );
    turn.send_replace(all);
    let most = rate(&writers, LOAD).await;
    println!(
        "all of them write: {most:.0} records a second, {} MiB",
        server.resident_bytes() >> 20
    );
    turn.send_replace(BUSY);
    let begun = Instant::now();
    while rate(&writers, LOOK).await < 0.9 * usual {
        assert!(
            begun.elapsed() < PATIENCE,
            "after an overload it does not come back to {usual:.0} a second"
        );
    }
    println!(
        "{BUSY} of them again: nine tenths of what it was after {:.2} s",
        begun.elapsed().as_secs_f64()
    );
    turn.send_replace(0);
    drop(turn);
    for client in clients {
        client.await.expect("nobody is refused or cut off");
    }
}

/// Measures the rate, in records a second, for this time.
async fn rate(writers: &Writers, during: Duration) -> f64 {
    let done = writers.done.load(Relaxed);
    let begun = Instant::now();
    tokio::time::sleep(during).await;
    (writers.done.load(Relaxed) - done) as f64 / begun.elapsed().as_secs_f64()
}

async fn connect(server: SocketAddr, number: usize) -> TcpStream {
    let host = 2 + (number / OF_AN_ADDRESS) as u8;
    let socket = TcpSocket::new_v4().expect("a socket");
    socket
        .bind((Ipv4Addr::new(127, 0, 0, host), 0).into())
        .expect("the loopback has many addresses");
    let stream = socket
        .connect(server)
        .await
        .expect("nobody is refused: `ulimit -n` must be more than twice the connections");
    stream.set_nodelay(true).expect("a socket of TCP");
    stream
}

/// Runs one client: while its number is below `busy`, it writes one record after the other.
async fn live(writers: Arc<Writers>, mut stream: TcpStream, number: usize) {
    let mut busy = writers.busy.clone();
    let request = request(number as i32 % PARTITIONS);
    let mut answer = Vec::new();
    loop {
        let is_busy = number < *busy.borrow_and_update();
        if !is_busy && busy.changed().await.is_err() {
            return;
        }
        if is_busy {
            stream.write_all(&request).await.expect("nobody is cut off");
            let length = stream.read_u32().await.expect(
                "each request is answered; if not, `ulimit -n` may be below twice the connections",
            );
            answer.resize(length as usize, 0);
            stream.read_exact(&mut answer).await.expect("answers are whole");
            check(&answer);
            writers.done.fetch_add(1, Relaxed);
        }
    }
}

fn request(index: i32) -> Bytes {
    let mut batch = BatchBuilder::new();
    batch.push(Timestamp(1_700_000_000_000), None, Some(&[7; 100]));
    let partition = PartitionProduceData { index, records: Some(batch.build().to_bytes()) };
    let request = ProduceRequest {
        transactional_id: None,
        acks: -1,
        timeout_ms: 30_000,
        topic_data: vec![TopicProduceData {
            name: TOPIC.into(),
            partition_data: vec![partition],
            ..Default::default()
        }],
    };
    let client_id = Some("connections".to_string());
    let header =
        RequestHeader { api_key: ApiKey::Produce, version: PRODUCE, correlation_id: 1, client_id };
    let mut out = Out::new();
    wire::encode_request(&mut out, &header, &request.into()).expect("it can be written");
    out.take_joined()
}

fn check(answer: &[u8]) {
    let told = wire::decode_response(ApiKey::Produce, PRODUCE, &Bytes::copy_from_slice(answer));
    let (_, Response::Produce(told)) = told.expect("an answer that can be read") else {
        panic!("another answer")
    };
    let error = told.responses[0].partition_responses[0].error_code;
    assert_eq!(error, ErrorCode::NONE, "nobody is refused");
}
