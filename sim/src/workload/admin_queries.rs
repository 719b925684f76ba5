//! Read-only admin requests, such as DescribeCluster and ListGroups, and what must hold for every
//! response.

use std::collections::BTreeSet;

use quipu_client::Target;
use quipu_protocol::wire::{Request, Response, messages as m};

use super::topic_plan::TopicPlan;
use crate::claims::Verdict;
use crate::rng::Rng;

/// Draws a read-only request, and the broker to send it to.
pub fn draw(rng: &mut Rng, topics: &[TopicPlan], groups: &[String]) -> (Target, Request) {
    let topic = &topics[rng.below(topics.len() as u64) as usize];
    let (name, partitions): (_, Vec<i32>) = (topic.name.clone(), (0..topic.partitions).collect());
    match rng.below(10) {
        0 => (Target::Any, m::describe_cluster::DescribeClusterRequest::default().into()),
        1 => (Target::Any, quorum()),
        2 => (Target::Any, m::describe_log_dirs::DescribeLogDirsRequest { topics: None }.into()),
        3 => (Target::Any, pages(rng, topics)),
        4 => (Target::Any, m::list_groups::ListGroupsRequest::default().into()),
        5 => {
            let topics = rng.percent(50).then(|| {
                vec![m::list_partition_reassignments::ListPartitionReassignmentsTopics {
                    name,
                    partition_indexes: partitions,
                }]
            });
            let request = m::list_partition_reassignments::ListPartitionReassignmentsRequest {
                topics,
                ..Default::default()
            };
            (Target::Any, request.into())
        }
        6 => producers(name),
        _ => match groups.get(rng.below(groups.len() as u64 + 1) as usize) {
            Some(group) => {
                let request = m::describe_groups::DescribeGroupsRequest {
                    groups: vec![group.clone()],
                    include_authorized_operations: rng.percent(50),
                };
                (Target::Group(group.clone()), request.into())
            }
            None => configs(name),
        },
    }
}

fn quorum() -> Request {
    let partition = m::describe_quorum::DescribeQuorumRequestPartition { partition_index: 0 };
    let topic = m::describe_quorum::DescribeQuorumRequestTopic {
        topic_name: "__cluster_metadata".into(),
        partitions: vec![partition],
    };
    m::describe_quorum::DescribeQuorumRequest { topics: vec![topic] }.into()
}

/// Requests a page of partitions that starts at a random cursor (KIP-966).
fn pages(rng: &mut Rng, topics: &[TopicPlan]) -> Request {
    use m::describe_topic_partitions as d;
    let cursor = rng.percent(50).then(|| {
        let topic = &topics[rng.below(topics.len() as u64) as usize];
        let partition_index = rng.below(topic.partitions as u64) as i32;
        d::DescribeTopicPartitionsRequestCursor { topic_name: topic.name.clone(), partition_index }
    });
    let topics = topics.iter().map(|topic| d::TopicRequest { name: topic.name.clone() });
    let topics = if rng.percent(50) { topics.collect() } else { Vec::new() };
    let response_partition_limit = 1 + rng.below(6) as i32;
    d::DescribeTopicPartitionsRequest { topics, response_partition_limit, cursor }.into()
}

/// Requests the active producers of a partition from its leader or a follower.
fn producers(name: String) -> (Target, Request) {
    let topic = m::describe_producers::TopicRequest { name, partition_indexes: vec![0] };
    let request = m::describe_producers::DescribeProducersRequest { topics: vec![topic] };
    (Target::Any, request.into())
}

/// Requests all configs of a topic, of the cluster, and of broker 1, which may not be the broker
/// that answers.
fn configs(topic: String) -> (Target, Request) {
    let resource = |resource_type, resource_name| m::describe_configs::DescribeConfigsResource {
        resource_type,
        resource_name,
        configuration_keys: None,
    };
    let resources = vec![resource(2, topic), resource(4, String::new()), resource(4, "1".into())];
    let request = m::describe_configs::DescribeConfigsRequest {
        resources,
        include_synonyms: true,
        include_documentation: false,
    };
    (Target::Any, request.into())
}

