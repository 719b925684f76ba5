//! Draws reassignments, cancellations of reassignments, and elections of preferred leaders.

use quipu_protocol::wire::Request;
use quipu_protocol::wire::messages::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};
use quipu_protocol::wire::messages::elect_leaders::{ElectLeadersRequest, TopicPartitions};
use serde::{Deserialize, Serialize};

use super::topic_plan::TopicPlan;
use crate::rng::Rng;

/// The plan for moving leaders and replicas.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ReassignmentsPlan {
    /// The number of brokers.
    pub brokers: usize,
    /// The percentage of the operator's actions that are moves.
    pub percent: u64,
    /// The percentage of moves that concern the partitions of `__consumer_offsets`.
    pub others_percent: u64,
    /// The broker that most reassignments leave with the only replica.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub favourite: Option<i32>,
}

impl ReassignmentsPlan {
    /// Draws one move.
    pub fn draw(&self, rng: &mut Rng, topics: &[TopicPlan]) -> Request {
        let topic = &topics[rng.below(topics.len() as u64) as usize];
        let (name, partition) = (topic.name.clone(), rng.below(topic.partitions as u64) as i32);
        let groups = rng.percent(self.others_percent);
        let (name, factor) = if groups {
            ("__consumer_offsets".into(), 3)
        } else {
            (name, topic.replicas.unwrap_or(1))
        };
        match rng.below(10) {
            0 => elect(None),
            1..=3 => elect(Some(TopicPartitions { topic: name, partitions: vec![partition] })),
            4 => reassign(name, partition, None),
            5..=7 if self.favourite.is_some() => {
                reassign(name, partition, Some(Vec::from_iter(self.favourite)))
            }
            _ => {
                let same = rng.percent(30);
                let count = if same {
                    factor as usize
                } else {
                    1 + rng.below(self.brokers as u64) as usize
                };
                reassign(name, partition, Some(self.some(rng, count)))
            }
        }
    }

    /// Draws `count` brokers in random order.
    fn some(&self, rng: &mut Rng, count: usize) -> Vec<i32> {
        let mut all: Vec<i32> = (1..=self.brokers as i32).collect();
        (1..all.len()).rev().for_each(|i| all.swap(i, rng.below(i as u64 + 1) as usize));
        all.truncate(count.max(1));
        all
    }
}

fn elect(named: Option<TopicPartitions>) -> Request {
    let topic_partitions = named.map(|named| vec![named]);
    ElectLeadersRequest { election_type: 0, topic_partitions, timeout_ms: 5_000 }.into()
}

fn reassign(name: String, partition_index: i32, replicas: Option<Vec<i32>>) -> Request {
    let partitions = vec![ReassignablePartition { partition_index, replicas }];
    let topics = vec![ReassignableTopic { name, partitions }];
    AlterPartitionReassignmentsRequest { timeout_ms: 5_000, topics, ..Default::default() }.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reassignments_name_existing_brokers_once() {
        let topic =
            TopicPlan { name: "t".into(), partitions: 2, configs: Vec::new(), replicas: Some(2) };
        let plan =
            ReassignmentsPlan { brokers: 3, percent: 100, others_percent: 20, favourite: None };
        let mut rng = Rng::new(7);
        let (mut moved, mut called_off) = (0, 0);
        for _ in 0..500 {
            let request = plan.draw(&mut rng, std::slice::from_ref(&topic));
            let Request::AlterPartitionReassignments(asked) = request else { continue };
            match &asked.topics[0].partitions[0].replicas {
                None => called_off += 1,
                Some(list) => {
                    moved += 1;
                    let ids: std::collections::BTreeSet<i32> = list.iter().copied().collect();
                    assert!(
                        ids.len() == list.len() && ids.iter().all(|id| (1..=3).contains(id)),
                        "{list:?}"
                    );
                }
            }
        }
        assert!(moved > 100 && called_off > 10);
    }
}
