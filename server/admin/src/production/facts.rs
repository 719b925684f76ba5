//! What the checks need to know of a cluster.

use std::collections::{BTreeMap, BTreeSet};

use quipu_base::config::balancer::BalancerMode;
use quipu_base::health::finding::{MIN_INSYNC, partitions};
use quipu_base::health::observations::BrokerView;
use quipu_base::health::status::BrokerStatus;
use quipu_base::text::counted;
use quipu_protocol::wire::messages::describe_configs::DescribeConfigsResult;
use quipu_protocol::wire::messages::metadata::MetadataResponse;

use crate::balancer;
use crate::cluster_view::ClusterView;
use crate::configs::{ResourceKind, describe_one};
use crate::connection::Connection;
use crate::error::AdminError;
use crate::health::of_all_topics;
use crate::log_sizes::log_dirs;
use crate::production::finding::{Finding, Remedy, or_passed};

pub(super) const UNCLEAN: &str = "unclean.leader.election.enable";
pub(super) const NO_COPY: &str = "remote.log.copy.disable";

/// A cluster.
#[derive(Default)]
pub(super) struct Facts {
    /// The brokers that have described themselves.
    pub(super) brokers: Vec<Broker>,
    /// The others, each with the reason.
    pub(super) unseen: Vec<(i32, String)>,
    pub(super) topics: Vec<Topic>,
    /// The voters of the metadata quorum, if the cluster names them.
    pub(super) voters: Option<Vec<i32>>,
    /// The mode of the balancer, if the cluster has one.
    pub(super) balancer: Option<BalancerMode>,
}

/// A running broker.
#[derive(Clone, Default)]
pub(super) struct Broker {
    pub(super) id: i32,
    pub(super) rack: Option<String>,
    /// Its configs that have a value.
    pub(super) configs: BTreeMap<String, String>,
    /// The names of the dynamic configs that are set for this broker alone.
    pub(super) own: BTreeSet<String>,
    pub(super) status: Option<BrokerStatus>,
    /// The bytes of its replicas, of its disks, and those that it could still write.
    pub(super) log_bytes: i64,
    pub(super) disk_bytes: i64,
    pub(super) free_bytes: i64,
}

/// A topic.
#[derive(Clone, Default)]
pub(super) struct Topic {
    pub(super) name: String,
    /// The replicas of each partition.
    pub(super) replicas: Vec<Vec<i32>>,
    /// `min.insync.replicas`, unless the user may not read it.
    pub(super) min_insync: Option<usize>,
    /// The configs that are set for this topic, of those that are checked.
    pub(super) own: BTreeMap<String, String>,
}

impl Facts {
    pub(super) async fn gather(
        cluster: &Connection,
        view: &ClusterView,
        metadata: &MetadataResponse,
    ) -> Result<Facts, AdminError> {
        let mut facts = Facts::default();

        for broker in &view.brokers {
            let described = match view.silent.get(&broker.id) {
                Some(why) => Err(why.to_string()),
                None => {
                    Broker::describe(cluster, broker, metadata).await.map_err(|why| why.to_string())
                }
            };
            let status = view.reports.get(&broker.id).and_then(|report| report.status.clone());

            match described {
                Ok(described) => facts.brokers.push(Broker { status, ..described }),
                Err(why) => facts.unseen.push((broker.id, why)),
            }
        }

        let configs = of_all_topics(cluster, metadata, &[MIN_INSYNC, UNCLEAN, NO_COPY]).await?;
        facts.topics = topics(metadata, &configs);

        if let Ok(quorum) = &view.quorum {
            facts.voters =
                Some(quorum.state.current_voters.iter().map(|it| it.replica_id).collect());
            facts.balancer = balancer::status(cluster).await.ok().map(|status| status.mode);
        }
        Ok(facts)
    }

    /// Returns the ids of the brokers that meet a condition, if any does.
    pub(super) fn brokers_where(&self, condition: impl Fn(&Broker) -> bool) -> Option<Vec<i32>> {
        let ids = Vec::from_iter(self.brokers.iter().filter(|it| condition(it)).map(|it| it.id));

        Some(ids).filter(|ids| !ids.is_empty())
    }

    /// Returns the names of the topics that meet a condition, if any does.
    pub(super) fn topics_where(&self, condition: impl Fn(&Topic) -> bool) -> Option<Vec<&str>> {
        let names =
            Vec::from_iter(self.topics.iter().filter(|it| condition(it)).map(|it| &*it.name));

        Some(names).filter(|names| !names.is_empty())
    }

