//! Clients connect before all brokers have started. Every topic must still get as many replicas as
//! the configs say.

use std::collections::BTreeSet;
use std::io;
use std::net::SocketAddr;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use quipu_end_to_end::kafka::{self, Record, consumer, poll, send, sender, until};
use quipu_end_to_end::line::Line;
use quipu_end_to_end::manual_cluster::{ManualCluster, PATIENCE};
use quipu_end_to_end::view::View;
use quipu_protocol::wire::messages::find_coordinator::FindCoordinatorRequest;
use quipu_protocol::wire::messages::metadata::{MetadataRequest, MetadataRequestTopic};
use rdkafka::consumer::{CommitMode, Consumer};
use rdkafka::producer::Producer;

use super::{THREE, write};

const TOPIC: &str = "orders";
const OFFSETS: &str = "__consumer_offsets";
const GROUP: &str = "shop";

const METADATA: i16 = 9;
const FIND_COORDINATOR: i16 = 3;

/// The pause between the first starts of two brokers.
const PAUSE: Duration = Duration::from_secs(4);

/// The configs of consumers that find a new topic quickly.
const READER: [(&str, &str); 3] = [
    ("auto.offset.reset", "earliest"),
    ("topic.metadata.refresh.interval.ms", "500"),
    ("session.timeout.ms", "6000"),
];

#[test]
fn topics_created_while_voters_start_get_all_replicas() {
    start_under_clients(&THREE);
}

#[test]
fn topics_created_before_brokers_join_get_all_replicas() {
    start_under_clients(&[1]);
}

/// Starts three brokers one after the other, while clients already ask all of them for a topic and
/// a group.
fn start_under_clients(voters: &[i32]) {
    let configs =
        ["default.replication.factor=3", "min.insync.replicas=2", "offsets.topic.num.partitions=3"];
    let mut cluster = ManualCluster::new(3, &configs);
    let voters = cluster.voters(voters);
    let all = cluster.bootstrap(&THREE);
    let eager = Eager::start(THREE.map(|id| cluster.address(id)));
    let patient = [("enable.idempotence", "true"), ("topic.metadata.propagation.max.ms", "300000")];
    let (producer, acks) = sender(&all, &patient);
    let reader = consumer(&all, GROUP, &READER);
    reader.subscribe(&[TOPIC]).expect("a subscription is taken");
    let mut sent = 0;
    let mut found = Vec::new();
    for id in THREE {
        cluster.start(id, &["--voters", &voters]);
        for _ in 0..100 {
            send(&producer, TOPIC, &Record::of(0, sent.to_string()), sent);
            sent += 1;
        }
        found.extend(poll(&reader, usize::MAX, PAUSE));
    }
    have_replicas(&mut cluster, &THREE, &[TOPIC, OFFSETS]);
    eager.end();
    producer.flush(PATIENCE).expect("every record is answered");
    let acknowledged = acks.taken().into_iter().filter(|(_, delivery)| delivery.is_ok());
    let acknowledged: BTreeSet<usize> = acknowledged.map(|(number, _)| number).collect();
    assert!(!acknowledged.is_empty(), "no record was acknowledged: {:?}", acks.taken().first());
    until("the group reads every acknowledged record", PATIENCE, || {
        found.extend(poll(&reader, usize::MAX, Duration::from_millis(200)));
        numbers(&found).is_superset(&acknowledged)
    });
    reader.commit_consumer_state(CommitMode::Sync).expect("a commit is taken");
    cluster.healthy(&THREE);
}

#[test]
fn single_broker_works_without_configs() {
    let mut cluster = ManualCluster::new(1, &[]);
    cluster.start(1, &[]);
    serves(&mut cluster, &[1]);
}

#[test]
fn two_brokers_work_without_configured_replication_factors() {
    let mut cluster = ManualCluster::new(2, &[]);
    let voters = cluster.voters(&[1, 2]);
    [1, 2].iter().for_each(|id| cluster.start(*id, &["--voters", &voters]));
    serves(&mut cluster, &[1, 2]);
}

