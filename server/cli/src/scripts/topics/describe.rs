//! `kafka-topics --describe`: a line for each topic and partition, and the filters that choose
//! among them.

use std::collections::BTreeMap;

use clap::Args;
use quipu_admin::configs::{self, ResourceKind};
use quipu_admin::connection::Connection;
use quipu_admin::error::AdminError;
use quipu_admin::reassignments::progress::Reassignment;
use quipu_admin::reassignments::{self, PartitionFilter};
use quipu_admin::topics;
use quipu_base::text::list;
use quipu_protocol::wire::messages::describe_configs::DescribeConfigsResourceResult as Config;
use quipu_protocol::wire::messages::describe_topic_partitions::{
    DescribeTopicPartitionsResponsePartition as Partition,
    DescribeTopicPartitionsResponseTopic as Topic,
};

use crate::error::CommandError;
use crate::remote::put;

/// The source that DescribeConfigs returns for a config that is set nowhere.
const DEFAULT_CONFIG: i8 = 5;

type Reassignments = BTreeMap<(String, i32), Reassignment>;

#[derive(Args, Debug)]
#[group(conflicts_with_all = ["create", "list", "alter", "delete"])]
pub(super) struct Filters {
    /// Describe only partitions with replicas that are not in sync
    #[arg(long)]
    under_replicated_partitions: bool,
    /// Describe only partitions without a leader
    #[arg(long)]
    unavailable_partitions: bool,
    /// Describe only partitions with fewer in-sync replicas than min.insync.replicas
    #[arg(long)]
    under_min_isr_partitions: bool,
    /// Describe only partitions with exactly min.insync.replicas in sync
    #[arg(long)]
    at_min_isr_partitions: bool,
    /// Describe only topics with changed configs, without their partitions
    #[arg(long, conflicts_with_all = ["under_replicated_partitions", "unavailable_partitions"])]
    #[arg(conflicts_with_all = ["under_min_isr_partitions", "at_min_isr_partitions"])]
    topics_with_overrides: bool,
}

impl Filters {
    pub(super) async fn describe(
        &self,
        cluster: &Connection,
        names: &[String],
    ) -> Result<(), CommandError> {
        let topics = topics::describe_partitions(cluster, names).await?;
        let moving = in_progress(cluster).await?;
        for mut result in configs::describe(cluster, ResourceKind::Topic, names).await? {
            let name = &result.resource_name;
            let Some(topic) = topics.get(name) else { continue };
            topics::check(name, topic.error_code, None)?;
            topics::check(name, result.error_code, None)?;

            sort_as_hash_map(&mut result.configs, |config| &config.name);
            self.show(topic, &result.configs, &moving);
        }

        Ok(())
    }

    fn show(&self, topic: &Topic, configs: &[Config], moving: &Reassignments) {
        let name = topic.name.as_deref().unwrap_or_default();
        let move_of = |p: &Partition| moving.get(&(name.to_owned(), p.partition_index));
        let factor = |p: &Partition| {
            move_of(p)
                .map_or(p.replica_nodes.len(), |m| m.replicas.len().saturating_sub(m.adding.len()))
        };
        let changed = configs.iter().filter(|c| c.config_source != DEFAULT_CONFIG);
        let changed: Vec<_> = changed
            .map(|c| format!("{}={}", c.name, c.value.as_deref().unwrap_or("null")))
            .collect();

        if !(self.chooses_partitions() || self.topics_with_overrides && changed.is_empty()) {
            put(format!(
                "Topic: {name}\tTopicId: {}\tPartitionCount: {}\tReplicationFactor: {}\tConfigs: \
                 {}",
                topic.topic_id,
                topic.partitions.len(),
                topic.partitions.first().map_or(0, factor),
                changed.join(",")
            ));
        }

        let min_isr = configs.iter().find(|c| c.name == "min.insync.replicas");
        let min_isr = min_isr.and_then(|c| c.value.as_ref()?.parse().ok()).unwrap_or(1);
        for partition in topic.partitions.iter().filter(|p| self.shows(p, factor(p), min_isr)) {
            put(partition_line(name, partition, move_of(partition)));
        }
    }

    fn chooses_partitions(&self) -> bool {
        self.under_replicated_partitions
            || self.unavailable_partitions
            || self.under_min_isr_partitions
            || self.at_min_isr_partitions
    }

    fn shows(&self, partition: &Partition, replication_factor: usize, min_isr: usize) -> bool {
        let in_sync = partition.isr_nodes.len();
        let leaderless = partition.leader_id < 0;
        !(self.chooses_partitions() || self.topics_with_overrides)
            || self.under_replicated_partitions && in_sync < replication_factor
            || self.unavailable_partitions && leaderless
            || self.under_min_isr_partitions && (leaderless || in_sync < min_isr)
            || self.at_min_isr_partitions && in_sync == min_isr
    }
}

fn partition_line(topic: &str, partition: &Partition, moving: Option<&Reassignment>) -> String {
    let leader =
        if partition.leader_id < 0 { "none".into() } else { partition.leader_id.to_string() };
    let moving = moving.map_or(String::new(), |m| {
        format!("\tAdding Replicas: {}\tRemoving Replicas: {}", list(&m.adding), list(&m.removing))
    });

    format!(
        "\tTopic: {topic}\tPartition: {}\tLeader: {leader}\tReplicas: {}\tIsr: {}{moving}\tElr: \
         {}\tLastKnownElr: {}",
        partition.partition_index,
        list(&partition.replica_nodes),
        list(&partition.isr_nodes),
        list(partition.eligible_leader_replicas.as_deref().unwrap_or_default()),
        list(partition.last_known_elr.as_deref().unwrap_or_default()),
    )
}

/// Returns the reassignments in progress. As in Kafka, a user who may not list them sees none.
async fn in_progress(cluster: &Connection) -> Result<Reassignments, AdminError> {
    match reassignments::list(cluster, &PartitionFilter::default()).await {
        Err(AdminError::Refused(_)) => Ok(Reassignments::new()),
        other => other,
    }
}

/// Sorts items as a Java `HashMap` with these keys returns them. A line with several configs has
/// this order.
fn sort_as_hash_map<T>(items: &mut [T], key: fn(&T) -> &str) {
    let buckets = (items.len() * 4).div_ceil(3).next_power_of_two().max(16);
    items.sort_by_key(|item| {
        let hash = key(item)
            .encode_utf16()
            .fold(0u32, |hash, unit| hash.wrapping_mul(31).wrapping_add(unit.into()));
        (hash ^ (hash >> 16)) as usize % buckets
    });
}
