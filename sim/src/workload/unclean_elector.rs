//! An operator who follows the advice of the health check, and asks for an unclean election in one
//! partition.

use quipu_client::{Event, Target, TopicPartition};
use quipu_protocol::wire::messages::elect_leaders::{ElectLeadersRequest, TopicPartitions};
use quipu_protocol::wire::{ErrorCode, Response};

use super::pending_requests::PendingRequests;
use super::{Env, Workload};

/// The time before each attempt, in milliseconds. All replicas have reported their logs by the
/// first one.
const PAUSE_MS: u64 = 10_000;
/// The election type of ElectLeaders.
const UNCLEAN: i8 = 1;

/// The client.
pub(crate) struct UncleanElector {
    partition: TopicPartition,
    asked: PendingRequests<()>,
    has_leader: bool,
}

impl UncleanElector {
    pub(crate) fn new(partition: TopicPartition) -> UncleanElector {
        UncleanElector { partition, asked: PendingRequests::new(), has_leader: false }
    }
}

impl Workload for UncleanElector {
    fn kind(&self) -> &'static str {
        "unclean elector"
    }

    fn started(&mut self, env: &mut Env<'_>) {
        env.tick_about_ms(PAUSE_MS);
    }

    fn tick(&mut self, env: &mut Env<'_>) {
        let topic = self.partition.topic.to_string();
        let named = TopicPartitions { topic, partitions: vec![self.partition.partition] };
        let request = ElectLeadersRequest {
            election_type: UNCLEAN,
            topic_partitions: Some(vec![named]),
            timeout_ms: 5_000,
        };

        env.say(|| format!("asks for an unclean election in {}", self.partition));
        self.asked.ask(env, (), Target::Controller, request.into());
    }

    fn told(&mut self, env: &mut Env<'_>, event: Event) {
        let Event::Answered { tag, result } = event else { return };
        self.asked.answered(tag);

        if let Ok(Response::ElectLeaders(response)) = result {
            let mut results =
                response.replica_election_results.iter().flat_map(|topic| &topic.partition_result);
            self.has_leader = results.any(|result| {
                matches!(result.error_code, ErrorCode::NONE | ErrorCode::ELECTION_NOT_NEEDED)
            });
        }
        if !self.has_leader {
            env.tick_about_ms(PAUSE_MS);
        }
    }

    fn ended(&mut self) {
        self.asked.forget();
    }

    fn is_at_rest(&self) -> bool {
        self.has_leader
    }

    fn waits_for(&self) -> String {
        format!("a leader of {}", self.partition)
    }
}
