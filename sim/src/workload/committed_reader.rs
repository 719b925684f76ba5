//! A consumer with `isolation.level=read_committed`. It reads every partition of a topic once, in
//! order.
//!
//! After the load, it also asks for the ends of the partitions. It is at rest only when it has
//! reached them, so a transaction that never ends is detected.

use std::collections::BTreeMap;

use quipu_client::{
    Command, ConsumerSettings, Event, Isolation, Reset, Start, Target, TopicPartition,
};
use quipu_protocol::ids::Offset;
use quipu_protocol::wire::messages::list_offsets::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
};
use quipu_protocol::wire::{ErrorCode, Response};
use serde::{Deserialize, Serialize};

use super::pending_requests::PendingRequests;
use super::{Env, Workload};
use crate::history::CommittedRead;

/// The plan of such a consumer.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CommittedReaderPlan {
    /// The topic, and its number of partitions.
    pub topic: (String, i32),
    /// The maximum number of bytes of a partition in one response.
    pub partition_bytes: i32,
    /// How long the broker may wait for records, in milliseconds.
    pub wait_ms: i32,
}

/// A consumer with `read_committed`.
pub struct CommittedReader {
    plan: CommittedReaderPlan,
    /// Its position, by partition.
    at: BTreeMap<TopicPartition, i64>,
    /// The ends of the partitions after the load, including undecided transactions.
    ends: BTreeMap<TopicPartition, i64>,
    asked: PendingRequests<TopicPartition>,
}

impl CommittedReader {
    /// Creates a consumer that follows the plan.
    pub fn new(plan: CommittedReaderPlan) -> CommittedReader {
        CommittedReader {
            plan,
            at: BTreeMap::new(),
            ends: BTreeMap::new(),
            asked: PendingRequests::new(),
        }
    }

    fn partitions(&self) -> impl Iterator<Item = TopicPartition> + use<> {
        let (topic, count) = self.plan.topic.clone();
        (0..count).map(move |index| TopicPartition::new(topic.as_str(), index))
    }

    fn ask_for_ends(&mut self, env: &mut Env<'_>) {
        self.ends.clear();
        for partition in self.partitions() {
            let (partition_index, timestamp) = (partition.partition, -1);
            let partitions =
                vec![ListOffsetsPartition { partition_index, current_leader_epoch: -1, timestamp }];
            let topics = vec![ListOffsetsTopic { name: partition.topic.to_string(), partitions }];
            let request = ListOffsetsRequest { replica_id: -1, topics, ..Default::default() };
            self.asked.ask(env, partition.clone(), Target::Leader(partition), request.into());
        }
    }
}

impl Workload for CommittedReader {
    fn kind(&self) -> &'static str {
        "committed reader"
    }

    fn settings(&mut self, settings: &mut quipu_client::ClientSettings) {
        super::be_patient(settings, self.plan.wait_ms);
    }

    fn started(&mut self, env: &mut Env<'_>) {
        env.commands.push(Command::Consumer(ConsumerSettings {
            isolation: Isolation::ReadCommitted,
            max_wait_ms: self.plan.wait_ms,
            partition_max_bytes: self.plan.partition_bytes,
            reset: Reset::Earliest,
            ..ConsumerSettings::default()
        }));
        let start = |at: &i64| Start::Offset(Offset(*at));
        let assign = self.partitions().map(|of| {
            let start = self.at.get(&of).map_or(Start::Beginning, start);
            (of, start)
        });
        env.commands.push(Command::Assign(assign.collect()));
        env.tick_about_ms(20);
    }

    fn tick(&mut self, env: &mut Env<'_>) {
        env.commands.push(Command::Poll);
        if !env.loading && self.asked.is_over() {
            self.ask_for_ends(env);
        }
        env.tick_about_ms(if env.loading { 60 } else { 500 });
    }

    fn told(&mut self, env: &mut Env<'_>, event: Event) {
        match event {
            Event::Records { partition, records, next, .. } => {
                for fetched in &records {
                    let offset = fetched.record.offset.0;
                    if let Some(number) = env.history.recognise(&partition, offset, fetched) {
                        let (by, at) = (env.user, env.now);
                        env.history.committed_reads.push(CommittedRead { by, number, at });
                    }
                }
                env.trace.mark(&[env.now, next.0 as u64, records.len() as u64]);
                env.commands.extend((!records.is_empty()).then_some(Command::Poll));
                self.at.insert(partition, next.0);
            }
            Event::Positioned { partition, offset, .. } => {
                self.at.insert(partition, offset.0);
            }
            Event::Unreadable { partition, failure } => {
                env.say(|| format!("{partition} cannot be read: {failure}"));
                let at = self.at.get(&partition).copied().unwrap_or(0);
                env.commands.push(Command::Seek(partition, Start::Offset(Offset(at))));
            }
            Event::Answered { tag, result } => {
                let Some(partition) = self.asked.answered(tag) else { return };
                let Ok(Response::ListOffsets(r)) = result else { return };
                let told = r.topics.first().and_then(|t| t.partitions.first());
                if let Some(told) = told.filter(|told| told.error_code == ErrorCode::NONE) {
                    self.ends.insert(partition, told.offset);
                }
            }
            _ => {}
        }
    }

    fn ended(&mut self) {
        self.asked.forget();
    }

    fn is_at_rest(&self) -> bool {
        let has_all = |of: &TopicPartition| matches!((self.at.get(of), self.ends.get(of)), (Some(at), Some(end)) if at >= end);
        self.partitions().all(|of| has_all(&of))
    }

    fn waits_for(&self) -> String {
        format!("the ends of its partitions {:?}; it is at {:?}", self.ends, self.at)
    }
}
