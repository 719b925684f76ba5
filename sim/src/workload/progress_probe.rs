//! Writes a record to each partition, reads the partition, and commits an offset of it, until all
//! of that has succeeded. The world judges what is left at its deadline.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use quipu_client::{CallError, ClientSettings, Event, Target, TopicPartition};
use quipu_protocol::ids::ProducerId;
use quipu_protocol::record::BatchBuilder;
use quipu_protocol::wire::messages::fetch::{FetchPartition, FetchRequest, FetchTopic};
use quipu_protocol::wire::messages::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use quipu_protocol::wire::{ErrorCode, Request, Response};

use super::pending_requests::PendingRequests;
use super::{Env, Workload, produce_by_hand};
use crate::history::{Fate, Sent};

/// The groups that commit. Their hashes are consecutive, so they fall into all shards of a topic
/// with up to three.
const GROUPS: [&str; 3] = ["probe-0", "probe-1", "probe-2"];
/// How long a broker may wait for a write to be committed, in milliseconds. Other requests wait
/// behind it.
const COMMIT_WAIT_MS: i32 = 2_000;
/// The request timeout of Kafka's clients, in milliseconds.
const USUAL_TIMEOUT_MS: i64 = 30_000;
/// Each record has a producer id of its own, far above those that brokers hand out.
const FIRST_ID: i64 = 1 << 60;

/// Something that has to succeed.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Task {
    /// The partition.
    pub partition: TopicPartition,
    /// What to do with it.
    pub step: Step,
}

/// The steps for a partition, in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Step {
    /// Write a record with acks=all.
    Write,
    /// Read the oldest record, from a leader that has committed the new one.
    Read {
        /// The log start offset.
        start: i64,
        /// The offset of the new record.
        written: i64,
    },
    /// Commit an offset in this group.
    Commit(&'static str),
}

/// The tasks that have not succeeded yet. The probe and the world share them.
#[derive(Clone, Debug, Default)]
pub struct Tasks {
    /// Each task, with its last error.
    open: Arc<Mutex<BTreeMap<Task, String>>>,
    /// The number of the record that is being written to each partition. It is sent again until it
    /// is acknowledged, also by a probe that has started afresh.
    records: Arc<Mutex<BTreeMap<TopicPartition, u64>>>,
    /// The server with a cut link, at which the probe begins.
    cut_off: Arc<Mutex<Option<usize>>>,
}

impl Tasks {
    /// Returns the open tasks.
    pub fn open(&self) -> MutexGuard<'_, BTreeMap<Task, String>> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Gives up the records of earlier tasks, so that the next writes append new ones.
    pub fn forget_records(&self) {
        self.records().clear();
    }

    fn records(&self) -> MutexGuard<'_, BTreeMap<TopicPartition, u64>> {
        self.records.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the server with a cut link, at which the probe begins.
    pub fn cut_off(&self) -> MutexGuard<'_, Option<usize>> {
        self.cut_off.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds a task.
    pub fn add(&self, partition: TopicPartition, step: Step) {
        self.open().insert(Task { partition, step }, "no answer".into());
    }
}

/// The client that carries out the tasks.
pub struct ProgressProbe {
    tasks: Tasks,
    asked: PendingRequests<Task>,
}

impl ProgressProbe {
    /// Creates a client that works on these tasks.
    pub fn new(tasks: Tasks) -> ProgressProbe {
        ProgressProbe { tasks, asked: PendingRequests::new() }
    }

    fn attempt(&mut self, env: &mut Env<'_>, task: Task) {
        let leader = Target::Leader(task.partition.clone());
        let (target, request) = match task.step {
            Step::Write => (leader, self.produce(env, &task.partition)),
            Step::Read { start, .. } => (leader, fetch(&task.partition, start)),
            Step::Commit(group) => (Target::Group(group.into()), commit(&task.partition, group)),
        };
        self.asked.ask(env, task, target, request);
    }

    fn produce(&mut self, env: &mut Env<'_>, partition: &TopicPartition) -> Request {
        let number = *self.tasks.records().entry(partition.clone()).or_insert_with(|| {
            let sent = Sent {
                idempotent: false,
                repeats: true,
                fate: Fate::Unknown,
                ..env.sent(partition.clone())
            };
            env.history.send(sent).0
        });

        // A retry must append nothing: an append would make the leader check its followers.
        let mut batch = BatchBuilder::new().producer(ProducerId(FIRST_ID + number as i64), 0, 0);
        produce_by_hand::push(&mut batch, &env.history.record(number));
        let mut request = produce_by_hand::produce(partition, batch.build().to_bytes());
        if let Request::Produce(produce) = &mut request {
            produce.timeout_ms = COMMIT_WAIT_MS;
        }
        request
    }

