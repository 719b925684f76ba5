//! A load: an idempotent producer with `acks=all` that writes to all partitions in turn, as fast as
//! it gets acknowledgements.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use rdkafka::producer::{Producer, ThreadedProducer};

use crate::ack_tracker::AckTracker;
use crate::kafka::{PATIENCE, Record, config, send, until};
use crate::test_topic::{TestTopic, value};

/// The number of records of one partition that may wait for their acknowledgements. Without this
/// limit, a partition without a leader would fill the queue that all partitions share.
const BACKLOG: usize = 300;

/// The rate of a load: bursts with pauses between them.
#[derive(Clone, Copy, Debug)]
pub struct Pace {
    /// The number of records in a burst, of all partitions together.
    pub burst: usize,
    /// The pause after each burst.
    pub pause: Duration,
}

/// A producer in its own thread.
#[derive(Debug)]
pub struct Load {
    /// The acknowledgements.
    pub ack_tracker: AckTracker,
    stop: Arc<AtomicBool>,
    thread: JoinHandle<()>,
}

impl Load {
    /// Starts to write to the topic.
    pub fn start(test_topic: &TestTopic, pace: Pace, configs: &[(&str, &str)]) -> Load {
        let mut config =
            config(&test_topic.bootstrap, &[("enable.idempotence", "true"), ("acks", "all")]);
        config.set("linger.ms", "2").set("batch.num.messages", "50").set("retry.backoff.ms", "20");
        config.set("queue.buffering.max.messages", "4000").set("message.timeout.ms", "300000");
        for (name, value) in configs {
            config.set(*name, *value);
        }
        let ack_tracker = AckTracker::new(test_topic.partitions);
        let sender = config
            .create_with_context(ack_tracker.clone())
            .expect("the producer's configs are right");
        let stop = Arc::new(AtomicBool::new(false));
        let stopped = Arc::clone(&stop);
        let shared = ack_tracker.clone();
        let test_topic = test_topic.clone();
        let thread = std::thread::spawn(move || {
            let mut turn = 0;
            while !stopped.load(Ordering::Relaxed) {
                next(&sender, &test_topic, &shared, turn % test_topic.partitions);
                turn += 1;
                if turn.is_multiple_of(pace.burst) {
                    std::thread::sleep(pace.pause);
                }
            }
            // Records that could not be sent count as faults, and `finish` checks for those.
            let _ = sender.flush(PATIENCE);
        });
        Load { ack_tracker, stop, thread }
    }

    /// Waits until `more` further records are acknowledged. A round without acknowledged records
    /// would prove nothing.
    pub fn progress(&self, more: usize, round: usize) {
        let goal = self.ack_tracker.count() + more;
        until(&format!("{more} acknowledgements in round {round}"), PATIENCE, || {
            self.ack_tracker.count() >= goal
        });
    }

    /// Stops the load and waits for the last acknowledgement. Returns by partition the number of
    /// records that were sent.
    pub fn finish(self) -> Vec<usize> {
        self.stop.store(true, Ordering::Relaxed);
        self.thread.join().expect("the load's thread ends well");
        let faults = self.ack_tracker.faults();
        let sent = self.ack_tracker.sent();
        assert!(
            faults.is_empty(),
            "{} faults, the first: {:#?}",
            faults.len(),
            &faults[..faults.len().min(3)]
        );
        assert_eq!(
            self.ack_tracker.count(),
            sent.iter().sum::<usize>(),
            "every record is acknowledged once"
        );
        sent
    }
}

fn next(
    sender: &ThreadedProducer<AckTracker>,
    test_topic: &TestTopic,
    ack_tracker: &AckTracker,
    partition: usize,
) {
    if let Some(sequence) = ack_tracker.next(partition, BACKLOG) {
        let record = Record::of(partition as i32, value(partition, sequence));
        send(sender, &test_topic.topic, &record, sequence);
    }
}
