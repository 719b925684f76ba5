//! A load: an idempotent producer with `acks=all` that writes to all partitions in turn, as fast as
//! it gets acknowledgements.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use rdkafka::producer::{Producer, ThreadedProducer};

use crate::kafka::{PATIENCE, Record, config, send, until};
use crate::pulse::Pulse;
use crate::scene::{Scene, value};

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
    pub pulse: Pulse,
    stop: Arc<AtomicBool>,
    thread: JoinHandle<()>,
}

impl Load {
    /// Starts to write to the scene's topic.
    pub fn start(scene: &Scene, pace: Pace, configs: &[(&str, &str)]) -> Load {
        let mut config =
            config(&scene.bootstrap, &[("enable.idempotence", "true"), ("acks", "all")]);
        config.set("linger.ms", "2").set("batch.num.messages", "50").set("retry.backoff.ms", "20");
        config.set("queue.buffering.max.messages", "4000").set("message.timeout.ms", "300000");
        for (name, value) in configs {
            config.set(*name, *value);
        }
        let pulse = Pulse::new(scene.partitions);
        let sender =
            config.create_with_context(pulse.clone()).expect("the producer's configs are right");
        let stop = Arc::new(AtomicBool::new(false));
        let (stopped, shared, scene) = (Arc::clone(&stop), pulse.clone(), scene.clone());
        let thread = std::thread::spawn(move || {
            let mut turn = 0;
            while !stopped.load(Ordering::Relaxed) {
                next(&sender, &scene, &shared, turn % scene.partitions);
                turn += 1;
                if turn.is_multiple_of(pace.burst) {
                    std::thread::sleep(pace.pause);
                }
            }
            // Records that could not be sent count as faults, and `finish` checks for those.
            let _ = sender.flush(PATIENCE);
        });
        Load { pulse, stop, thread }
    }

    /// Waits until `more` further records are acknowledged. A round without acknowledged records
    /// would prove nothing.
    pub fn progress(&self, more: usize, round: usize) {
        let goal = self.pulse.count() + more;
        until(&format!("{more} acknowledgements in round {round}"), PATIENCE, || {
            self.pulse.count() >= goal
        });
    }

    /// Stops the load and waits for the last acknowledgement. Returns by partition the number of
    /// records that were sent.
    pub fn finish(self) -> Vec<usize> {
        self.stop.store(true, Ordering::Relaxed);
        self.thread.join().expect("the load's thread ends well");
        let (faults, sent) = (self.pulse.faults(), self.pulse.sent());
        assert!(
            faults.is_empty(),
            "{} faults, the first: {:#?}",
            faults.len(),
            &faults[..faults.len().min(3)]
        );
        assert_eq!(
            self.pulse.count(),
            sent.iter().sum::<usize>(),
            "every record is acknowledged once"
        );
        sent
    }
}

fn next(sender: &ThreadedProducer<Pulse>, scene: &Scene, pulse: &Pulse, partition: usize) {
    if let Some(sequence) = pulse.next(partition, BACKLOG) {
        let record = Record::of(partition as i32, value(partition, sequence));
        send(sender, &scene.topic, &record, sequence);
    }
}