/// Checks that a response is possible at all.
pub fn judge(response: &Response) -> Verdict {
    match response {
        Response::DescribeCluster(r) => {
            let ids: BTreeSet<i32> = r.brokers.iter().map(|broker| broker.broker_id).collect();
            must(ids.len() == r.brokers.len(), "a broker is told twice")
        }
        Response::DescribeQuorum(r) => {
            r.topics.iter().flat_map(|topic| &topic.partitions).try_for_each(judge_quorum)
        }
        Response::DescribeTopicPartitions(r) => {
            r.topics.iter().flat_map(|topic| &topic.partitions).try_for_each(judge_partition)
        }
        Response::ListPartitionReassignments(r) => {
            r.topics.iter().flat_map(|topic| &topic.partitions).try_for_each(|moved| {
                must(
                    within(&moved.adding_replicas, &moved.replicas),
                    "a replica is added and not among all",
                )?;
                must(
                    within(&moved.removing_replicas, &moved.replicas),
                    "one is removed and not among all",
                )
            })
        }
        Response::DescribeGroups(r) => r.groups.iter().try_for_each(|group| {
            let members: BTreeSet<&str> =
                group.members.iter().map(|m| m.member_id.as_str()).collect();
            must(members.len() == group.members.len(), "a member is told twice")?;
            must(group.group_state != "Dead" || members.is_empty(), "a dead group has members")
        }),
        Response::DescribeLogDirs(r) => {
            let logs =
                r.results.iter().flat_map(|dir| &dir.topics).flat_map(|topic| &topic.partitions);
            must(
                logs.into_iter().all(|log| log.partition_size >= 0),
                "a log has less than no bytes",
            )
        }
        _ => Ok(()),
    }
}

fn judge_quorum(told: &m::describe_quorum::DescribeQuorumResponsePartition) -> Verdict {
    if told.error_code.is_err() {
        return Ok(());
    }
    // A leader whose vote was removed leads until the removal is committed, though it is no longer
    // among the voters.
    let leader = told.current_voters.iter().find(|voter| voter.replica_id == told.leader_id);
    must(
        leader.is_none_or(|l| l.log_end_offset >= told.high_watermark),
        "more is committed than there is",
    )
}

fn judge_partition(
    told: &m::describe_topic_partitions::DescribeTopicPartitionsResponsePartition,
) -> Verdict {
    let (all, isr) = (&told.replica_nodes, &told.isr_nodes);
    let eligible = told.eligible_leader_replicas.as_deref().unwrap_or_default();
    must(told.leader_id < 0 || isr.contains(&told.leader_id), "the leader is not in sync")?;
    must(within(isr, all) && within(eligible, all), "one is in sync or eligible, and no replica")?;
    must(eligible.iter().all(|id| !isr.contains(id)), "one is in sync and eligible besides")
}

fn within(some: &[i32], all: &[i32]) -> bool {
    some.iter().all(|id| all.contains(id))
}

fn must(holds: bool, otherwise: &str) -> Verdict {
    if holds { Ok(()) } else { Err(otherwise.into()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn impossible_admin_responses_are_detected() {
        let topic =
            TopicPlan { name: "t".into(), partitions: 2, configs: Vec::new(), replicas: None };
        let mut rng = Rng::new(1);
        let keys: BTreeSet<_> = (0..500)
            .map(|_| draw(&mut rng, std::slice::from_ref(&topic), &["g".into()]).1.key())
            .collect();
        assert_eq!(keys.len(), 9, "{keys:?}");
        let partition = |leader_id, isr: &[i32], elr: &[i32]| {
            judge_partition(
                &m::describe_topic_partitions::DescribeTopicPartitionsResponsePartition {
                    leader_id,
                    replica_nodes: vec![1, 2, 3],
                    isr_nodes: isr.to_vec(),
                    eligible_leader_replicas: Some(elr.to_vec()),
                    ..Default::default()
                },
            )
        };
        assert!(partition(1, &[1, 2], &[3]).is_ok() && partition(-1, &[], &[3]).is_ok());
        assert!(partition(3, &[1, 2], &[]).is_err() && partition(1, &[1, 4], &[]).is_err());
        assert!(partition(1, &[1, 2], &[2]).is_err());
    }
}
