//! The acknowledgements of a load: how many there are, and how long each partition went without
//! one.

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use rdkafka::ClientContext;
use rdkafka::error::KafkaError;
use rdkafka::message::{DeliveryResult, Message};
use rdkafka::producer::ProducerContext;
use rdkafka::types::RDKafkaErrorCode;

/// The acknowledgements so far, shared between the producer, its load and the test.
#[derive(Clone, Debug)]
pub struct AckTracker(Arc<Mutex<State>>);

#[derive(Debug)]
struct State {
    marked: Instant,
    partitions: Vec<PartitionAcks>,
    faults: Vec<String>,
}

/// The records of one partition.
#[derive(Clone, Copy, Debug)]
struct PartitionAcks {
    /// The number of records that were given to librdkafka.
    sent: usize,
    acknowledged: usize,
    /// The number of records that were given to librdkafka before the mark.
    sent_before: usize,
    last: Instant,
    /// The longest time without an acknowledgement since the mark.
    longest: Duration,
    /// The time from the mark to the first acknowledgement of a record that was sent after it.
    answered: Option<Duration>,
}

/// The outage of one partition since the mark.
#[derive(Clone, Copy, Debug)]
pub struct Outage {
    /// The longest time without an acknowledgement. The time since the last acknowledgement before
    /// the mark counts, and so does the time from the last acknowledgement until now.
    pub longest: Duration,
    /// The time from the mark to the first acknowledgement of a record that was sent after it.
    /// `None` if there is none yet.
    pub answered: Option<Duration>,
}

impl AckTracker {
    /// Creates the counters for a topic with this number of partitions.
    pub fn new(partitions: usize) -> AckTracker {
        let now = Instant::now();
        let acks = PartitionAcks {
            sent: 0,
            acknowledged: 0,
            sent_before: 0,
            last: now,
            longest: Duration::ZERO,
            answered: None,
        };
        AckTracker(Arc::new(Mutex::new(State {
            marked: now,
            partitions: vec![acks; partitions],
            faults: Vec::new(),
        })))
    }

    /// Counts a record that is about to be given to librdkafka, and returns its sequence number in
    /// the partition. Returns `None` while `backlog` records of the partition wait for their
    /// acknowledgements.
    pub fn next(&self, partition: usize, backlog: usize) -> Option<usize> {
        let acks = &mut self.state().partitions[partition];
        if acks.sent - acks.acknowledged >= backlog {
            return None;
        }
        acks.sent += 1;
        Some(acks.sent - 1)
    }

    /// Returns the number of acknowledged records.
    pub fn count(&self) -> usize {
        self.state().partitions.iter().map(|acks| acks.acknowledged).sum()
    }

    /// Returns by partition the number of records that were given to librdkafka.
    pub fn sent(&self) -> Vec<usize> {
        self.state().partitions.iter().map(|acks| acks.sent).collect()
    }

    /// Sets the mark: outages are measured from now on.
    pub fn mark(&self) {
        let state = &mut *self.state();
        state.marked = Instant::now();
        for acks in &mut state.partitions {
            (acks.sent_before, acks.longest, acks.answered) = (acks.sent, Duration::ZERO, None);
        }
    }

    /// Counts only records that are sent from now on as sent after the mark. A record that was
    /// acknowledged while a signal was being delivered does not show that the partition works
    /// again.
    pub fn only_from_here(&self) {
        for acks in &mut self.state().partitions {
            (acks.sent_before, acks.answered) = (acks.sent, None);
        }
    }

    /// Returns the outage of each partition since the mark.
    pub fn outages(&self) -> Vec<Outage> {
        let state = self.state();
        let outage = |acks: &PartitionAcks| Outage {
            longest: acks.longest.max(acks.last.elapsed()),
            answered: acks.answered,
        };
        state.partitions.iter().map(outage).collect()
    }

    /// Returns the faults so far: records that were given up, acknowledgements with a wrong offset,
    /// fatal errors of the producer.
    pub fn faults(&self) -> Vec<String> {
        self.state().faults.clone()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("no thread panics with the lock")
    }
}

impl State {
    fn acknowledge(&mut self, (partition, offset): (usize, i64), sequence: usize) {
        let now = Instant::now();
        let marked = self.marked;
        let acks = &mut self.partitions[partition];
        acks.acknowledged += 1;
        acks.longest = acks.longest.max(now - acks.last);
        acks.last = now;
        if sequence >= acks.sent_before {
            acks.answered.get_or_insert(now - marked);
        }
        // librdkafka gets no offset when the broker reports a batch as a duplicate. The readers
        // check where it is.
        if offset >= 0 && offset != sequence as i64 {
            self.faults.push(format!("{partition}:{sequence} was acknowledged at offset {offset}"));
        }
    }
}

impl ClientContext for AckTracker {
    fn error(&self, error: KafkaError, reason: &str) {
        // Other errors also show in the delivery results of records. An unreachable broker is not a
        // fault.
        if error.rdkafka_error_code() == Some(RDKafkaErrorCode::Fatal) {
            self.state().faults.push(format!("the producer cannot go on: {error}: {reason}"));
        }
    }
}

impl ProducerContext for AckTracker {
    type DeliveryOpaque = usize;

    fn delivery(&self, result: &DeliveryResult<'_>, sequence: usize) {
        let mut state = self.state();
        match result {
            Ok(message) => {
                state.acknowledge((message.partition() as usize, message.offset()), sequence)
            }
            Err((error, message)) => {
                state
                    .faults
                    .push(format!("{}:{sequence} was given up: {error}", message.partition()));
            }
        }
    }
}

#[test]
fn only_a_record_sent_after_the_mark_counts() {
    let ack_tracker = AckTracker::new(2);
    assert_eq!(
        [0, 0, 1].map(|partition| ack_tracker.next(partition, 2)),
        [Some(0), Some(1), Some(0)]
    );
    assert_eq!(ack_tracker.next(0, 2), None);
    ack_tracker.mark();
    ack_tracker.state().acknowledge((0, 0), 0);
    assert_eq!(ack_tracker.outages()[0].answered, None);
    assert_eq!(ack_tracker.next(0, 2), Some(2));
    ack_tracker.state().acknowledge((0, 1), 1);
    ack_tracker.state().acknowledge((0, 2), 2);
    assert!(
        ack_tracker.outages()[0].answered.is_some() && ack_tracker.outages()[1].answered.is_none()
    );
    assert_eq!(
        (ack_tracker.count(), ack_tracker.sent(), ack_tracker.faults().len()),
        (3, vec![3, 1], 0)
    );
    ack_tracker.state().acknowledge((1, 5), 0);
    assert_eq!(ack_tracker.faults(), ["1:0 was acknowledged at offset 5"]);
}
