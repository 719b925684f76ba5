//! ElectLeaders, and elections that the active controller starts by itself.

use std::collections::BTreeSet;

use crate::broker::cluster::Cluster;
use crate::broker::interface::Caller;
use crate::broker::logs::Logs;
use crate::broker::step_context::StepContext;
use crate::cluster::api_error::ApiError;
use crate::cluster::creation_limits::MAX_PARTITIONS;
use crate::cluster::elections::{elect, elect_leaderless, rebalance};
use crate::cluster::partition_change::Election;
use crate::cluster::records::MetadataRecord;
use crate::ids::LogId;
use crate::wire::error::ErrorCode;
use crate::wire::messages::elect_leaders::{
    ElectLeadersRequest, ElectLeadersResponse, PartitionResult, ReplicaElectionResult,
    TopicPartitions,
};

/// The elections of one request: the decided records, and the results for each topic.
#[derive(Debug, Default)]
struct Elections {
    records: Vec<MetadataRecord>,
    told: Vec<ReplicaElectionResult>,
}

impl Elections {
    /// Adds the result of one partition to the topic that was begun last.
    fn tell(
        &mut self,
        partition_id: i32,
        (error_code, error_message): (ErrorCode, Option<String>),
    ) {
        let topic = self.told.last_mut().expect("a topic was begun");
        topic.partition_result.push(PartitionResult { partition_id, error_code, error_message });
    }

    fn begin(&mut self, topic: &str) {
        self.told
            .push(ReplicaElectionResult { topic: topic.to_string(), partition_result: Vec::new() });
    }
}

impl Cluster {
    /// Decides the election in one partition. An unclean one takes the replica with the most
    /// records, if that is known.
    fn elect_one(
        &self,
        topic: &str,
        partition: i32,
        election: Election,
    ) -> Result<Vec<MetadataRecord>, ApiError> {
        let view = self.view();
        let log =
            view.find(topic, partition).map(|(topic, ..)| LogId { topic: topic.id, partition });

        match log
            .filter(|_| election == Election::Unclean)
            .and_then(|log| self.elect_with_least_loss(log))
        {
            Some(records) => Ok(records),
            None => elect(&view, topic, partition, election).map(|record| vec![record]),
        }
    }

    /// Elects leaders in the named partitions, each once.
    fn elect_named(&self, topics: &[TopicPartitions], election: Election) -> Elections {
        let mut seen = BTreeSet::new();
        let mut elections = Elections::default();
        for TopicPartitions { topic, partitions } in topics {
            elections.begin(topic);
            for partition in partitions.iter().filter(|p| seen.insert((topic.as_str(), **p))) {
                let told = match self.elect_one(topic, *partition, election) {
                    Ok(records) => {
                        elections.records.extend(records);
                        (ErrorCode::NONE, None)
                    }
                    Err((code, why)) => (code, Some(why)),
                };
                elections.tell(*partition, told);
            }
        }
        elections
    }

    /// Elects leaders in all partitions that need one, and leaves the others out of the results.
    /// Elections beyond the limit of one decision are refused, and the client asks again.
    fn elect_everywhere(&self, election: Election) -> Elections {
        let view = self.view();
        let mut elections = Elections::default();
        for (topic, partition, _) in view.image.partitions() {
            let told = match self.elect_one(&topic.name, partition, election) {
                Ok(_) if elections.records.len() >= MAX_PARTITIONS => (
                    ErrorCode::POLICY_VIOLATION,
                    Some("Too many elections at once; try again.".into()),
                ),
                Ok(records) => {
                    elections.records.extend(records);
                    (ErrorCode::NONE, None)
                }
                Err((ErrorCode::ELECTION_NOT_NEEDED, _)) => continue,
                Err((code, why)) => (code, Some(why)),
            };
            if elections.told.last().is_none_or(|last| last.topic != topic.name) {
                elections.begin(&topic.name);
            }
            elections.tell(partition, told);
        }
        elections
    }

    /// Handles ElectLeaders (KIP-183, KIP-460; Kafka: `ReplicationControlManager.electLeaders`).
    pub(crate) fn elect_leaders(
        &mut self,
        logs: &mut Logs,
        step: &mut StepContext,
        to: Caller,
        request: ElectLeadersRequest,
    ) {
        let refused = |error_code| ElectLeadersResponse { error_code, ..Default::default() }.into();
        let election = match request.election_type {
            0 => Election::Preferred,
            1 => Election::Unclean,
            _ => return step.reply(to, refused(ErrorCode::INVALID_REQUEST)),
        };
        let named =
            request.topic_partitions.iter().flatten().map(|t| t.partitions.len()).sum::<usize>();
        if named > MAX_PARTITIONS {
            return step.reply(to, refused(ErrorCode::POLICY_VIOLATION));
        }
        let Elections { records, told } = match &request.topic_partitions {
            Some(topics) => self.elect_named(topics, election),
            None => self.elect_everywhere(election),
        };
        let response =
            ElectLeadersResponse { replica_election_results: told, ..Default::default() };
        self.decide_and_answer(logs, step, records, to, response.into());
    }

    /// Elects leaders for leaderless partitions where that has become possible, and returns
    /// partitions to their preferred leaders (Kafka: `maybeElectUncleanLeaders`,
    /// `maybeBalancePartitionLeaders`). Only the active controller does so. Returns whether there
    /// may be more to do.
    pub(crate) fn look_at_leaders(&mut self, logs: &mut Logs, step: &mut StepContext) -> bool {
        if self.active.is_none() {
            return false;
        }
        let view = self.view();
        let at_once = self.bounds.elections_at_once;
        let mut records = elect_leaderless(&view, at_once);
        let found = records.len();
        if view.config.cluster.balance {
            let percent = view.config.cluster.imbalance_percent;
            // A leaderless partition is never one whose leader is replaced.
            let fit = |broker| {
                !self.has_wrong_clock(broker) && !self.has_disk_trouble(broker, step.now.mono)
            };
            records.extend(rebalance(&view, Some(percent), at_once, fit));
        }
        if records.is_empty() {
            return false;
        }
        let back = records.len() - found;
        step.info(format!(
            "elected the preferred leaders of {back} partitions, and new leaders for {found} \
             partitions without one"
        ));
        self.decide(logs, step, records);
        found.max(back) == at_once
    }
}
