//! Handles a number of requests from frame to frame, over a disk that keeps no records.
//! `cargo xtask test instructions` counts the instructions of two runs, and compares the cost of a
//! request with the recorded one.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

use bytes::Bytes;
use quipu_base::caller::{Caller, Client};
use quipu_base::config::{BrokerConfig, Settings};
use quipu_core::broker::Broker;
use quipu_core::exchange::replies::Replies;
use quipu_core::exchange::request_decoding::{self, Entry};
use quipu_protocol::ids::{ConnId, LaneId, WriteSequence};
use quipu_protocol::record::BatchBuilder;
use quipu_protocol::record::check::Rules;
use quipu_protocol::time::{Instant, Now, Timestamp};
use quipu_protocol::wire::frame::{RequestHeader, encode_request};
use quipu_protocol::wire::messages::create_topics::{CreatableTopic, CreateTopicsRequest};
use quipu_protocol::wire::messages::fetch::{FetchPartition, FetchRequest, FetchTopic};
use quipu_protocol::wire::messages::produce::{
    PartitionProduceData, ProduceRequest, TopicProduceData,
};
use quipu_protocol::wire::{self, ApiKey, Out, Request};
use quipu_step::interface::{Effect, Input};
use quipu_storage::disk::{Disk, DiskError, DiskErrorKind, DiskResult};
use quipu_storage::ops::StoreOp;
use quipu_storage::{FreshIdentity, Store, StoreOptions};

const USAGE: &str = "usage: request_cost produce|fetch RECORD_BYTES RECORDS REQUESTS";
const NOW: Now = Now { mono: Instant(1_000_000), wall: Timestamp(1_800_000_000_000) };
const CONN: ConnId = ConnId(1);

fn main() -> Result<(), String> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let numbers: Vec<usize> =
        args.iter().skip(1).filter_map(|number| number.parse().ok()).collect();
    let ([size, records, requests], Some(what)) = (&numbers[..], args.first()) else {
        return Err(USAGE.to_string());
    };
    let mut process = Process::start();
    process.ask(&create_topic());
    let frame = frame(&produce(*size, *records));
    let fetch = frame_of_fetch();
    if what == "fetch" {
        process.handle(&frame);
    }
    for _ in 0..*requests {
        let answer = process.handle(if what == "fetch" { &fetch } else { &frame });
        assert!(
            answer > if what == "fetch" { size * records } else { 0 },
            "the request was served"
        );
    }
    Ok(())
}

/// A broker with one connection.
struct Process {
    broker: Broker,
    store: Store<Nowhere>,
    ops: Vec<(WriteSequence, StoreOp)>,
    replies: Replies,
    rules: Arc<Rules>,
    from: Arc<Client>,
    out: Out,
}

impl Process {
    fn start() -> Process {
        let fresh = FreshIdentity {
            cluster_id: None,
            new_cluster_id: "Y29zdHMtY29zdHMtY29zdA".into(),
            node_id: 1,
            directory_id: [1; 16],
        };
        let opened = Store::open(Nowhere::default(), StoreOptions::default(), &fresh, NOW.wall);
        let (store, found) = opened.expect("an empty directory");
        let from = Client {
            client_id: "c".into(),
            host: "/::1".into(),
            advertised: ("b".into(), 9092),
            ..Client::default()
        };
        let mut process = Process {
            broker: Broker::new(BrokerConfig::new(Settings::new()), 1, found),
            store,
            ops: Vec::new(),
            replies: Replies::default(),
            rules: Arc::default(),
            from: from.into(),
            out: Out::new(),
        };
        process.step(Input::Wake);
        process
    }

    fn ask(&mut self, request: &Request) {
        assert!(self.handle(&frame(request)) > 0);
    }

    /// Handles a frame. Returns the length of the response.
    fn handle(&mut self, frame: &Bytes) -> usize {
        let entry = request_decoding::read(frame, frame.len(), &self.rules, NOW.wall);
        let Ok(Entry::Ask { ask, version_flags, request, .. }) = entry else { panic!("{entry:?}") };
        let to = Caller { conn: CONN, seq: self.replies.open(ask) };
        self.step(Input::Request { to, from: Arc::clone(&self.from), version_flags, request });
        let (ask, answer) = self.replies.pop().expect("it is answered at once");
        wire::encode_response(&mut self.out, ask.correlation, ask.version, &answer)
            .expect("it has a frame");
        let mut pieces = Vec::new();
        self.out.take(&mut pieces);
        pieces.iter().map(Bytes::len).sum()
    }

    fn step(&mut self, input: Input) {
        let mut effects = Vec::new();
        self.broker.step(NOW, input, &mut effects);
        for effect in effects {
            match effect {
                Effect::Store { mark, op, .. } => self.ops.push((mark, op)),
                Effect::Reply { to, response } => drop(self.replies.complete(to.seq, response)),
                Effect::Rules(rules) => self.rules = rules,
                _ => {}
            }
        }
        if !self.ops.is_empty() {
            let result = self.store.run(&mut self.ops);
            self.step(Input::Stored { lane: LaneId(0), result });
        }
    }
}

