//! The state of a cluster as it reports it: brokers, active controller, metadata quorum. Older
//! versions of Kafka do not report all of it.

use std::collections::BTreeMap;
use std::time::Duration;

use quipu_client::{Address, CallError, ClientSettings, Failure, Target};
use quipu_core::wire::messages::describe_cluster::{DescribeClusterBroker, DescribeClusterRequest};
use quipu_core::wire::messages::describe_quorum::{
    DescribeQuorumRequest, DescribeQuorumRequestPartition, DescribeQuorumRequestTopic,
    DescribeQuorumResponse, DescribeQuorumResponsePartition, ReplicaState,
};
use quipu_core::wire::messages::metadata::MetadataResponse;
use quipu_core::wire::{ErrorCode, Request, Response};
use quipu_net::client::dial;
use tokio::task::JoinSet;

use super::remote::{Cluster, told};
use super::reports::{BrokerReport, ask_each};
use crate::security::client;

/// The longest wait for an answer once any broker has answered. A quorum without a leader sends
/// none.
pub(crate) const PATIENCE: Duration = Duration::from_secs(5);
/// The longest wait for an answer once the command's timeout is over.
const LAST_REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
/// The most brokers that are sent the same request at once.
pub(crate) const MAX_CONCURRENT_REQUESTS: usize = 5;
/// The topic of the metadata log.
const METADATA_TOPIC: &str = "__cluster_metadata";
/// DescribeCluster's endpoint type for brokers.
const BROKERS: i8 = 1;

/// The state of a cluster.
#[derive(Debug)]
pub(crate) struct ClusterView {
    pub(crate) cluster_id: Option<String>,
    /// The active controller. `None` if the quorum has no leader.
    pub(crate) active_controller: Option<i32>,
    /// The brokers, sorted by id. Fenced brokers are included if the cluster reports them.
    pub(crate) brokers: Vec<BrokerView>,
    pub(crate) quorum: Result<QuorumView, NoQuorum>,
    /// The settings of each broker that answered.
    pub(crate) settings: BTreeMap<i32, BrokerReport>,
    /// The brokers that did not answer at their advertised address, with the reason.
    pub(crate) silent: BTreeMap<i32, String>,
}

/// A broker, as the cluster reports it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct BrokerView {
    pub(crate) id: i32,
    pub(crate) host: String,
    pub(crate) port: i32,
    pub(crate) rack: Option<String>,
    /// Whether the broker is registered but fenced.
    pub(crate) fenced: bool,
}

/// The metadata quorum, as its leader reports it.
#[derive(Clone, Debug)]
pub(crate) struct QuorumView {
    pub(crate) state: DescribeQuorumResponsePartition,
    /// The addresses of each node, as `NAME://HOST:PORT`.
    pub(crate) listeners: BTreeMap<i32, Vec<String>>,
}

/// The reason why the state of the quorum is unknown.
#[derive(Clone, Debug)]
pub(crate) struct NoQuorum {
    /// True if the cluster does not support the request: it is a Kafka before 3.3, or one with
    /// ZooKeeper.
    pub(crate) unsupported: bool,
    pub(crate) why: String,
}

impl ClusterView {
    /// Requests what the metadata response does not contain.
    pub(crate) async fn look(cluster: &Cluster, metadata: &MetadataResponse) -> ClusterView {
        let (quorum, mut brokers) =
            tokio::join!(quorum(cluster, metadata), fenced(cluster, metadata));
        let active = match &quorum {
            Ok(quorum) => quorum.state.leader_id,
            // With ZooKeeper, brokers name the controller in their metadata. With KRaft, they name
            // any broker there.
            Err(none) if none.unsupported => metadata.controller_id,
            Err(_) => -1,
        };
        // The metadata still lists a broker for a while after it has died.
        let listed =
            metadata.brokers.iter().filter(|b| brokers.iter().all(|fenced| fenced.id != b.node_id));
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
        let (settings, silent) = ask_each(cluster, &brokers).await;
        let cluster_id = metadata.cluster_id.clone();
        ClusterView { cluster_id, active_controller, brokers, quorum, settings, silent }
    }
}

impl BrokerView {
    /// Returns the address that clients connect to.
    pub(crate) fn address(&self) -> String {
        format!("{}:{}", self.host, self.port)
    }
}

impl QuorumView {
    /// Returns all replicas that the leader knows, each with its role: `leader`, `follower` or
    /// `observer`.
    pub(crate) fn replicas(&self) -> impl Iterator<Item = (&'static str, &ReplicaState)> {
        let role = |r: &ReplicaState| {
            if r.replica_id == self.state.leader_id { "leader" } else { "follower" }
        };
        let voters = self.state.current_voters.iter().map(move |r| (role(r), r));
        voters.chain(self.state.observers.iter().map(|r| ("observer", r)))
    }

    fn leader(&self) -> Option<&ReplicaState> {
        self.state.current_voters.iter().find(|v| v.replica_id == self.state.leader_id)
    }

