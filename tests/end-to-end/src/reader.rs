//! Members of a consumer group. They check every record that they read, and the offset at which
//! they resume.

use std::sync::atomic::{AtomicBool, AtomicI64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use rdkafka::ClientContext;
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer, ConsumerContext, Rebalance};
use rdkafka::error::KafkaError;
use rdkafka::message::{BorrowedMessage, Message};
use rdkafka::types::RDKafkaErrorCode;
use rdkafka::{Offset, TopicPartitionList};

use crate::kafka::{config, leave};
use crate::test_topic::{TestTopic, place};

/// The progress of the whole group, shared by its readers.
#[derive(Debug)]
pub struct Progress {
    /// By partition, the next offset that no reader has read yet.
    next: Vec<AtomicI64>,
    /// By partition, the highest offset whose commit the server has acknowledged.
    committed: Vec<AtomicI64>,
    again: AtomicUsize,
    commits: AtomicUsize,
    faults: Mutex<Vec<String>>,
}

/// The positions of one member in all partitions.
#[derive(Clone)]
struct Positions {
    group: Arc<Progress>,
    all: Arc<Mutex<Vec<Position>>>,
}

#[derive(Clone, Copy, Default)]
struct Position {
    /// The next offset that the member reads. It is reset when partitions are revoked.
    next: Option<i64>,
    /// The member must not resume below this offset. It is the offset that was committed when the
    /// partition was last assigned to the member, or that the member itself has committed since.
    /// Later commits of other members do not count: a member that was removed from the group while
    /// its coordinator stood still learns of it late.
    floor: i64,
}

impl ClientContext for Positions {}

impl ConsumerContext for Positions {
    fn pre_rebalance(&self, _: &BaseConsumer<Positions>, rebalance: &Rebalance<'_>) {
        for (partition, known) in
            self.all.lock().expect("nobody panics here").iter_mut().enumerate()
        {
            match rebalance {
                Rebalance::Revoke(_) => known.next = None,
                Rebalance::Assign(_) => {
                    known.floor = self.group.committed[partition].load(Ordering::SeqCst)
                }
                Rebalance::Error(_) => {}
            }
        }
    }
}

type Member = BaseConsumer<Positions>;

/// One member of the group, in its own thread.
#[derive(Debug)]
pub struct Reader {
    stop: Arc<AtomicBool>,
    thread: JoinHandle<()>,
}

impl Reader {
    /// Joins the topic's group.
    pub fn start(test_topic: &TestTopic, progress: &Arc<Progress>) -> Reader {
        let group = [("group.id", test_topic.group.as_str()), ("auto.offset.reset", "error")];
        let mut config = config(&test_topic.bootstrap, &group);
        config.set("enable.auto.commit", "false").set("session.timeout.ms", "6000");
        config.set("heartbeat.interval.ms", "300").set("fetch.wait.max.ms", "100");
        let all = Arc::new(Mutex::new(vec![Position::default(); test_topic.partitions]));
        let positions = Positions { group: Arc::clone(progress), all };
        let consumer: Member = config
            .create_with_context(positions.clone())
            .expect("the consumer's configs are right");
        consumer.subscribe(&[&test_topic.topic]).expect("a subscription is taken");
        let stop = Arc::new(AtomicBool::new(false));
        let stopped = Arc::clone(&stop);
        let shared = Arc::clone(progress);
        let topic = test_topic.topic.clone();
        let thread = std::thread::spawn(move || {
            let mut last = Instant::now();
            while !stopped.load(Ordering::Relaxed) {
                match consumer.poll(Duration::from_millis(20)) {
                    Some(Ok(message)) => shared.take(&message, &positions),
                    Some(Err(error)) if is_reset(&error) => {
                        shared.fault(format!("no place to resume at: {error}"))
                    }
                    // The server is down at the moment. librdkafka reports that and retries.
                    Some(Err(_)) | None => {}
                }
                if last.elapsed() > Duration::from_millis(100) {
                    shared.commit(&consumer, &topic, &positions);
                    last = Instant::now();
                }
            }
            leave(consumer, |message| shared.take(message, &positions));
        });
        Reader { stop, thread }
    }

