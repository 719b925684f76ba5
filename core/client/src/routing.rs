//! Classifies responses and requests for retries.

use quipu_protocol::wire::{ApiKey, ErrorCode, Response};

/// Returns the error of a response if the request has had no effect and must be sent to another
/// broker, or again later. Returns `None` if any part of the response is a real result.
pub(crate) fn misrouted(response: &Response) -> Option<ErrorCode> {
    let codes = codes(response);
    let first = codes.first().copied()?;
    codes.iter().all(|c| needs_other_broker(*c)).then_some(first)
}

/// Returns true if the request changes nothing, so that it can be sent again when its response is
/// lost.
pub(crate) fn only_reads(key: ApiKey) -> bool {
    matches!(
        key,
        ApiKey::ApiVersions
            | ApiKey::Metadata
            | ApiKey::ListOffsets
            | ApiKey::OffsetFetch
            | ApiKey::FindCoordinator
            | ApiKey::DescribeGroups
            | ApiKey::ShareGroupDescribe
            | ApiKey::StreamsGroupDescribe
            | ApiKey::DescribeShareGroupOffsets
            | ApiKey::ListGroups
            | ApiKey::OffsetForLeaderEpoch
            | ApiKey::DescribeConfigs
            | ApiKey::DescribeLogDirs
            | ApiKey::DescribeCluster
            | ApiKey::DescribeQuorum
            | ApiKey::DescribeProducers
            | ApiKey::DescribeTopicPartitions
            | ApiKey::DescribeAcls
            | ApiKey::DescribeClientQuotas
            | ApiKey::DescribeUserScramCredentials
            | ApiKey::ListConfigResources
            | ApiKey::ListTransactions
            | ApiKey::DescribeTransactions
            | ApiKey::ListPartitionReassignments
            | ApiKey::Fetch
    )
}

fn needs_other_broker(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::LEADER_NOT_AVAILABLE
            | ErrorCode::NOT_LEADER_OR_FOLLOWER
            | ErrorCode::COORDINATOR_LOAD_IN_PROGRESS
            | ErrorCode::COORDINATOR_NOT_AVAILABLE
            | ErrorCode::NOT_COORDINATOR
            | ErrorCode::NOT_CONTROLLER
            | ErrorCode::FENCED_LEADER_EPOCH
            | ErrorCode::UNKNOWN_LEADER_EPOCH
            | ErrorCode::OFFSET_NOT_AVAILABLE
            | ErrorCode::UNSTABLE_OFFSET_COMMIT
            | ErrorCode::THROTTLING_QUOTA_EXCEEDED
    )
}

/// Returns the errors of all items of a response, or its own error if it has no items.
fn codes(response: &Response) -> Vec<ErrorCode> {
    match response {
        Response::CreateTopics(r) => r.topics.iter().map(|t| t.error_code).collect(),
        Response::DeleteTopics(r) => r.responses.iter().map(|t| t.error_code).collect(),
        Response::CreatePartitions(r) => r.results.iter().map(|t| t.error_code).collect(),
        Response::DeleteRecords(r) => {
            r.topics.iter().flat_map(|t| &t.partitions).map(|p| p.error_code).collect()
        }
        Response::ListOffsets(r) => {
            r.topics.iter().flat_map(|t| &t.partitions).map(|p| p.error_code).collect()
        }
        Response::OffsetCommit(r) => {
            r.topics.iter().flat_map(|t| &t.partitions).map(|p| p.error_code).collect()
        }
        Response::OffsetFetch(r) => r.groups.iter().map(|g| g.error_code).collect(),
        Response::OffsetDelete(r) => vec![r.error_code],
        Response::DescribeGroups(r) => r.groups.iter().map(|g| g.error_code).collect(),
        Response::DeleteGroups(r) => r.results.iter().map(|g| g.error_code).collect(),
        Response::ListGroups(r) => vec![r.error_code],
        Response::FindCoordinator(r) => r.coordinators.iter().map(|c| c.error_code).collect(),
        Response::DescribeConfigs(r) => r.results.iter().map(|c| c.error_code).collect(),
        Response::AlterConfigs(r) => r.responses.iter().map(|c| c.error_code).collect(),
        Response::IncrementalAlterConfigs(r) => r.responses.iter().map(|c| c.error_code).collect(),
        Response::DescribeCluster(r) => vec![r.error_code],
        Response::DescribeQuorum(r) => vec![r.error_code],
        Response::ListPartitionReassignments(r) => vec![r.error_code],
        Response::UnregisterBroker(r) => vec![r.error_code],
        Response::UnregisterController(r) => vec![r.error_code],
        Response::AddRaftVoter(r) => vec![r.error_code],
        Response::RemoveRaftVoter(r) => vec![r.error_code],
        _ => codes_of_newer_groups(response),
    }
}

