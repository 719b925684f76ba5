//! AlterPartitionReassignments and ListPartitionReassignments: an operator moves replicas
//! (KIP-455).

use std::collections::BTreeSet;

use crate::broker::api::repeated_names::repeated;
use crate::broker::cluster::Cluster;
use crate::broker::interface::Caller;
use crate::broker::logs::Logs;
use crate::broker::step_context::StepContext;
use crate::cluster::api_error::ApiError;
use crate::cluster::creation_limits::MAX_PARTITIONS;
use crate::cluster::reassign::{Reassignment, reassign, under_way};
use crate::cluster::records::MetadataRecord;
use crate::ids::BrokerId;
use crate::time::Instant;
use crate::wire::error::ErrorCode;
use crate::wire::messages::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse,
    ReassignablePartitionResponse, ReassignableTopic, ReassignableTopicResponse,
};
use crate::wire::messages::list_partition_reassignments::{
    ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse,
    OngoingPartitionReassignment, OngoingTopicReassignment,
};

/// Partitions, each by its topic's name and its number.
type Named<'a> = BTreeSet<(&'a str, i32)>;

impl Cluster {
    fn reassign_topic<'a>(
        &self,
        now: Instant,
        topic: &'a ReassignableTopic,
        factor_may_change: bool,
        (twice, seen): (&Named<'a>, &mut Named<'a>),
        records: &mut Vec<MetadataRecord>,
    ) -> ReassignableTopicResponse {
        let mut told =
            ReassignableTopicResponse { name: topic.name.clone(), partitions: Vec::new() };
        let silent = self.late_brokers(now);
        for asked in &topic.partitions {
            let named = (topic.name.as_str(), asked.partition_index);
            if !seen.insert(named) {
                continue;
            }
            let reassignment = Reassignment {
                topic: topic.name.clone(),
                partition: asked.partition_index,
                replicas: asked.replicas.clone(),
            };
            let decided = if twice.contains(&named) {
                Err((ErrorCode::INVALID_REQUEST, "The partition is named more than once.".into()))
            } else {
                reassign(&self.view(), &reassignment, factor_may_change, &silent)
                    .map(|record| records.extend(record))
            };
            let (error_code, error_message) = told_of(decided);
            told.partitions.push(ReassignablePartitionResponse {
                partition_index: asked.partition_index,
                error_code,
                error_message,
            });
        }
        told
    }

    /// Handles ListPartitionReassignments: returns the committed reassignments that are in
    /// progress. Skips partitions that do not exist.
    pub(crate) fn list_partition_reassignments(
        &mut self,
        step: &mut StepContext,
        to: Caller,
        request: &ListPartitionReassignmentsRequest,
    ) {
        let named: Option<Named<'_>> = request.topics.as_ref().map(|topics| {
            topics
                .iter()
                .flat_map(|t| t.partition_indexes.iter().map(|p| (t.name.as_str(), *p)))
                .collect()
        });
        let ids = |list: &[BrokerId]| list.iter().map(|b| b.0).collect();
        let mut topics: Vec<OngoingTopicReassignment> = Vec::new();
        for (topic, partition, state) in under_way(self.controller.image()) {
            if named
                .as_ref()
                .is_some_and(|named| !named.contains(&(topic.name.as_str(), partition)))
            {
                continue;
            }
            if topics.last().is_none_or(|last| last.name != topic.name) {
                topics.push(OngoingTopicReassignment {
                    name: topic.name.clone(),
                    partitions: Vec::new(),
                });
            }
            let last = topics.last_mut().expect("a topic was begun");
            last.partitions.push(OngoingPartitionReassignment {
                partition_index: partition,
                replicas: ids(&state.replicas),
                adding_replicas: ids(&state.adding),
                removing_replicas: ids(&state.removing),
            });
        }
        step.reply(to, ListPartitionReassignmentsResponse { topics, ..Default::default() }.into());
    }

    /// Handles AlterPartitionReassignments (KIP-455; Kafka:
    /// `ReplicationControlManager.alterPartitionReassignments`). Each partition is decided
    /// separately. A partition that is named twice is refused, since it is unclear which entry
    /// counts.
    pub(crate) fn alter_partition_reassignments(
        &mut self,
        logs: &mut Logs,
        step: &mut StepContext,
        to: Caller,
        request: AlterPartitionReassignmentsRequest,
    ) {
        let factor_may_change = request.allow_replication_factor_change;
        let mut response = AlterPartitionReassignmentsResponse {
            allow_replication_factor_change: factor_may_change,
            ..Default::default()
        };
        if request.topics.iter().map(|t| t.partitions.len()).sum::<usize>() > MAX_PARTITIONS {
            let why = format!("A request moves {MAX_PARTITIONS} partitions at most.");
            (response.error_code, response.error_message) =
                (ErrorCode::POLICY_VIOLATION, Some(why));
            return step.reply(to, response.into());
        }
        let named = request.topics.iter();
        let named =
            named.flat_map(|t| t.partitions.iter().map(|p| (t.name.as_str(), p.partition_index)));
        let twice = repeated(named);
        let mut seen = Named::new();
        let mut records = Vec::new();
        for topic in &request.topics {
            let told = self.reassign_topic(
                step.now.mono,
                topic,
                factor_may_change,
                (&twice, &mut seen),
                &mut records,
            );
            response.responses.push(told);
        }
        self.decide_and_answer(logs, step, records, to, response.into());
    }
}

pub(super) fn told_of(decided: Result<(), ApiError>) -> (ErrorCode, Option<String>) {
    decided.map_or_else(|(code, why)| (code, Some(why)), |()| (ErrorCode::NONE, None))
}
