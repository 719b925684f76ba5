//! The state of a cluster as it reports it: brokers, active controller, metadata quorum. Older
//! versions of Kafka do not report all of it.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use quipu_base::health::observations::{BrokerView, Observations, QuorumState, QuorumView};
use quipu_base::text::host_and_port;
use quipu_client::{Address, CallError, Target};
use quipu_protocol::ids::BrokerId;
use quipu_protocol::wire::messages::describe_cluster::{
    DescribeClusterBroker, DescribeClusterRequest,
};
use quipu_protocol::wire::messages::describe_quorum::{
    DescribeQuorumRequest, DescribeQuorumRequestPartition, DescribeQuorumRequestTopic,
    DescribeQuorumResponse,
};
use quipu_protocol::wire::messages::metadata::MetadataResponse;
use quipu_protocol::wire::{ErrorCode, Response};
use tokio::task::JoinSet;

use crate::broker_reports::{BrokerReport, request_reports};
use crate::connection::Connection;
use crate::direct::call_any;
use crate::error::{BrokerError, QuorumError};
use crate::probe::{LAST_REQUEST_TIMEOUT, MAX_CONCURRENT_REQUESTS, call_at};

/// How long a cluster may take to fence a dead broker: Quipu, and any Kafka
/// (`broker.session.timeout.ms`).
const MISSED_AFTER: [Duration; 2] = [Duration::from_secs(3), Duration::from_secs(10)];

/// The topic of the metadata log.
const METADATA_TOPIC: &str = "__cluster_metadata";
/// DescribeCluster's endpoint type for brokers.
const BROKERS: i8 = 1;

/// The state of a cluster.
#[derive(Debug)]
pub struct ClusterView {
    /// The id of the cluster, if it has one.
    pub cluster_id: Option<String>,
    /// The active controller. `None` if the quorum has no leader.
    pub active_controller: Option<i32>,
    /// The brokers, sorted by id. Fenced brokers are included if the cluster reports them.
    pub brokers: Vec<BrokerView>,
    /// The metadata quorum.
    pub quorum: Result<QuorumView, QuorumError>,
    /// The report of each broker that answered.
    pub reports: BTreeMap<i32, BrokerReport>,
    /// The brokers that did not answer at their advertised address, with the reason.
    pub silent: BTreeMap<i32, CallError>,
}

impl ClusterView {
    /// Requests what the metadata response does not contain.
    pub async fn describe(cluster: &Connection, metadata: &MetadataResponse) -> ClusterView {
        let (quorum, mut brokers) =
            tokio::join!(quorum(cluster, metadata), fenced_or_new(cluster, metadata));
        let active = match &quorum {
            Ok(quorum) => quorum.state.leader_id,
            // With ZooKeeper, brokers name the controller in their metadata. With KRaft, they name
            // any broker there.
            Err(error) if error.is_unsupported() => metadata.controller_id,
            Err(_) => -1,
        };

        // The metadata still lists a broker for a while after it has died.
        let listed =
            metadata.brokers.iter().filter(|b| brokers.iter().all(|it| it.id != b.node_id));
        let alive = listed.map(|b| BrokerView {
            id: b.node_id,
            host: b.host.clone(),
            port: b.port,
            rack: b.rack.clone(),
            fenced: false,
        });

        let alive: Vec<BrokerView> = alive.collect();
        brokers.extend(alive);
        brokers.sort_by_key(|b| b.id);

        let active_controller = Some(active).filter(|id| *id >= 0);
        let (reports, silent) = request_reports(cluster, &brokers).await;
        let cluster_id = metadata.cluster_id.clone();
        ClusterView { cluster_id, active_controller, brokers, quorum, reports, silent }
    }

    /// Waits until the cluster has fenced the brokers that do not answer. A broker that is not
    /// fenced by then is alive, but its advertised address is wrong.
    pub async fn settled(
        cluster: &Connection,
        mut metadata: MetadataResponse,
    ) -> (MetadataResponse, ClusterView) {
        let begun = Instant::now();
        loop {
            let view = ClusterView::describe(cluster, &metadata).await;
            let is_quipu = view.reports.values().any(|report| report.status.is_some());
            let limit = MISSED_AFTER[usize::from(!is_quipu)].min(cluster.timeout);
            let counts =
                |id: &i32| view.brokers.iter().any(|broker| broker.id == *id && !broker.fenced);

            // A broker has sent the metadata, so they are not all dead.
            let may_be_dead = view.silent.keys().any(counts) && !view.reports.is_empty();
            if view.has_lost_quorum() || !may_be_dead || begun.elapsed() > limit {
                return (metadata, view);
            }

            tokio::time::sleep(Duration::from_millis(500)).await;
            metadata = cluster.metadata(None).await.unwrap_or(metadata);
        }
    }

    /// Returns whether the metadata quorum has no leader, as far as the user may know.
    pub fn has_lost_quorum(&self) -> bool {
        self.quorum.as_ref().is_err_and(|why| !why.is_unsupported() && !why.is_denial())
    }

    /// Returns whether the broker that has described the cluster lacks a quorum that another has.
    pub(crate) fn is_from_cut_off_broker(&self) -> bool {
        let has_quorum = |report: &BrokerReport| {
            let status = report.status.as_ref();
            status.is_some_and(|it| !it.has(|problem| problem.why_not_ready().is_some()))
        };

        self.has_lost_quorum() && self.reports.values().any(has_quorum)
    }

