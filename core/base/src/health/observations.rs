//! What an observer knows of a cluster's brokers and its quorum. A tool asks all brokers; a broker
//! has its own status and its metadata.

use std::collections::BTreeMap;

use quipu_protocol::wire::messages::describe_quorum::{
    DescribeQuorumResponsePartition, ReplicaState,
};

use crate::health::hidden_topics::HiddenTopics;
use crate::health::problem::Problem;
use crate::health::status::BrokerStatus;
use crate::text::host_and_port;

/// The brokers and the quorum of a cluster.
#[derive(Clone, Debug)]
pub struct Observations {
    /// The brokers, sorted by id. Fenced brokers are included if the cluster reports them.
    pub brokers: Vec<BrokerView>,
    /// The metadata quorum.
    pub quorum: QuorumState,
    /// The status of each broker that has answered.
    pub reports: BTreeMap<i32, BrokerStatus>,
    /// The brokers that did not answer at their advertised address, with the reason.
    pub silent: BTreeMap<i32, String>,
    /// The brokers whose status the user may not ask for.
    pub denied: Vec<i32>,
}

/// What is known of the metadata quorum.
#[derive(Clone, Debug)]
pub enum QuorumState {
    /// Its leader has described it.
    Led(QuorumView),
    /// It has a leader, which was not asked.
    LedElsewhere,
    /// It has no leader, as this text says.
    Lost(String),
    /// The cluster cannot describe it, for this reason.
    Unsupported(String),
    /// The user may not describe it.
    Denied,
}

/// A broker, as the cluster reports it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokerView {
    /// Its `node.id`.
    pub id: i32,
    /// The advertised host.
    pub host: String,
    /// The advertised port.
    pub port: i32,
    /// Its `broker.rack`.
    pub rack: Option<String>,
    /// Whether the broker is registered but fenced.
    pub fenced: bool,
}

/// The metadata quorum, as its leader reports it.
#[derive(Clone, Debug)]
pub struct QuorumView {
    /// The leader, the voters and the observers.
    pub state: DescribeQuorumResponsePartition,
    /// The addresses of each node, as `NAME://HOST:PORT`.
    pub listeners: BTreeMap<i32, Vec<String>>,
}

impl Observations {
    /// Returns whether the metadata quorum has no leader, as far as the observer may know.
    pub fn has_lost_quorum(&self) -> bool {
        matches!(self.quorum, QuorumState::Lost(_))
    }

    /// Returns the topics that the user may not describe, as a broker with current metadata sees them.
    pub fn hidden_topics(&self) -> Option<&HiddenTopics> {
        let controller = self.quorum.view().map(|quorum| quorum.state.leader_id);
        let telling = self.reports.iter().filter(|(_, status)| status.hidden.is_some());

        let (_, status) = telling.min_by_key(|(id, status)| {
            (status.has(|problem| problem.why_not_ready().is_some()), Some(**id) != controller)
        })?;
        status.hidden.as_ref()
    }

    /// Returns whether a broker has reported a problem that meets a condition.
    pub fn has_reported(&self, broker: i32, condition: impl Fn(&Problem) -> bool) -> bool {
        self.reports.get(&broker).is_some_and(|status| status.has(condition))
    }
}

impl QuorumState {
    /// Returns its leader's description, if there is one.
    pub fn view(&self) -> Option<&QuorumView> {
        if let QuorumState::Led(view) = self { Some(view) } else { None }
    }
}

impl BrokerView {
    /// Returns the address that clients connect to.
    pub fn address(&self) -> String {
        host_and_port(&self.host, self.port)
    }
}

impl QuorumView {
    /// Returns all replicas that the leader knows, each with its role: `leader`, `follower` or
    /// `observer`.
    pub fn replicas(&self) -> impl Iterator<Item = (&'static str, &ReplicaState)> {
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
    pub fn lag(&self, replica: &ReplicaState) -> Option<i64> {
        let end = self.leader().map_or(self.state.high_watermark, |leader| leader.log_end_offset);
        (replica.log_end_offset >= 0 && end >= 0).then(|| (end - replica.log_end_offset).max(0))
    }

    /// Returns how long ago a timestamp was, by the leader's clock, which has set it.
    pub fn age_ms(&self, timestamp: i64) -> Option<i64> {
        let now = self.leader()?.last_fetch_timestamp;
        (timestamp >= 0 && now >= 0).then(|| (now - timestamp).max(0))
    }
}