fn create_topic() -> Request {
    let topic = CreatableTopic {
        name: "t".into(),
        num_partitions: 1,
        replication_factor: 1,
        ..Default::default()
    };
    CreateTopicsRequest { topics: vec![topic], timeout_ms: 1000, ..Default::default() }.into()
}

fn produce(size: usize, records: usize) -> Request {
    let mut batch = BatchBuilder::new();
    (0..records).for_each(|_| batch.push(NOW.wall, None, Some(&vec![b'v'; size])));
    let partition = PartitionProduceData { index: 0, records: Some(batch.build().to_bytes()) };
    let topic = TopicProduceData {
        name: "t".into(),
        partition_data: vec![partition],
        ..Default::default()
    };
    ProduceRequest { acks: -1, timeout_ms: 1000, topic_data: vec![topic], ..Default::default() }
        .into()
}

fn frame_of_fetch() -> Bytes {
    let partition = FetchPartition { partition_max_bytes: 1 << 30, ..Default::default() };
    let topic = FetchTopic { topic: "t".into(), partitions: vec![partition], ..Default::default() };
    frame(&FetchRequest { max_bytes: 1 << 30, topics: vec![topic], ..Default::default() }.into())
}

/// Returns the frame of a request, without its length field.
fn frame(request: &Request) -> Bytes {
    let version = match request.key() {
        ApiKey::Produce | ApiKey::Fetch => 12,
        key => *key.advertised().end(),
    };
    let header = RequestHeader {
        api_key: request.key(),
        version,
        correlation_id: 1,
        client_id: Some("c".into()),
    };
    let (mut out, mut pieces) = (Out::new(), Vec::new());
    encode_request(&mut out, &header, request).expect("it has a frame");
    out.take(&mut pieces);
    Bytes::from(pieces.concat()).slice(4..)
}

/// A disk that keeps small files, and no records: neither in segments nor in the append journal.
#[derive(Clone, Default)]
struct Nowhere(Arc<Mutex<BTreeMap<String, Vec<u8>>>>);

impl Nowhere {
    fn files(&self) -> MutexGuard<'_, BTreeMap<String, Vec<u8>>> {
        self.0.lock().expect("no panic under this lock")
    }
}

fn missing(path: &str) -> DiskError {
    DiskError { kind: DiskErrorKind::NotFound, message: path.to_string() }
}

impl Disk for Nowhere {
    type File = String;

    fn open(&self, path: &str) -> DiskResult<String> {
        self.files().contains_key(path).then(|| path.to_string()).ok_or_else(|| missing(path))
    }

    fn create(&self, path: &str) -> DiskResult<String> {
        self.files().insert(path.to_string(), Vec::new());
        Ok(path.to_string())
    }

    fn write_at(&self, file: &String, at: u64, parts: &[Bytes]) -> DiskResult<()> {
        if file.ends_with(".log") || file.starts_with("append-journal") {
            return Ok(());
        }
        let (mut files, written) = (self.files(), parts.concat());
        let bytes = files.get_mut(file).ok_or_else(|| missing(file))?;
        bytes.resize(bytes.len().max(at as usize + written.len()), 0);
        bytes[at as usize..at as usize + written.len()].copy_from_slice(&written);
        Ok(())
    }

    fn read_at(&self, file: &String, at: u64, len: usize) -> DiskResult<Bytes> {
        let files = self.files();
        let bytes = files.get(file).ok_or_else(|| missing(file))?;
        let from = bytes.len().min(at as usize);
        Ok(Bytes::copy_from_slice(&bytes[from..bytes.len().min(from.saturating_add(len))]))
    }

    fn set_len(&self, _: &String, _: u64) -> DiskResult<()> {
        Ok(())
    }

    fn len(&self, file: &String) -> DiskResult<u64> {
        self.files().get(file).map(|bytes| bytes.len() as u64).ok_or_else(|| missing(file))
    }

    fn written_at(&self, path: &str) -> DiskResult<Timestamp> {
        self.open(path).map(|_| NOW.wall)
    }

    fn sync_on_device(&self, _: &[String], _: &[&str]) -> DiskResult<()> {
        Ok(())
    }

    fn create_dir(&self, _: &str) -> DiskResult<()> {
        Ok(())
    }

    fn rename(&self, from: &str, to: &str) -> DiskResult<()> {
        let mut files = self.files();
        let bytes = files.remove(from).ok_or_else(|| missing(from))?;
        files.insert(to.to_string(), bytes);
        Ok(())
    }

    fn remove(&self, path: &str) -> DiskResult<()> {
        self.files().remove(path).map(drop).ok_or_else(|| missing(path))
    }

    fn remove_dir(&self, path: &str) -> DiskResult<()> {
        self.files().retain(|file, _| !file.starts_with(path));
        Ok(())
    }

    fn list(&self, path: &str) -> DiskResult<Vec<(String, Option<u64>)>> {
        let files = self.files();
        let inside = files.iter().filter(|(file, _)| path.is_empty() && !file.contains('/'));
        Ok(inside.map(|(file, bytes)| (file.clone(), Some(bytes.len() as u64))).collect())
    }

    fn space(&self) -> DiskResult<(u64, u64)> {
        Ok((1 << 40, 1 << 41))
    }
}
