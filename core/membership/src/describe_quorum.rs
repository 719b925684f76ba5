//! DescribeQuorum: the leader of the metadata quorum and the progress of the other nodes, which
//! only the leader knows.

use quipu_base::topic_names::CLUSTER_METADATA;
use quipu_metadata::Metadata;
use quipu_metadata::cluster::registered_broker::Endpoint;
use quipu_metadata::quorum::{NodeProgress, Quorum, Voter};
use quipu_protocol::ids::{BrokerId, LogId, Offset};
use quipu_protocol::time::{Instant, Now};
use quipu_protocol::wire::messages::describe_quorum::{
    DescribeQuorumRequest, DescribeQuorumRequestTopic, DescribeQuorumResponse,
    DescribeQuorumResponseListener, DescribeQuorumResponseNode, DescribeQuorumResponsePartition,
    DescribeQuorumResponseTopic, ReplicaState,
};
use quipu_protocol::wire::{ErrorCode, Request as Api};
use quipu_replicas::Replicas;
use quipu_step::interface::{HeldRequest, Request};
use quipu_step::reply::reply;
use quipu_step::request_context::RequestContext;
use quipu_step::step_context::StepContext;

use crate::Membership;

/// Kafka's value for an unknown number.
const UNKNOWN: i64 = -1;

/// Answers DescribeQuorum at a broker that cannot start without an operator, and returns any
/// other request. ACLs are not known yet, so only clients that they do not apply to get the
/// answer.
pub(crate) fn explain_lost_votes(
    metadata: &Metadata,
    membership: &Membership,
    step: &mut StepContext,
    held: HeldRequest,
) -> Option<HeldRequest> {
    // The records were checked without the configs of their topics, so they must not wait to be
    // appended.
    if membership.metadata_log.lost_votes.was_reported
        && matches!(held.request, Request::Produce(_))
    {
        step.close(held.to, "the broker is starting");
        return None;
    }

    let may_know = !metadata.access(&held.from).is_restricted();
    let asks = matches!(held.request, Request::Api(Api::DescribeQuorum(_)));
    let Some(report) = membership.lost_votes().filter(|_| asks && may_know) else {
        return Some(held);
    };

    let response = DescribeQuorumResponse {
        error_code: ErrorCode::BROKER_NOT_AVAILABLE,
        error_message: Some(report.to_string()),
        ..Default::default()
    };
    reply(metadata, step, held.to, response.into());
    None
}

impl Membership {
    /// Handles DescribeQuorum. A broker that does not lead the quorum returns an error for the
    /// whole request, as Kafka does (`KafkaRaftClient.handleDescribeQuorumRequest`).
    pub fn handle_describe_quorum(
        &self,
        context: RequestContext,
        metadata: &Metadata,
        replicas: &Replicas,
        request: &DescribeQuorumRequest,
    ) {
        let response = match self.quorum().filter(|quorum| quorum.is_leader()) {
            Some(quorum) => DescribeQuorumResponse {
                topics: request
                    .topics
                    .iter()
                    .map(|t| quorums_of(metadata, replicas, self, context.step.now, quorum, t))
                    .collect(),
                nodes: quorum
                    .voters()
                    .ids()
                    .into_iter()
                    .map(|id| quorum_node(metadata, id))
                    .collect(),
                ..Default::default()
            },
            None => DescribeQuorumResponse {
                error_code: ErrorCode::NOT_LEADER_OR_FOLLOWER,
                error_message: Some(self.leaderless_quorum(metadata)),
                ..Default::default()
            },
        };

        context.reply(metadata, response.into());
    }

    /// Returns the error message of a broker that knows no leader of the quorum.
    pub fn leaderless_quorum(&self, metadata: &Metadata) -> String {
        if let Some(report) = self.lost_votes() {
            return report.to_string();
        }

        let epoch = self.quorum().map(|quorum| quorum.epoch().0);
        let epoch = epoch.map_or(String::new(), |epoch| format!(" in epoch {epoch}"));
        let me = metadata.me();
        format!(
            "broker {me} knows no leader of the metadata quorum{epoch}: check that a majority of the \
             voters runs and that they reach each other"
        )
    }

