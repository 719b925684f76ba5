//! Finds the problems of a cluster: of its partitions, its brokers, and the voters of its metadata
//! quorum.

mod damage;
mod members;
mod partitions;
mod settings;

use std::collections::{BTreeMap, BTreeSet};

use quipu_core::wire::messages::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResponse,
};
use quipu_core::wire::messages::describe_quorum::ReplicaState;
use quipu_core::wire::messages::metadata::{
    MetadataResponse, MetadataResponsePartition, MetadataResponseTopic,
};
use quipu_core::wire::resource_type::TOPIC;

use super::cluster_view::{ClusterView, QuorumView, first};
use super::remote::{Answer, Cluster, Failed, words};

/// A voter that has not fetched for this long, or has not caught up with the leader for this long,
/// is a problem. Followers of Quipu and of Kafka fetch at least every half second to a second.
const PATIENCE_MS: i64 = 10_000;
/// The most topics in one DescribeConfigs request.
const TOPICS_AT_ONCE: usize = 500;
/// The config for the number of in-sync replicas that a write with acks=all requires.
const MIN_INSYNC: &str = "min.insync.replicas";

/// The kind of a finding about a broker that is not fenced, but that clients cannot reach.
pub(crate) const UNREACHABLE: &str = "broker_unreachable";

/// A problem, or a note worth knowing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Finding {
    /// True for a problem, which makes the cluster unhealthy. False for a note.
    pub(crate) bad: bool,
    /// The kind of the finding, for programs.
    pub(crate) kind: &'static str,
    /// The affected partitions.
    pub(crate) partitions: Vec<(String, i32)>,
    /// The affected brokers or voters.
    pub(crate) nodes: Vec<i32>,
    /// The description, for users.
    pub(crate) text: String,
}

/// All findings: first those about the quorum, then about brokers, then about partitions.
#[derive(Debug)]
pub(crate) struct Health {
    pub(crate) findings: Vec<Finding>,
    /// The summary in one line.
    pub(crate) verdict: String,
}

/// `min.insync.replicas` by topic. Topics that do not report it are missing.
pub(crate) type Required = BTreeMap<String, i32>;

fn bad(kind: &'static str, nodes: Vec<i32>, text: impl Into<String>) -> Finding {
    Finding { bad: true, kind, partitions: Vec::new(), nodes, text: text.into() }
}

fn note(kind: &'static str, nodes: Vec<i32>, text: impl Into<String>) -> Finding {
    Finding { bad: false, ..bad(kind, nodes, text) }
}

/// Requests `min.insync.replicas` of each topic.
pub(crate) async fn configs(
    cluster: &Cluster,
    metadata: &MetadataResponse,
) -> Result<Required, Failed> {
    let names: Vec<&String> = metadata.topics.iter().filter_map(|t| t.name.as_ref()).collect();
    let resource = |name: &&String| DescribeConfigsResource {
        resource_type: TOPIC,
        resource_name: name.to_string(),
        configuration_keys: Some(vec![MIN_INSYNC.into()]),
    };
    let mut required = Required::new();
    for some in names.chunks(TOPICS_AT_ONCE) {
        let resources = some.iter().map(resource).collect();
        let request = DescribeConfigsRequest { resources, ..Default::default() };
        let answer = first(cluster, metadata, request).await.map_err(|e| Failed::one(words(&e)))?;
        let r: Option<DescribeConfigsResponse> = answer.into_answer();
        let r = r.ok_or_else(|| Failed::one("the broker sent an unexpected response"))?;
        for topic in r.results.into_iter().filter(|topic| topic.error_code.is_none()) {
            let value =
                topic.configs.iter().find(|c| c.name == MIN_INSYNC).and_then(|c| c.value.clone());
            required
                .extend(value.and_then(|v| v.parse().ok()).map(|n: i32| (topic.resource_name, n)));
        }
    }
    Ok(required)
}