    /// Returns the steps that follow from an answer, or why the task must be tried again.
    fn follow_up(
        &mut self,
        env: &mut Env<'_>,
        task: &Task,
        result: Result<Response, CallError>,
    ) -> Result<Vec<Step>, String> {
        match (result.map_err(|why| why.to_string())?, task.step) {
            (Response::Produce(response), Step::Write) => {
                let told = &response.responses[0].partition_responses[0];
                let read = Step::Read { start: told.log_start_offset, written: told.base_offset };
                let (fate, next) = match told.error_code {
                    ErrorCode::NONE => (Fate::Done(Some(told.base_offset)), vec![read]),
                    // The leader's clock is hours behind, and it rightly refuses every record of
                    // today.
                    ErrorCode::INVALID_TIMESTAMP => (Fate::Unknown, Vec::new()),
                    other => return Err(other.to_string()),
                };
                if let Some(number) = self.tasks.records().remove(&task.partition) {
                    env.history.sent(number, env.now, fate);
                }
                Ok(next)
            }
            (Response::Fetch(response), Step::Read { start, written }) => {
                let told = response.responses.first().and_then(|topic| topic.partitions.first());
                let told = told.ok_or_else(|| response.error_code.to_string())?;
                match told.error_code {
                    ErrorCode::NONE if told.high_watermark > written => {
                        Ok(GROUPS.map(Step::Commit).into())
                    }
                    // The record had expired by the leader's clock, and the next one would too.
                    ErrorCode::OFFSET_OUT_OF_RANGE if start == written => {
                        Ok(vec![Step::Read { start: written + 1, written }])
                    }
                    // The oldest records were deleted meanwhile.
                    ErrorCode::OFFSET_OUT_OF_RANGE => Ok(vec![Step::Write]),
                    other => Err(format!("{other}, with high watermark {}", told.high_watermark)),
                }
            }
            (Response::OffsetCommit(response), _) => {
                match response.topics[0].partitions[0].error_code {
                    ErrorCode::NONE => Ok(Vec::new()),
                    other => Err(other.to_string()),
                }
            }
            (other, _) => panic!("a {} response to {task:?}", other.key()),
        }
    }
}

impl Workload for ProgressProbe {
    fn settings(&mut self, settings: &mut ClientSettings) {
        // A short timeout would close the connection, and take the probe to another broker.
        if let Some(server) = *self.tasks.cut_off() {
            settings.first_bootstrap = Some(server);
            settings.request_timeout_ms = USUAL_TIMEOUT_MS;
        }
    }

    fn kind(&self) -> &'static str {
        "probe"
    }

    fn started(&mut self, env: &mut Env<'_>) {
        self.tick(env);
    }

    fn tick(&mut self, env: &mut Env<'_>) {
        let open: Vec<Task> = self.tasks.open().keys().cloned().collect();
        if !open.is_empty() {
            env.tick_about_ms(500);
        }

        for task in open {
            if self.asked.open().all(|asked| *asked != task) {
                self.attempt(env, task);
            }
        }
    }

    fn told(&mut self, env: &mut Env<'_>, event: Event) {
        let Event::Answered { tag, result } = event else { return };
        let Some(task) = self.asked.answered(tag) else { return };
        let outcome = self.follow_up(env, &task, result);
        env.say(|| format!("{} {:?}: {outcome:?}", task.partition, task.step));

        match outcome {
            Ok(next) => {
                if self.tasks.open().remove(&task).is_some() {
                    next.into_iter().for_each(|step| self.tasks.add(task.partition.clone(), step));
                }
            }
            Err(why) => drop(self.tasks.open().entry(task).and_modify(|last| *last = why)),
        }
    }

    fn ended(&mut self) {
        self.asked.forget();
    }

    fn is_at_rest(&self) -> bool {
        self.tasks.open().is_empty() && self.asked.is_over()
    }

    fn waits_for(&self) -> String {
        format!("{:?}", self.tasks.open())
    }
}

fn fetch(of: &TopicPartition, fetch_offset: i64) -> Request {
    let partition = FetchPartition {
        partition: of.partition,
        fetch_offset,
        partition_max_bytes: 1,
        ..Default::default()
    };
    let topic = FetchTopic {
        topic: of.topic.to_string(),
        partitions: vec![partition],
        ..Default::default()
    };
    FetchRequest { max_bytes: 1, topics: vec![topic], ..Default::default() }.into()
}

fn commit(of: &TopicPartition, group: &str) -> Request {
    let partition =
        OffsetCommitRequestPartition { partition_index: of.partition, ..Default::default() };
    let topic = OffsetCommitRequestTopic {
        name: of.topic.to_string(),
        partitions: vec![partition],
        ..Default::default()
    };
    OffsetCommitRequest { group_id: group.into(), topics: vec![topic], ..Default::default() }.into()
}
