//! ElectLeaders: an operator has preferred leaders elected, or allows unclean elections.

use std::collections::BTreeSet;

use quipu_metadata::Metadata;
use quipu_metadata::cluster::api_error::{ApiError, split_result};
use quipu_metadata::cluster::creation_limits::MAX_PARTITIONS;
use quipu_metadata::cluster::elect_leaders::elect;
use quipu_metadata::cluster::leader_selection::Election;
use quipu_metadata::cluster::records::MetadataRecord;
use quipu_protocol::ids::LogId;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::elect_leaders::{
    ElectLeadersRequest, ElectLeadersResponse, PartitionResult, ReplicaElectionResult,
    TopicPartitions,
};
use quipu_step::request_context::RequestContext;

use crate::{ActiveController, log_comparisons};

/// The elections of one request: the decided records, and the results for each topic.
#[derive(Debug, Default)]
struct Elections {
    records: Vec<MetadataRecord>,
    results: Vec<ReplicaElectionResult>,
}

impl Elections {
    /// Adds the election in one partition to the topic that was begun last.
    fn add(&mut self, partition_id: i32, decided: Result<Vec<MetadataRecord>, ApiError>) {
        let (records, error_code, error_message) = split_result(decided);
        self.records.extend(records);

        let topic = self.results.last_mut().expect("a topic was begun");
        topic.partition_result.push(PartitionResult { partition_id, error_code, error_message });
    }

    fn begin(&mut self, topic: &str) {
        self.results
            .push(ReplicaElectionResult { topic: topic.to_string(), partition_result: Vec::new() });
    }
}

/// Handles ElectLeaders (KIP-183, KIP-460; Kafka: `ReplicationControlManager.electLeaders`).
pub(crate) fn handle(
    context: RequestContext,
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    request: ElectLeadersRequest,
) {
    let refused = |error_code| ElectLeadersResponse { error_code, ..Default::default() }.into();
    let election = match request.election_type {
        0 => Election::Preferred,
        1 => Election::Unclean,
        _ => return context.reply(metadata, refused(ErrorCode::INVALID_REQUEST)),
    };

    let named =
        request.topic_partitions.iter().flatten().map(|t| t.partitions.len()).sum::<usize>();
    if named > MAX_PARTITIONS {
        return context.reply(metadata, refused(ErrorCode::POLICY_VIOLATION));
    }

    let Elections { records, results } = match &request.topic_partitions {
        Some(topics) => elect_named(metadata, controller, topics, election),
        None => elect_everywhere(metadata, controller, election),
    };
    let response = ElectLeadersResponse { replica_election_results: results, ..Default::default() };

    controller.decide_and_answer(context, metadata, records, response.into());
}

/// Decides the election in one partition. An unclean one takes the replica with the most
/// records, if that is known.
fn elect_one(
    metadata: &Metadata,
    controller: &ActiveController,
    topic: &str,
    partition: i32,
    election: Election,
) -> Result<Vec<MetadataRecord>, ApiError> {
    let view = controller.view(metadata);
    let log = view.find(topic, partition).map(|(topic, ..)| LogId { topic: topic.id, partition });

    match log
        .filter(|_| election == Election::Unclean)
        .and_then(|log| log_comparisons::elect_with_least_loss(metadata, controller, log))
    {
        Some(records) => Ok(records),
        None => elect(&view, topic, partition, election).map(|record| vec![record]),
    }
}

/// Elects leaders in the named partitions, each once.
fn elect_named(
    metadata: &Metadata,
    controller: &ActiveController,
    topics: &[TopicPartitions],
    election: Election,
) -> Elections {
    let mut seen = BTreeSet::new();
    let mut elections = Elections::default();
    for TopicPartitions { topic, partitions } in topics {
        elections.begin(topic);
        for partition in partitions.iter().filter(|p| seen.insert((topic.as_str(), **p))) {
            elections.add(*partition, elect_one(metadata, controller, topic, *partition, election));
        }
    }

    elections
}

/// Elects leaders in all partitions that need one, and leaves the others out of the results.
/// Elections beyond the limit of one decision are refused, and the client asks again.
fn elect_everywhere(
    metadata: &Metadata,
    controller: &ActiveController,
    election: Election,
) -> Elections {
    let view = controller.view(metadata);
    let mut elections = Elections::default();
    for (topic, partition, _) in view.image.partitions() {
        let decided = match elect_one(metadata, controller, &topic.name, partition, election) {
            Ok(_) if elections.records.len() >= MAX_PARTITIONS => {
                Err((ErrorCode::POLICY_VIOLATION, "Too many elections at once; try again.".into()))
            }
            Err((ErrorCode::ELECTION_NOT_NEEDED, _)) => continue,
            other => other,
        };

        if elections.results.last().is_none_or(|last| last.topic != topic.name) {
            elections.begin(&topic.name);
        }
        elections.add(partition, decided);
    }

    elections
}