    /// Returns the input for the judgement of its health.
    pub fn observations(&self) -> Observations {
        let quorum = match &self.quorum {
            Ok(quorum) => QuorumState::Led(quorum.clone()),
            Err(why) if why.is_unsupported() => QuorumState::Unsupported(why.to_string()),
            Err(why) if why.is_denial() => QuorumState::Denied,
            Err(why) => QuorumState::Lost(why.to_string()),
        };
        let denied = self.reports.iter().filter(|(_, report)| report.is_denied);

        // Among brokers of Quipu, an answer without a status comes from another broker or program.
        let is_quipu = self.reports.values().any(|report| report.status.is_some());
        let mute =
            self.reports.iter().filter(|(_, it)| is_quipu && it.status.is_none() && !it.is_denied);
        let mute = mute.map(|(id, _)| (*id, "the answer lacks its status".to_owned()));

        Observations {
            brokers: self.brokers.clone(),
            quorum,
            reports: self
                .reports
                .iter()
                .map(|(id, report)| (*id, report.status.clone().unwrap_or_default()))
                .collect(),
            silent: self
                .silent
                .iter()
                .map(|(id, why)| (*id, why.to_string()))
                .chain(mute)
                .collect(),
            denied: denied.map(|(id, _)| *id).collect(),
        }
    }

    /// Returns whether a broker does not answer because it is down, as far as the cluster knows.
    pub fn is_down(&self, broker: i32) -> bool {
        let is_missed =
            self.has_lost_quorum() || self.brokers.iter().any(|b| b.id == broker && b.fenced);
        is_missed && self.silent.contains_key(&broker) && !self.reports.is_empty()
    }
}

/// Asks brokers that give no metadata why their quorum has no leader. One that waits for an
/// operator says so at once.
pub(crate) async fn why_no_quorum(cluster: &Connection, brokers: &[Address]) -> Option<String> {
    let mut calls = JoinSet::new();
    for address in brokers.iter().take(MAX_CONCURRENT_REQUESTS) {
        calls.spawn(call_at(
            cluster.security.clone(),
            address.clone(),
            describe_quorum().into(),
            LAST_REQUEST_TIMEOUT,
        ));
    }

    while let Some(Ok(answer)) = calls.join_next().await {
        if let Ok(Response::DescribeQuorum(response)) = answer
            && response.error_code == ErrorCode::BROKER_NOT_AVAILABLE
        {
            return response.error_message;
        }
    }
    None
}

fn describe_quorum() -> DescribeQuorumRequest {
    let partitions = vec![DescribeQuorumRequestPartition { partition_index: 0 }];
    let topics = vec![DescribeQuorumRequestTopic { topic_name: METADATA_TOPIC.into(), partitions }];
    DescribeQuorumRequest { topics }
}

async fn quorum(
    cluster: &Connection,
    metadata: &MetadataResponse,
) -> Result<QuorumView, QuorumError> {
    quorum_in(call_any(cluster, metadata, describe_quorum()).await)
}

/// Requests the state of the metadata quorum through one broker.
pub async fn quorum_at(cluster: &Connection, broker: i32) -> Result<QuorumView, QuorumError> {
    let target = Target::Broker(BrokerId(broker));
    quorum_in(cluster.kafka.call(target, describe_quorum(), cluster.timeout).await)
}

fn quorum_in(answer: Result<Response, CallError>) -> Result<QuorumView, QuorumError> {
    match answer {
        Ok(Response::DescribeQuorum(response)) => read_quorum(response),
        Ok(other) => Err(QuorumError::UnexpectedResponse(other.key())),
        Err(CallError::Unsupported(reason)) => {
            Err(QuorumError::Unsupported { reason: reason.to_string() })
        }
        Err(why) => Err(QuorumError::Unreachable(why)),
    }
}

fn read_quorum(response: DescribeQuorumResponse) -> Result<QuorumView, QuorumError> {
    BrokerError::check(response.error_code, response.error_message.as_deref())?;
    let state = response.topics.into_iter().flat_map(|topic| topic.partitions).next();
    let state = state.ok_or(QuorumError::Missing)?;
    BrokerError::check(state.error_code, state.error_message.as_deref())?;

    let mut listeners = BTreeMap::new();
    for node in response.nodes {
        let addresses = node
            .listeners
            .iter()
            .map(|at| format!("{}://{}", at.name, host_and_port(&at.host, at.port)));
        listeners.insert(node.node_id, addresses.collect());
    }
    Ok(QuorumView { state, listeners })
}

/// Returns the fenced brokers, and those that were unfenced after the metadata was read. Kafka before
/// 4.0 does not report fenced brokers, and some clusters report them to authorized clients only.
async fn fenced_or_new(cluster: &Connection, metadata: &MetadataResponse) -> Vec<BrokerView> {
    let request = DescribeClusterRequest {
        endpoint_type: BROKERS,
        include_fenced_brokers: true,
        ..Default::default()
    };

    let broker = |b: DescribeClusterBroker| BrokerView {
        id: b.broker_id,
        host: b.host,
        port: b.port,
        rack: b.rack,
        fenced: b.is_fenced,
    };
    let is_wanted =
        |it: &BrokerView| it.fenced || metadata.brokers.iter().all(|known| known.node_id != it.id);

    match call_any(cluster, metadata, request).await {
        Ok(Response::DescribeCluster(r)) => {
            r.brokers.into_iter().map(broker).filter(is_wanted).collect()
        }
        _ => Vec::new(),
    }
}
