//! Finds the problems of a cluster: of its partitions, its brokers, and the voters of its metadata
//! quorum.

mod brokers;
mod damage;
mod denials;
pub mod finding;
mod partitions;
mod reported_problems;

use std::collections::{BTreeMap, BTreeSet};

use quipu_client::Address;
use quipu_protocol::wire::messages::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResponse,
};
use quipu_protocol::wire::messages::describe_quorum::ReplicaState;
use quipu_protocol::wire::messages::metadata::MetadataResponse;
use quipu_protocol::wire::resource_type::TOPIC;

use self::finding::{AddedReplicas, Expectations, Finding, MIN_INSYNC, bad, note};
use super::cluster_view::{ClusterView, QuorumView};
use crate::answer::Answer;
use crate::cluster_view::why_no_quorum;
use crate::connection::Connection;
use crate::direct::{PATIENCE, call_any};
use crate::error::{AdminError, QuorumError, is_denial};
use crate::pace::{Pace, TOPICS_AT_ONCE};
use crate::reassignments::progress::list_all;
use crate::text::counted;

/// A voter that has not fetched for this long, or has not caught up with the leader for this long,
/// is a problem. Followers of Quipu and of Kafka fetch at least every half second to a second.
const PATIENCE_MS: i64 = 10_000;

/// All findings: first those about the quorum, then about brokers, then about partitions.
#[derive(Debug)]
pub struct Health {
    /// The problems and the notes.
    pub findings: Vec<Finding>,
    /// The summary in one line.
    pub verdict: String,
    /// True if the user may not describe the cluster. A lack of problems says little then.
    pub is_denied: bool,
}

/// Requests `min.insync.replicas` of each topic.
async fn expectations(
    cluster: &Connection,
    metadata: &MetadataResponse,
) -> Result<Expectations, AdminError> {
    let names: Vec<&String> = metadata.topics.iter().filter_map(|t| t.name.as_ref()).collect();
    let resource = |name: &&String| DescribeConfigsResource {
        resource_type: TOPIC,
        resource_name: name.to_string(),
        configuration_keys: Some(vec![MIN_INSYNC.into()]),
    };

    let mut expected = Expectations::default();
    let mut pace = Pace::default();
    for some in names.chunks(TOPICS_AT_ONCE) {
        pace.next_request().await;
        let resources = some.iter().map(resource).collect();
        let request = DescribeConfigsRequest { resources, ..Default::default() };
        let response = call_any(cluster, metadata, request).await?;
        let api = response.key();
        let r: DescribeConfigsResponse =
            response.into_answer().ok_or(AdminError::UnexpectedResponse { api })?;

        for topic in r.results {
            if is_denial(topic.error_code) {
                expected.denied_topics.push(topic.resource_name);
                continue;
            }

            let value =
                topic.configs.iter().find(|c| c.name == MIN_INSYNC).and_then(|c| c.value.clone());
            expected
                .min_insync
                .extend(value.and_then(|v| v.parse().ok()).map(|n: i32| (topic.resource_name, n)));
        }
    }

    Ok(expected)
}

/// Returns `min.insync.replicas` of the topics whose configs the user may read.
pub(crate) async fn min_insync(
    cluster: &Connection,
    metadata: &MetadataResponse,
) -> Result<BTreeMap<String, i32>, AdminError> {
    Ok(expectations(cluster, metadata).await?.min_insync)
}

/// Returns whether a voter leads the metadata quorum, or keeps up with its leader.
pub(crate) fn keeps_up(quorum: &QuorumView, voter: &ReplicaState) -> bool {
    voter.replica_id == quorum.state.leader_id || of_voter(quorum, voter).is_none()
}

/// Requests the replicas that reassignments are adding, if any replica is out of sync. If the
/// controller does not say, they count as missing.
async fn added_replicas(cluster: &Connection, metadata: &MetadataResponse) -> AddedReplicas {
    if finding::partitions(metadata).all(|(_, p)| p.isr_nodes.len() >= p.replica_nodes.len()) {
        return AddedReplicas::new();
    }

    let hurried = cluster.with_timeout(cluster.timeout.min(PATIENCE));
    let ongoing = list_all(&hurried).await.unwrap_or_default();
    ongoing.into_iter().map(|(partition, state)| (partition, state.adding)).collect()
}