    /// Describes the quorum that this broker leads.
    pub fn describe_quorum(
        &self,
        metadata: &Metadata,
        replicas: &Replicas,
        now: Now,
        quorum: &Quorum,
    ) -> DescribeQuorumResponsePartition {
        let log = replicas.metadata_log();
        let votes =
            |id, p: &NodeProgress| quorum.voters().holds(Voter { id, directory: p.directory });
        let voter = |id: BrokerId| {
            if id == metadata.me() {
                let directory = self.lifecycle.identity.directory_id;
                return state(id, directory, log.end(), now.wall.0, now.wall.0);
            }

            match quorum.progress().find(|(of, p)| *of == id && votes(id, p)) {
                Some((_, p)) => replica(now, id, p),
                None => {
                    let directory = quorum.voters().directory(id).unwrap_or_default();
                    state(id, directory, Offset(UNKNOWN), UNKNOWN, UNKNOWN)
                }
            }
        };

        // A node whose vote belongs to another directory has no vote: it is an observer.
        let observers = quorum.progress().filter(|(id, p)| !votes(*id, p));
        DescribeQuorumResponsePartition {
            partition_index: LogId::METADATA.partition,
            leader_id: metadata.me().0,
            leader_epoch: quorum.epoch().0,
            high_watermark: log.high_watermark().0,
            observers: observers.map(|(id, p)| replica(now, id, p)).collect(),
            current_voters: quorum.voters().ids().into_iter().map(voter).collect(),
            ..Default::default()
        }
    }
}

/// Returns a voter with its client endpoints: brokers accept what controllers decide, and
/// controllers have no listeners of their own.
fn quorum_node(metadata: &Metadata, id: BrokerId) -> DescribeQuorumResponseNode {
    let registered = metadata.image().brokers().get(&id).map(|r| r.endpoints.as_slice());
    let endpoints = if id == metadata.me() { Some(metadata.endpoints()) } else { registered };
    let listener = |at: &Endpoint| DescribeQuorumResponseListener {
        name: at.listener.clone(),
        host: at.host.clone(),
        port: at.port,
    };

    let mut listeners: Vec<_> = endpoints.unwrap_or_default().iter().map(listener).collect();
    if listeners.is_empty() {
        listeners.extend(metadata.peer_address_of(id).as_deref().and_then(controller_listener));
    }
    DescribeQuorumResponseNode { node_id: id.0, listeners }
}

/// Returns the address of a node that is only a controller.
fn controller_listener(address: &str) -> Option<DescribeQuorumResponseListener> {
    let (host, port) = address.rsplit_once(':')?;

    Some(DescribeQuorumResponseListener {
        name: "CONTROLLER".into(),
        host: host.trim_matches(['[', ']']).into(),
        port: port.parse().ok()?,
    })
}

fn quorums_of(
    metadata: &Metadata,
    replicas: &Replicas,
    membership: &Membership,
    now: Now,
    quorum: &Quorum,
    asked: &DescribeQuorumRequestTopic,
) -> DescribeQuorumResponseTopic {
    let partition = |index: i32| {
        if (asked.topic_name.as_str(), index) == (CLUSTER_METADATA, LogId::METADATA.partition) {
            return membership.describe_quorum(metadata, replicas, now, quorum);
        }

        DescribeQuorumResponsePartition {
            partition_index: index,
            error_code: ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
            error_message: Some(format!(
                "only partition 0 of {CLUSTER_METADATA} is replicated by a quorum"
            )),
            leader_id: -1,
            ..Default::default()
        }
    };

    DescribeQuorumResponseTopic {
        topic_name: asked.topic_name.clone(),
        partitions: asked.partitions.iter().map(|p| partition(p.partition_index)).collect(),
    }
}

/// Returns the state of another node, as the leader knows it.
fn replica(now: Now, id: BrokerId, progress: &NodeProgress) -> ReplicaState {
    let wall = |then: Instant| now.wall.0 - now.mono.since(then).as_millis() as i64;
    let caught_up = progress.caught_up.map_or(UNKNOWN, wall);

    state(id, progress.directory, progress.end, wall(progress.fetched), caught_up)
}

fn state(
    id: BrokerId,
    directory: [u8; 16],
    end: Offset,
    fetched: i64,
    caught_up: i64,
) -> ReplicaState {
    ReplicaState {
        replica_id: id.0,
        replica_directory_id: directory,
        log_end_offset: end.0,
        last_fetch_timestamp: fetched,
        last_caught_up_timestamp: caught_up,
    }
}
