//! The exactly-once pipelines of the chaos test. In each, two members of a group copy the same
//! input to an output topic.

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use rdkafka::consumer::Consumer;
use rdkafka::{Offset, TopicPartitionList};

use crate::client_process::{ClientProcess, Logs};
use crate::copies::{committed, differences};
use crate::foreign::Installed;
use crate::kafka::{Admin, PATIENCE, consumer, unique, until};
use crate::load::{Load, Pace};
use crate::members::Members;
use crate::route::Route;
use crate::tally::Tally;
use crate::test_topic::TestTopic;

/// The number of partitions of the input and of each output.
const PARTITIONS: usize = 4;

/// 300 records a second.
const PACE: Pace = Pace { burst: 6, pause: Duration::from_millis(20) };

/// The timeout until a pipeline commits its first transaction, and until it has copied the whole
/// input.
const PROGRESS: Duration = Duration::from_secs(180);

/// The producer of the input, and all pipelines.
#[derive(Debug)]
pub struct Pipelines {
    load: Load,
    all: Vec<Pipeline>,
    _logs: Logs,
}

#[derive(Debug)]
struct Pipeline {
    client: &'static str,
    /// The input and the group that reads it.
    test_topic: TestTopic,
    output: String,
    tally: Arc<Mutex<Tally>>,
    runner: Runner,
}

/// What runs the members of a pipeline: threads of this process for librdkafka, else a process of
/// its own.
#[derive(Debug)]
enum Runner {
    Threads(Members),
    Process(ClientProcess),
}

impl Pipelines {
    /// Starts to write the input and to copy it with librdkafka and with `clients`. Waits until
    /// each pipeline has committed a transaction.
    pub fn start(bootstrap: &str, clients: &[Installed]) -> Pipelines {
        let logs = Logs::create("quipu-pipelines");
        let input = TestTopic::open(bootstrap, "pipeline", (PARTITIONS, 3));
        let load = Load::start(&input, PACE, &[]);
        let mut all = vec![Pipeline::start(None, &input, &logs)];
        all.extend(clients.iter().map(|client| Pipeline::start(Some(client), &input, &logs)));
        for pipeline in &mut all {
            until(
                &format!("the pipeline of {} commits a transaction", pipeline.client),
                PROGRESS,
                || {
                    pipeline.faultless();
                    pipeline.tally().begun()
                },
            );
        }
        Pipelines { load, all, _logs: logs }
    }

    /// Panics if a pipeline has seen a fault.
    pub fn faultless(&mut self) {
        self.all.iter_mut().for_each(Pipeline::faultless);
    }

    /// Completes the input, lets the pipelines copy all of it, and checks their outputs and
    /// committed offsets.
    pub fn finish(mut self) {
        let sent = self.load.finish();
        self.all.iter_mut().for_each(|pipeline| pipeline.catch_up(&sent));
        self.all.iter_mut().for_each(|pipeline| pipeline.finish(&sent));
    }
}

impl Pipeline {
    /// Starts the pipeline of a client; `None` is librdkafka.
    fn start(installed: Option<&Installed>, input: &TestTopic, logs: &Logs) -> Pipeline {
        let client = installed.map_or("librdkafka", |installed| installed.name);
        let name = format!("pipeline-{client}");
        let test_topic = input.for_group(&name);
        let output = unique(&name);
        let made =
            Admin::new(&input.bootstrap).create_replicated(&output, (PARTITIONS as i32, 3), &[]);
        made.expect("a new topic is created");
        let tally = Arc::new(Mutex::new(Tally::default()));
        let shared = Arc::clone(&tally);
        let runner = match installed {
            None => {
                let log = Arc::new(logs.file("librdkafka.lines"));
                Runner::Threads(Members::start(Route::new(&test_topic, &output, shared, log)))
            }
            Some(installed) => {
                let arguments = [
                    "pipeline",
                    &test_topic.bootstrap,
                    &test_topic.topic,
                    &output,
                    &test_topic.group,
                ];
                let take = move |line: &str| {
                    shared.lock().expect("nobody panics with the lock").take(line)
                };
                Runner::Process(installed.start(&arguments, logs, take))
            }
        };
        Pipeline { client, test_topic, output, tally, runner }
    }

    fn tally(&self) -> MutexGuard<'_, Tally> {
        self.tally.lock().expect("nobody panics with the lock")
    }

    fn faultless(&mut self) {
        if let Runner::Process(process) = &mut self.runner {
            process.runs();
        }
        self.unreported();
    }

    /// Panics if the members have reported a fault.
    fn unreported(&self) {
        // The guard must be dropped before the panic: the members still use the lock, and must not
        // find it poisoned.
        let faults = self.tally().faults.clone();
        self.none(&faults);
    }

    /// Panics with the first faults, if there are any.
    fn none(&self, faults: &[String]) {
        let client = self.client;
        let first = &faults[..faults.len().min(10)];
        assert!(
            faults.is_empty(),
            "pipeline of {client}: {} faults, the first: {first:#?}",
            faults.len()
        );
    }

    /// Waits until the group has committed the end of the input.
    fn catch_up(&mut self, sent: &[usize]) {
        let end = Instant::now() + PROGRESS;
        let wanted = ends(sent);
        loop {
            self.faultless();
            let offsets = self.offsets();
            if offsets == wanted {
                return;
            }
            let client = self.client;
            assert!(
                Instant::now() < end,
                "pipeline of {client}: committed are {offsets:?}, the input ends at {wanted:?}"
            );
            std::thread::sleep(Duration::from_millis(200));
        }
    }

    /// Returns the committed offset of each partition of the input.
    fn offsets(&self) -> Vec<Offset> {
        let TestTopic { bootstrap, topic, group, .. } = &self.test_topic;
        let mut list = TopicPartitionList::new();
        list.add_partition_range(topic, 0, PARTITIONS as i32 - 1);
        let committed = consumer(bootstrap, group, &[]).committed_offsets(list, PATIENCE);
        let committed =
            committed.unwrap_or_else(|error| panic!("{group} has no committed offsets: {error}"));
        committed.elements().iter().map(|element| element.offset()).collect()
    }

    /// Ends the members, then checks the output and once more the committed offsets. Prints what
    /// was proved.
    fn finish(&mut self, sent: &[usize]) {
        match &mut self.runner {
            Runner::Threads(members) => members.end(),
            Runner::Process(process) => {
                process.ask_to_end();
                let status = process.ended();
                assert!(status.success(), "pipeline of {}: it ended with {status}", self.client);
            }
        }
        self.unreported();
        let output = |place| committed(&self.test_topic.bootstrap, &self.output, place);
        let wrong =
            sent.iter().copied().enumerate().flat_map(|place| differences(place, &output(place)));
        self.none(&wrong.collect::<Vec<_>>());
        assert_eq!(
            self.offsets(),
            ends(sent),
            "pipeline of {}: the committed offsets",
            self.client
        );
        let client = self.client;
        let tally = self.tally();
        assert!(
            tally.is_complete(),
            "pipeline of {client}: nothing was aborted, or nobody replaced: {tally}"
        );
        let records = sent.iter().sum::<usize>();
        println!("chaos: pipeline of {client}: {records} records copied exactly once: {tally}");
    }
}

fn ends(sent: &[usize]) -> Vec<Offset> {
    sent.iter().map(|count| Offset::Offset(*count as i64)).collect()
}