/// Returns the errors of all items of a response about consumer, share or streams groups.
fn codes_of_newer_groups(response: &Response) -> Vec<ErrorCode> {
    match response {
        Response::ConsumerGroupHeartbeat(r) => vec![r.error_code],
        Response::ShareGroupHeartbeat(r) => vec![r.error_code],
        Response::StreamsGroupHeartbeat(r) => vec![r.error_code],
        Response::StreamsGroupTopologyDescriptionUpdate(r) => vec![r.error_code],
        Response::AlterShareGroupOffsets(r) => vec![r.error_code],
        Response::DeleteShareGroupOffsets(r) => vec![r.error_code],
        Response::DescribeShareGroupOffsets(r) => r.groups.iter().map(|g| g.error_code).collect(),
        _ => codes_of_transaction(response),
    }
}

/// Returns the errors of all items of a response about producers or transactions.
fn codes_of_transaction(response: &Response) -> Vec<ErrorCode> {
    match response {
        Response::InitProducerId(r) => vec![r.error_code],
        Response::AddPartitionsToTxn(r) => {
            let topics = r.results_by_transaction.iter().flat_map(|t| &t.topic_results);
            topics.flat_map(|t| &t.results_by_partition).map(|p| p.partition_error_code).collect()
        }
        Response::AddOffsetsToTxn(r) => vec![r.error_code],
        Response::TxnOffsetCommit(r) => {
            r.topics.iter().flat_map(|t| &t.partitions).map(|p| p.error_code).collect()
        }
        Response::EndTxn(r) => vec![r.error_code],
        Response::ListTransactions(r) => vec![r.error_code],
        Response::DescribeTransactions(r) => {
            r.transaction_states.iter().map(|t| t.error_code).collect()
        }
        Response::DescribeProducers(r) => {
            r.topics.iter().flat_map(|t| &t.partitions).map(|p| p.error_code).collect()
        }
        Response::WriteTxnMarkers(r) => {
            let topics = r.markers.iter().flat_map(|m| &m.topics);
            topics.flat_map(|t| &t.partitions).map(|p| p.error_code).collect()
        }
        _ => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quipu_protocol::wire::messages::create_topics::{
        CreatableTopicResult, CreateTopicsResponse,
    };

    fn created(codes: &[ErrorCode]) -> Response {
        let topic = |error_code: &ErrorCode| CreatableTopicResult {
            error_code: *error_code,
            ..Default::default()
        };
        CreateTopicsResponse { topics: codes.iter().map(topic).collect(), ..Default::default() }
            .into()
    }

    #[test]
    fn response_with_any_success_is_not_retried() {
        let wrong = ErrorCode::NOT_CONTROLLER;
        let real = ErrorCode::TOPIC_ALREADY_EXISTS;
        assert_eq!(misrouted(&created(&[wrong, wrong])), Some(wrong));
        assert_eq!(misrouted(&created(&[wrong, real])), None);
        assert_eq!(misrouted(&created(&[wrong, ErrorCode::NONE])), None);
        assert_eq!(misrouted(&created(&[])), None);
    }
}