#[test]
fn offsets_topic_gets_three_replicas_once_brokers_join() {
    let mut cluster = ManualCluster::new(3, &["offsets.topic.num.partitions=3"]);
    let voters = cluster.voters(&[1]);
    cluster.start(1, &["--voters", &voters]);
    serves(&mut cluster, &[1]);
    [2, 3].iter().for_each(|id| cluster.start(*id, &["--voters", &voters]));
    have_replicas(&mut cluster, &THREE, &[OFFSETS]);
    let bootstrap = cluster.bootstrap(&THREE);
    write(&bootstrap, TOPIC, 10..20);
    resumes(&bootstrap, 10..20);
}

/// Creates one topic with a command and another by its first record. Writes to both, and reads the
/// second in a group that resumes.
fn serves(cluster: &mut ManualCluster, ids: &[i32]) {
    cluster.in_sync(ids);
    let bootstrap = cluster.bootstrap(ids);
    let made = cluster.quipu(ids, &["topic", "create", "by-hand"]);
    assert_eq!(made.code, 0, "{made:?}");
    write(&bootstrap, "by-hand", 0..5);
    write(&bootstrap, TOPIC, 0..5);
    resumes(&bootstrap, 0..5);
    write(&bootstrap, TOPIC, 5..10);
    resumes(&bootstrap, 5..10);
    cluster.healthy(ids);
}

/// Checks that a new member of the group reads exactly these records of the topic, and commits
/// them.
fn resumes(bootstrap: &str, wanted: Range<usize>) {
    let reader = consumer(bootstrap, GROUP, &READER);
    reader.subscribe(&[TOPIC]).expect("a subscription is taken");
    let found = poll(&reader, wanted.len(), PATIENCE);
    let offsets: Vec<usize> = found.iter().map(|(offset, _)| *offset as usize).collect();
    assert_eq!(offsets, wanted.collect::<Vec<_>>());
    reader.commit_consumer_state(CommitMode::Sync).expect("a commit is taken");
    kafka::leave(reader, |_| {});
}

/// Waits until each partition of these topics has an in-sync replica on every one of these brokers.
fn have_replicas(cluster: &mut ManualCluster, ids: &[i32], topics: &[&str]) {
    let is_everywhere = |view: &View, topic: &str| {
        let mut places = view.partitions.iter().filter(|((name, _), _)| name == topic).peekable();
        places.peek().is_some() && places.all(|(_, at)| at.isr == ids)
    };
    cluster.agree("every broker has a replica", ids, |view| {
        view.brokers == ids && topics.iter().all(|topic| is_everywhere(view, topic))
    });
}

fn numbers(found: &[(i64, Record)]) -> BTreeSet<usize> {
    let text = |record: &Record| String::from_utf8(record.value.clone()?).ok()?.parse().ok();
    found.iter().filter_map(|(_, record)| text(record)).collect()
}

/// Clients that ask each broker for the topic and for the group's coordinator again and again, with
/// hardly a pause: the time in which only some of the brokers are known is short.
struct Eager {
    stop: Arc<AtomicBool>,
    threads: Vec<JoinHandle<()>>,
}

impl Eager {
    fn start(brokers: [SocketAddr; 3]) -> Eager {
        let stop = Arc::new(AtomicBool::new(false));
        let client = |broker: SocketAddr| {
            let stopped = Arc::clone(&stop);
            std::thread::spawn(move || {
                while !stopped.load(Ordering::Relaxed) {
                    // If a broker is down or closes the connection, the client asks again.
                    let _ = ask(broker);
                    std::thread::sleep(Duration::from_millis(2));
                }
            })
        };
        Eager { threads: brokers.map(client).into(), stop }
    }

    fn end(self) {
        self.stop.store(true, Ordering::Relaxed);
        self.threads
            .into_iter()
            .for_each(|thread| thread.join().expect("an eager client ends well"));
    }
}

fn ask(broker: SocketAddr) -> io::Result<()> {
    let mut line = Line::open(broker, Duration::from_secs(1))?;
    let topic = MetadataRequestTopic { name: Some(TOPIC.to_string()), ..Default::default() };
    let create = MetadataRequest {
        topics: Some(vec![topic]),
        allow_auto_topic_creation: true,
        ..Default::default()
    };
    let find = FindCoordinatorRequest { key: GROUP.to_string(), ..Default::default() };
    line.ask(&create.into(), METADATA)?;
    line.ask(&find.into(), FIND_COORDINATOR)?;
    Ok(())
}
