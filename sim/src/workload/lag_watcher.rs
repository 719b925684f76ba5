//! Asks for the end of a partition behind a fetch that may wait, on the same connection, as Java's
//! consumer does to learn its lag. Its fetches ask for more than one byte. Claims S40 and S42 judge
//! the answers.

use quipu_client::{Event, Target, TopicPartition};
use quipu_protocol::wire::messages::fetch::{FetchPartition, FetchRequest, FetchTopic};
use quipu_protocol::wire::messages::list_offsets::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
};
use quipu_protocol::wire::{Request, Response};
use serde::{Deserialize, Serialize};

use super::pending_requests::PendingRequests;
use super::{Env, Workload};

/// The timestamp that asks for the end of a log.
const LATEST: i64 = -1;

/// What the client watches.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct LagWatcherPlan {
    /// The name of the topic.
    pub topic: String,
    /// The index of the partition.
    pub partition: i32,
    /// The average pause between its rounds.
    pub every_ms: u64,
}

/// The client.
pub struct LagWatcher {
    plan: LagWatcherPlan,
    /// The end of the partition, as last seen.
    end: i64,
    asked: PendingRequests<()>,
}

impl LagWatcher {
    /// Creates the client.
    pub fn new(plan: LagWatcherPlan) -> LagWatcher {
        LagWatcher { plan, end: 0, asked: PendingRequests::new() }
    }

    /// Returns a fetch at the end, or in a backlog.
    fn fetch(&self, env: &mut Env<'_>) -> Request {
        let is_behind = env.rng.percent(50);
        let lag = if is_behind { env.rng.below(self.end as u64 + 1) as i64 } else { 0 };
        let partition = FetchPartition {
            partition: self.plan.partition,
            fetch_offset: self.end - lag,
            partition_max_bytes: env.rng.pick(&[100, 1_000, 1 << 20]),
            ..Default::default()
        };

        let topic = self.plan.topic.clone();
        let request = FetchRequest {
            max_wait_ms: 200,
            min_bytes: if is_behind { env.rng.pick(&[200, 1_000, 5_000]) } else { 1 },
            topics: vec![FetchTopic { topic, partitions: vec![partition], ..Default::default() }],
            ..Default::default()
        };
        request.into()
    }

    fn list_end(&self) -> Request {
        let partition = ListOffsetsPartition {
            partition_index: self.plan.partition,
            timestamp: LATEST,
            ..Default::default()
        };
        let topic = ListOffsetsTopic { name: self.plan.topic.clone(), partitions: vec![partition] };

        ListOffsetsRequest { replica_id: -1, topics: vec![topic], ..Default::default() }.into()
    }
}

impl Workload for LagWatcher {
    fn kind(&self) -> &'static str {
        "lag watcher"
    }

    fn started(&mut self, env: &mut Env<'_>) {
        env.tick_about_ms(self.plan.every_ms);
    }

    fn tick(&mut self, env: &mut Env<'_>) {
        if !env.loading {
            return;
        }
        env.tick_about_ms(self.plan.every_ms);

        if self.asked.is_over() && env.history.missing_topics.is_empty() {
            let partition = TopicPartition::new(self.plan.topic.clone(), self.plan.partition);

            for request in [self.fetch(env), self.list_end()] {
                self.asked.ask(env, (), Target::Leader(partition.clone()), request);
            }
        }
    }

    fn told(&mut self, _: &mut Env<'_>, event: Event) {
        let Event::Answered { tag, result } = event else { return };

        if let (Some(()), Ok(Response::ListOffsets(response))) = (self.asked.answered(tag), result)
        {
            let listed = response.topics.iter().flat_map(|topic| &topic.partitions);
            self.end = listed.map(|it| it.offset).find(|offset| *offset >= 0).unwrap_or(self.end);
        }
    }

    fn ended(&mut self) {
        self.asked.forget();
    }

    fn is_at_rest(&self) -> bool {
        self.asked.is_over()
    }

    fn waits_for(&self) -> String {
        self.asked.waits_for()
    }
}