    /// Returns the number of registered brokers.
    pub(super) fn size(&self) -> usize {
        self.brokers.len() + self.unseen.len()
    }
}

impl Broker {
    async fn describe(
        cluster: &Connection,
        broker: &BrokerView,
        metadata: &MetadataResponse,
    ) -> Result<Broker, AdminError> {
        let configs = describe_one(cluster, ResourceKind::Broker, &broker.id.to_string()).await?;

        let own = partitions(metadata).filter(|(_, it)| it.replica_nodes.contains(&broker.id));
        let own =
            BTreeSet::from_iter(own.map(|(topic, it)| (topic.to_string(), it.partition_index)));
        let mut dirs = log_dirs(cluster, broker.id, &own).await?;
        dirs.retain(|dir| dir.error_code.is_none());
        let logs = dirs.iter().flat_map(|dir| &dir.topics).flat_map(|topic| &topic.partitions);
        let source = ResourceKind::Broker.own_source();
        let dynamic = configs.iter().filter(|it| it.config_source == source);

        Ok(Broker {
            id: broker.id,
            own: dynamic.map(|it| it.name.clone()).collect(),
            rack: broker.rack.clone(),
            configs: configs.into_iter().filter_map(|it| Some((it.name, it.value?))).collect(),
            status: None,
            log_bytes: logs.map(|log| log.partition_size).sum(),
            disk_bytes: dirs.iter().map(|dir| dir.total_bytes.max(0)).sum(),
            free_bytes: dirs.iter().map(|dir| dir.usable_bytes.max(0)).sum(),
        })
    }

    /// Returns the value of a config, or an empty text.
    pub(super) fn config(&self, name: &str) -> &str {
        self.configs.get(name).map_or("", String::as_str)
    }

    pub(super) fn number(&self, name: &str) -> Option<i64> {
        self.config(name).parse().ok()
    }

    pub(super) fn is_on(&self, name: &str) -> bool {
        self.config(name).eq_ignore_ascii_case("true")
    }
}

impl Topic {
    /// Returns whether the topic itself sets a config to true.
    pub(super) fn is_on(&self, name: &str) -> bool {
        self.own.get(name).is_some_and(|value| value.eq_ignore_ascii_case("true"))
    }

    /// Returns the fewest replicas that a partition has.
    pub(super) fn factor(&self) -> usize {
        self.replicas.iter().map(Vec::len).min().unwrap_or(usize::MAX)
    }
}

fn topics(metadata: &MetadataResponse, configs: &[DescribeConfigsResult]) -> Vec<Topic> {
    let configs = BTreeMap::from_iter(configs.iter().map(|it| (&it.resource_name, &it.configs)));

    let named = metadata.topics.iter().filter_map(|topic| Some((topic.name.as_ref()?, topic)));
    let topics = named.map(|(name, topic)| {
        let all = || configs.get(name).into_iter().copied().flatten();
        let own = all().filter(|it| it.config_source == ResourceKind::Topic.own_source());

        Topic {
            name: name.clone(),
            replicas: topic.partitions.iter().map(|it| it.replica_nodes.clone()).collect(),
            min_insync: all()
                .find(|it| it.name == MIN_INSYNC)
                .and_then(|it| it.value.as_ref()?.parse().ok()),
            own: own.filter_map(|it| Some((it.name.clone(), it.value.clone()?))).collect(),
        }
    });
    topics.collect()
}

/// Fails if anything could not be checked, since it would pass all other checks.
pub(super) fn gaps(facts: &Facts) -> Vec<Finding> {
    let again = || Remedy::Run("quipu doctor --production".into());

    let brokers = facts.unseen.iter().map(|(id, why)| {
        let why = why.trim_end_matches('.');
        let text = format!(
            "broker {id} was not checked: {why}. It must run, and you need a super user's rights"
        );
        Finding::failed(text, again())
    });
    let topics = facts.topics_where(|topic| topic.min_insync.is_none()).map(|names| {
        let topics = counted(names.len(), "topic");
        Finding::failed(
            format!("the configs of {topics} cannot be read. Ask as a super user"),
            again(),
        )
    });

    let seen = format!(
        "checked {} and {}",
        counted(facts.brokers.len(), "broker"),
        counted(facts.topics.len(), "topic")
    );
    or_passed(brokers.chain(topics), &seen)
}