    /// Stops the reader without a last commit. The next owner of its partitions reads some records
    /// again, and must miss none.
    pub fn crash(self) {
        self.stop.store(true, Ordering::Relaxed);
        self.thread.join().expect("a reader's thread ends well");
    }
}

/// Returns whether the server lost the group's position: it has no committed offset, or one that is
/// not in its log.
pub fn is_reset(error: &KafkaError) -> bool {
    error.rdkafka_error_code() == Some(RDKafkaErrorCode::AutoOffsetReset)
}

impl Progress {
    /// Creates the progress of a group whose committed offsets are 0 in each of `partitions`
    /// partitions.
    pub fn new(partitions: usize) -> Progress {
        let zeros = || (0..partitions).map(|_| AtomicI64::new(0)).collect();
        let again = AtomicUsize::new(0);
        let commits = AtomicUsize::new(0);
        Progress {
            next: zeros(),
            committed: zeros(),
            again,
            commits,
            faults: Mutex::new(Vec::new()),
        }
    }

    /// Returns the number of commits that the server has acknowledged.
    pub fn commits(&self) -> usize {
        self.commits.load(Ordering::Relaxed)
    }

    /// Returns the number of records that were read again, because a reader had stopped before it
    /// committed them.
    pub fn again(&self) -> usize {
        self.again.load(Ordering::Relaxed)
    }

    /// Returns by partition the next offset that no reader has read yet.
    pub fn next(&self) -> Vec<usize> {
        self.next.iter().map(|next| next.load(Ordering::SeqCst) as usize).collect()
    }

    /// Returns the violations that readers have seen.
    pub fn faults(&self) -> Vec<String> {
        self.faults.lock().expect("nobody panics here").clone()
    }

    /// Checks one record: it is at the offset that its value names, no record before it was
    /// skipped, and the reader did not resume below a committed offset.
    fn take(&self, message: &BorrowedMessage<'_>, positions: &Positions) {
        let partition = message.partition() as usize;
        let offset = message.offset();
        let said = place(message.payload().unwrap_or_default());
        let next = self.next[partition].load(Ordering::SeqCst);
        let (before, floor) = {
            let known = &mut positions.all.lock().expect("nobody panics here")[partition];
            (known.next.replace(offset + 1), known.floor)
        };
        if said != Some((partition, offset as usize)) {
            self.fault(format!("partition {partition}, offset {offset} holds {said:?}"));
        }
        if offset > next {
            self.fault(format!("partition {partition}: {next} to {offset} were never read"));
        }
        // A record that does not follow the previous one shows where the member resumed.
        if before != Some(offset) && offset < floor {
            self.fault(format!(
                "partition {partition}: resumed at {offset}, but {floor} was committed"
            ));
        }
        if offset < next {
            self.again.fetch_add(1, Ordering::Relaxed);
        }
        self.next[partition].fetch_max(offset + 1, Ordering::SeqCst);
    }

    /// Commits what this member has read of the partitions that it owns.
    fn commit(&self, consumer: &Member, topic: &str, positions: &Positions) {
        let known = positions.all.lock().expect("nobody panics here").clone();
        let mut list = TopicPartitionList::new();
        for (partition, Position { next, .. }) in known.iter().enumerate() {
            if let Some(next) = next {
                let next = Offset::Offset(*next);
                list.add_partition_offset(topic, partition as i32, next)
                    .expect("an offset can be listed");
            }
        }
        // A commit may fail while the server is down or the group rebalances. It is not
        // acknowledged then, so nothing is recorded.
        if list.count() > 0 && consumer.commit(&list, CommitMode::Sync).is_ok() {
            self.commits.fetch_add(1, Ordering::Relaxed);
            let mut all = positions.all.lock().expect("nobody panics here");
            for (partition, Position { next, .. }) in known.iter().enumerate() {
                let next = next.unwrap_or(0);
                self.committed[partition].fetch_max(next, Ordering::SeqCst);
                all[partition].floor = all[partition].floor.max(next);
            }
        }
    }

    fn fault(&self, text: String) {
        self.faults.lock().expect("nobody panics here").push(text);
    }
}
