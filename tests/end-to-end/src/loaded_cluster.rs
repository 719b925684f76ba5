//! A cluster under load, and a consumer group that checks the records. The chaos, failover and
//! upgrade tests are based on it.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rand::{RngExt, SeedableRng};
use rand_xoshiro::SplitMix64;

use crate::ack_tracker::Outage;
use crate::cluster::Cluster;
use crate::kafka::until;
use crate::load::{Load, Pace};
use crate::reader::{Progress, Reader};
use crate::sent_records::SentRecords;
use crate::test_topic::TestTopic;
use crate::view::View;

/// The number of partitions of the topic. Each has a replica on every broker.
const PARTITIONS: usize = 6;

/// The number of members of the group.
const READERS: usize = 3;

/// How long a partition may go without an acknowledgement. After that, the test fails.
const SILENCE: Duration = Duration::from_secs(120);

/// The configs of the brokers that differ from the defaults.
const CONFIGS: [&str; 5] = [
    "min.insync.replicas=2",
    "default.replication.factor=3",
    "offsets.topic.replication.factor=3",
    "offsets.topic.num.partitions=6",
    "group.initial.rebalance.delay.ms=100",
];

/// The timeouts of the producer, shorter than librdkafka's defaults. With those, the producer waits
/// half a minute for a paused broker, although another broker may already lead. That would hide how
/// long the cluster takes.
const PRODUCER: [(&str, &str); 2] = [("request.timeout.ms", "1000"), ("socket.timeout.ms", "1000")];

/// 2,000 records a second, so that times without acknowledgements are measured to a few ms.
const PACE: Pace = Pace { burst: 10, pause: Duration::from_millis(5) };

/// A cluster, its load and its readers.
#[derive(Debug)]
pub struct LoadedCluster {
    /// The brokers.
    pub cluster: Cluster,
    /// The topic and the group.
    pub test_topic: TestTopic,
    /// The producer.
    pub load: Load,
    /// The source of random faults, brokers and waiting times. The same seed gives the same ones.
    pub rng: SplitMix64,
    progress: Arc<Progress>,
    readers: Vec<Reader>,
    started: Instant,
    strikes: usize,
}

impl LoadedCluster {
    /// Starts the cluster, the load and the readers.
    pub fn start(name: &str, seed: u64) -> LoadedCluster {
        LoadedCluster::start_from(None, name, seed)
    }

    /// Starts the cluster with brokers of this binary, the load and the readers. `None` is the
    /// binary under test.
    pub fn start_from(binary: Option<&Path>, name: &str, seed: u64) -> LoadedCluster {
        let cluster = Cluster::start_from(binary, &CONFIGS);
        let test_topic = TestTopic::open(&cluster.bootstrap(), name, (PARTITIONS, 3));
        let progress = Arc::new(Progress::new(PARTITIONS));
        let readers = (0..READERS).map(|_| Reader::start(&test_topic, &progress)).collect();
        let load = Load::start(&test_topic, PACE, &PRODUCER);
        let rng = SplitMix64::seed_from_u64(seed);
        let started = Instant::now();
        LoadedCluster { cluster, test_topic, load, rng, progress, readers, started, strikes: 0 }
    }

    /// Returns the time since the start.
    pub fn elapsed(&self) -> Duration {
        self.started.elapsed()
    }

    /// Waits until all replicas are in sync and every partition acknowledges records, and then for
    /// a random time. Every second call also waits for a commit of the group. After the other
    /// calls, the group may still be rebalancing.
    pub fn calm(&mut self) -> View {
        let view = self.cluster.whole();
        self.load.ack_tracker.mark();
        self.all_answered("before a strike");
        if self.strikes.is_multiple_of(2) {
            let commits = self.progress.commits();
            until("a commit", SILENCE, || self.progress.commits() > commits);
        }
        std::thread::sleep(Duration::from_millis(self.rng.random_range(0..500)));
        self.strikes += 1;
        view
    }

    /// Waits until every partition has acknowledged a record that was sent after the mark.
    pub fn all_answered(&self, when: &str) {
        let all: Vec<usize> = (0..PARTITIONS).collect();
        self.answered(&all, when);
    }

    /// Waits until each of these partitions has acknowledged a record that was sent after the mark.
    pub fn answered(&self, partitions: &[usize], when: &str) {
        let end = Instant::now() + SILENCE;
        loop {
            self.faultless();
            let outages = self.load.ack_tracker.outages();
            let silent = |partition: &usize| outages[*partition].answered.is_none();
            let waiting: Vec<usize> = partitions.iter().copied().filter(silent).collect();
            if waiting.is_empty() {
                return;
            }
            let late = Instant::now() > end;
            assert!(!late, "{when}: partitions {waiting:?} acknowledge nothing after {SILENCE:?}");
            std::thread::sleep(Duration::from_millis(5));
        }
    }

    /// Waits until the cluster has recovered from a fault. Returns the outage of each partition
    /// since the mark.
    pub fn over(&mut self, when: &str) -> Vec<Outage> {
        self.cluster.whole();
        self.all_answered(when);
        let outages = self.load.ack_tracker.outages();
        // An existing librdkafka member continues at its own position. Only a new member fetches
        // the committed offsets.
        let next = self.strikes % READERS;
        let new = Reader::start(&self.test_topic, &self.progress);
        std::mem::replace(&mut self.readers[next], new).crash();
        self.faultless();
        outages
    }

    /// Panics if the load or a reader has seen a fault.
    fn faultless(&self) {
        let faults = [self.load.ack_tracker.faults(), self.progress.faults()].concat();
        assert!(
            faults.is_empty(),
            "{} faults, the first: {:#?}",
            faults.len(),
            &faults[..faults.len().min(10)]
        );
    }

    /// Ends the load, checks the log and the readers against it, and prints what was proved.
    pub fn finish(self, name: &str) {
        let LoadedCluster { cluster, test_topic, load, progress, readers, started, .. } = self;
        let sent = load.finish();
        let sent_records = SentRecords { test_topic: &test_topic, sent: &sent };
        sent_records.log_is_exact();
        sent_records.readers_saw_everything(readers, &progress);
        let all = sent.iter().sum::<usize>();
        let consumed = progress.next().iter().sum::<usize>();
        let again = progress.again();
        let commits = progress.commits();
        let took = started.elapsed().as_secs();
        println!(
            "{name}: {all} records in {took} s, all acknowledged once: 0 lost, 0 doubled, 0 \
             reordered"
        );
        println!("{name}: {consumed} consumed, {again} of them again after a reader had crashed");
        println!(
            "{name}: {commits} commits acknowledged, every resume at or after the last of them"
        );
        drop(cluster);
    }
}