    /// Returns how many records the leader has and this replica lacks. `None` if the replica has
    /// never fetched.
    pub(crate) fn lag(&self, replica: &ReplicaState) -> Option<i64> {
        let end = self.leader().map_or(self.state.high_watermark, |leader| leader.log_end_offset);
        (replica.log_end_offset >= 0 && end >= 0).then(|| (end - replica.log_end_offset).max(0))
    }

    /// Returns how long ago a timestamp was, by the leader's clock, which has set it.
    pub(crate) fn age_ms(&self, timestamp: i64) -> Option<i64> {
        let now = self.leader()?.last_fetch_timestamp;
        (timestamp >= 0 && now >= 0).then(|| (now - timestamp).max(0))
    }
}

/// Sends a request to several brokers at once, so that one that hangs does not delay the others.
/// Returns the first good response. Without one, it prefers a response with an error to none.
pub(crate) async fn first(
    cluster: &Cluster,
    metadata: &MetadataResponse,
    request: impl Into<Request>,
) -> Result<Response, CallError> {
    let request = request.into();
    let limit = cluster.timeout.min(PATIENCE);
    let mut asked = JoinSet::new();
    for broker in metadata.brokers.iter().take(MAX_CONCURRENT_REQUESTS) {
        let Ok(port) = u16::try_from(broker.port) else { continue };
        asked.spawn(ask(Address { host: broker.host.clone(), port }, request.clone(), limit));
    }
    let mut best = Err(CallError::Failed(Failure::local("no broker answered")));
    while let Some(Ok(answer)) = asked.join_next().await {
        match &answer {
            Ok(Response::DescribeQuorum(r)) if r.error_code.is_err() => best = answer,
            Ok(_) => return answer,
            Err(_) if matches!(best, Ok(_) | Err(CallError::Unsupported(_))) => {}
            Err(_) => best = answer,
        }
    }
    best
}

/// Sends a request to the broker at this address only. The client is new, so it knows no other
/// broker that might hang. If the address does not accept connections, it does not retry.
pub(crate) async fn ask(
    addr: Address,
    request: Request,
    limit: Duration,
) -> Result<Response, CallError> {
    dial(&addr, limit).await.map_err(|why| CallError::Failed(Failure::local(why)))?;
    let usual = ClientSettings::new(vec![addr]);
    let settings =
        ClientSettings { client_id: "quipu-cli".into(), auto_create_topics: false, ..usual };
    let (kafka, _events) = client::open(settings);
    kafka.call(Target::Any, request, limit).await
}

/// Asks brokers that give no metadata why their quorum has no leader. One that waits for an
/// operator says so at once.
pub(crate) async fn why_no_quorum(brokers: &[Address]) -> Option<String> {
    let mut asked = JoinSet::new();
    for address in brokers.iter().take(MAX_CONCURRENT_REQUESTS) {
        asked.spawn(ask(address.clone(), describe_quorum().into(), LAST_REQUEST_TIMEOUT));
    }

    while let Some(Ok(answer)) = asked.join_next().await {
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

async fn quorum(cluster: &Cluster, metadata: &MetadataResponse) -> Result<QuorumView, NoQuorum> {
    let known = |why: String| NoQuorum { unsupported: false, why };
    match first(cluster, metadata, describe_quorum()).await {
        Ok(Response::DescribeQuorum(response)) => QuorumView::read(response).map_err(known),
        Ok(other) => Err(known(format!("the broker sent an unexpected response: {}", other.key()))),
        Err(CallError::Unsupported(why)) => Err(NoQuorum { unsupported: true, why }),
        Err(why) => Err(known(why.to_string())),
    }
}

impl QuorumView {
    fn read(response: DescribeQuorumResponse) -> Result<QuorumView, String> {
        if response.error_code.is_err() {
            return Err(told(response.error_code, response.error_message.as_deref()));
        }
        let state = response.topics.into_iter().flat_map(|t| t.partitions).next();
        let state = state.ok_or("the broker's response does not contain the metadata quorum")?;
        if state.error_code.is_err() {
            return Err(told(state.error_code, state.error_message.as_deref()));
        }
        let address =
            |n: quipu_core::wire::messages::describe_quorum::DescribeQuorumResponseNode| {
                let all = n
                    .listeners
                    .into_iter()
                    .map(|at| format!("{}://{}:{}", at.name, at.host, at.port));
                (n.node_id, all.collect())
            };
        Ok(QuorumView { state, listeners: response.nodes.into_iter().map(address).collect() })
    }
}

/// Returns the fenced brokers. Kafka before 4.0 does not report them, and some clusters report them
/// to authorized clients only.
async fn fenced(cluster: &Cluster, metadata: &MetadataResponse) -> Vec<BrokerView> {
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
        fenced: true,
    };
    match first(cluster, metadata, request).await {
        Ok(Response::DescribeCluster(r)) => {
            r.brokers.into_iter().filter(|b| b.is_fenced).map(broker).collect()
        }
        _ => Vec::new(),
    }
}