impl Health {
    /// Finds the problems in the state that the cluster reports.
    pub(crate) fn of(
        view: &ClusterView,
        metadata: &MetadataResponse,
        required: &Required,
    ) -> Health {
        let mut findings = match &view.quorum {
            Ok(quorum) => of_quorum(quorum),
            Err(none) if none.unsupported => {
                vec![note(
                    "quorum_unknown",
                    Vec::new(),
                    format!("the metadata quorum: {}", none.why),
                )]
            }
            Err(none) => vec![members::of_lost_quorum(view, none)],
        };
        // Without a quorum, the metadata does not change any more and still lists dead brokers.
        let is_frozen = view.quorum.as_ref().is_err_and(|none| !none.unsupported);
        let dead: BTreeSet<i32> = view.silent.keys().copied().filter(|_| is_frozen).collect();
        findings.extend(members::of_brokers(view, metadata));
        findings.extend(settings::of_settings(view));
        findings.extend(damage::of_damage(view, metadata));
        findings.extend(
            metadata.topics.iter().flat_map(|t| partitions::of_topic(view, t, required, &dead)),
        );
        findings.extend(partitions::unled(metadata));
        let problems = findings.iter().filter(|f| f.bad).count();
        let partitions: usize = metadata.topics.iter().map(|t| t.partitions.len()).sum();
        let there =
            view.brokers.iter().filter(|b| !b.fenced && !view.silent.contains_key(&b.id)).count();
        let seen = format!("{there} brokers, {partitions} partitions");
        let verdict = match problems {
            0 => format!("healthy: {seen}"),
            1 => format!("unhealthy: 1 problem; {seen}"),
            _ => format!("unhealthy: {problems} problems; {seen}"),
        };
        Health { findings, verdict }
    }

    /// Returns whether there are no problems.
    pub(crate) fn is_well(&self) -> bool {
        self.findings.iter().all(|f| !f.bad)
    }
}

fn of_quorum(quorum: &QuorumView) -> Vec<Finding> {
    let leader = quorum.state.leader_id;
    let epoch = quorum.state.leader_epoch;
    let voters = &quorum.state.current_voters;
    let others = voters.iter().filter(|v| v.replica_id != leader);
    let mut findings: Vec<Finding> = others.filter_map(|v| of_voter(quorum, v)).collect();
    let well = voters.len() - findings.len();
    if well < voters.len() {
        let needed = voters.len() / 2 + 1;
        let text = format!(
            "metadata quorum led by {leader} in epoch {epoch}: {well} of {} voters keep up, \
             {needed} are needed",
            voters.len()
        );
        findings.push(note("quorum_margin", Vec::new(), text));
    }
    findings
}

/// Returns the problem of a voter that is not the leader, if it has one.
fn of_voter(quorum: &QuorumView, voter: &ReplicaState) -> Option<Finding> {
    let id = voter.replica_id;
    let leader = quorum.state.leader_id;
    let Some(lag) = quorum.lag(voter) else {
        let text = format!(
            "voter {id} has fetched nothing since {leader} leads the metadata quorum: it is down, \
             cannot reach {leader}, or lost its data directory"
        );
        return Some(bad("voter_silent", vec![id], text));
    };
    let long_ago = |at: i64| quorum.age_ms(at).filter(|ms| *ms > PATIENCE_MS);
    if let Some(ms) = long_ago(voter.last_fetch_timestamp) {
        let text = format!(
            "voter {id} has not fetched from {leader} for {} s: it is down or cut off; it lacks \
             {lag} records of metadata",
            ms / 1000
        );
        return Some(bad("voter_silent", vec![id], text));
    }
    // The oldest version of the protocol has no timestamps.
    let has_timestamps = quorum.age_ms(voter.last_fetch_timestamp).is_some();
    let never = has_timestamps && voter.last_caught_up_timestamp < 0;
    let since = long_ago(voter.last_caught_up_timestamp).map(|ms| format!(" for {} s", ms / 1000));
    if lag == 0 || (since.is_none() && !never) {
        return None;
    }
    let since = since.unwrap_or_else(|| " since it is back".into());
    let text = format!(
        "voter {id} has not caught up with {leader}{since}: it lacks {lag} records of metadata"
    );
    Some(bad("voter_lags", vec![id], text))
}

fn partitions(
    metadata: &MetadataResponse,
) -> impl Iterator<Item = (&str, &MetadataResponsePartition)> {
    let of = |t: &MetadataResponseTopic| t.name.is_some();
    let topics = metadata.topics.iter().filter(move |t| of(t));
    topics.flat_map(|t| t.partitions.iter().map(|p| (t.name.as_deref().unwrap_or_default(), p)))
}

#[cfg(test)]
mod tests;