impl Health {
    /// Examines a cluster. If no broker sends metadata, the `bootstrap` brokers may still say why.
    pub async fn examine(
        cluster: &Connection,
        bootstrap: &[Address],
    ) -> Result<Health, AdminError> {
        let metadata = match cluster.metadata(None).await {
            Ok(metadata) => metadata,
            Err(error) => {
                return why_no_quorum(cluster, bootstrap).await.map(without_quorum).ok_or(error);
            }
        };

        let view = ClusterView::describe(cluster, &metadata).await;
        Health::of_view(cluster, &view, &metadata).await
    }

    /// Examines a cluster whose state was already requested.
    pub async fn of_view(
        cluster: &Connection,
        view: &ClusterView,
        metadata: &MetadataResponse,
    ) -> Result<Health, AdminError> {
        let mut expected = expectations(cluster, metadata).await?;
        if view.quorum.is_ok() {
            expected.adding = added_replicas(cluster, metadata).await;
        }

        Ok(Health::of(view, metadata, &expected))
    }

    /// Finds the problems in the state that the cluster reports.
    fn of(view: &ClusterView, metadata: &MetadataResponse, expected: &Expectations) -> Health {
        let mut findings = match &view.quorum {
            Ok(quorum) => of_quorum(quorum),
            Err(none) if none.is_unsupported() => {
                vec![note("quorum_unknown", Vec::new(), format!("the metadata quorum: {none}"))]
            }
            Err(none) if none.is_denial() => Vec::new(),
            Err(none) => vec![brokers::of_lost_quorum(view, none)],
        };

        // Without a quorum, the metadata does not change any more and still lists dead brokers.
        let is_frozen = view.has_lost_quorum();
        let dead: BTreeSet<i32> = view.silent.keys().copied().filter(|_| is_frozen).collect();
        findings.extend(brokers::of_brokers(view, metadata));
        findings.extend(brokers::of_offsets_topic(view, metadata));
        findings.extend(reported_problems::of_settings(view));
        findings.extend(damage::of_damage(view, metadata));
        findings.extend(
            metadata.topics.iter().flat_map(|t| partitions::of_topic(view, t, expected, &dead)),
        );
        findings.extend(partitions::unled(view, metadata));
        findings.extend(denials::of_denials(view, expected));

        let problems = findings.iter().filter(|f| f.bad).count();
        let partitions: usize = metadata.topics.iter().map(|t| t.partitions.len()).sum();
        let there =
            view.brokers.iter().filter(|b| !b.fenced && !view.silent.contains_key(&b.id)).count();
        let seen = format!("{}, {}", counted(there, "broker"), counted(partitions, "partition"));
        let is_denied = view.quorum.as_ref().is_err_and(QuorumError::is_denial);
        let verdict = match problems {
            0 if is_denied => format!("unknown: this user may not describe the cluster; {seen}"),
            0 => format!("healthy: {seen}"),
            _ => format!("unhealthy: {}; {seen}", counted(problems, "problem")),
        };

        Health { findings, verdict, is_denied }
    }

    /// Returns whether there are no problems.
    pub fn is_well(&self) -> bool {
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
             {} of metadata",
            ms / 1000,
            counted(lag, "record")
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
        "voter {id} has not caught up with {leader}{since}: it lacks {} of metadata",
        counted(lag, "record")
    );
    Some(bad("voter_lags", vec![id], text))
}

/// Returns the health of a cluster whose brokers cannot finish their start.
fn without_quorum(text: String) -> Health {
    let finding = Finding {
        bad: true,
        kind: "quorum_unknown",
        partitions: Vec::new(),
        nodes: Vec::new(),
        text,
    };

    Health {
        findings: vec![finding],
        verdict: "unhealthy: 1 problem; no broker serves clients".into(),
        is_denied: false,
    }
}

#[cfg(test)]
mod tests;
