//! The cluster as one broker describes it: the active controller, the leaders and the in-sync
//! replicas.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use quipu_metadata::cluster::features::FeatureLevel;
use quipu_protocol::wire::messages::api_versions::ApiVersionsRequest;
use quipu_protocol::wire::messages::describe_quorum::{
    DescribeQuorumRequest, DescribeQuorumRequestPartition, DescribeQuorumRequestTopic,
};
use quipu_protocol::wire::messages::metadata::{MetadataRequest, MetadataResponse};
use quipu_protocol::wire::{Request, Response};

use crate::line::Line;

/// The timeout of a request. A broker that is paused or not in the cluster yet does not answer.
const PATIENCE: Duration = Duration::from_secs(1);

/// The versions of the requests.
const METADATA: i16 = 9;
const DESCRIBE_QUORUM: i16 = 2;
const API_VERSIONS: i16 = 3;

/// The cluster as one broker knows it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct View {
    /// The active controller. A broker that knows no controller names itself, so trust this only if
    /// all brokers agree.
    pub controller: i32,
    /// The ids of the brokers that are alive, in ascending order.
    pub brokers: Vec<i32>,
    /// The partitions, by topic and index.
    pub partitions: BTreeMap<(String, i32), Place>,
}

/// The replicas of a partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Place {
    /// The id of the leader; -1 if there is none.
    pub leader: i32,
    /// The ids of the brokers that have a replica, in ascending order.
    pub replicas: Vec<i32>,
    /// The ids of the in-sync replicas, in ascending order.
    pub isr: Vec<i32>,
}

impl View {
    /// Returns what the broker at this address knows, or `None` if it does not answer in time.
    pub fn ask(address: SocketAddr) -> Option<View> {
        let request = MetadataRequest {
            topics: None,
            allow_auto_topic_creation: false,
            ..Default::default()
        };
        match call(address, request.into(), METADATA) {
            Ok(Response::Metadata(told)) => Some(View::of(told)),
            _ => None,
        }
    }

    /// Asks the leader of the metadata quorum, at this address, for the voters whose log end offset
    /// it knows. Returns their ids in ascending order.
    pub fn voters(address: SocketAddr) -> Option<Vec<i32>> {
        let voters = View::electorate(address)?;
        Some(voters.into_iter().filter(|(_, end)| *end >= 0).map(|(id, _)| id).collect())
    }

    /// Asks the leader of the metadata quorum, at this address, for all voters. Returns their ids
    /// in ascending order, each with its log end offset, or -1 if that is unknown.
    pub fn electorate(address: SocketAddr) -> Option<Vec<(i32, i64)>> {
        let partitions = vec![DescribeQuorumRequestPartition { partition_index: 0 }];
        let topic_name = "__cluster_metadata".to_owned();
        let request = DescribeQuorumRequest {
            topics: vec![DescribeQuorumRequestTopic { topic_name, partitions }],
        };
        let Ok(Response::DescribeQuorum(told)) = call(address, request.into(), DESCRIBE_QUORUM)
        else {
            return None;
        };
        let quorum = told.topics.into_iter().flat_map(|topic| topic.partitions).next()?;
        let voters =
            quorum.current_voters.iter().map(|voter| (voter.replica_id, voter.log_end_offset));
        let mut voters: Vec<(i32, i64)> = voters.collect();
        voters.sort_unstable();
        Some(voters)
    }

    /// Returns the feature level of the cluster as the broker at this address knows it.
    pub fn feature_level(address: SocketAddr) -> Option<FeatureLevel> {
        let request = ApiVersionsRequest {
            client_software_name: "tests".into(),
            client_software_version: "1".into(),
            ..Default::default()
        };
        let Ok(Response::ApiVersions(told)) = call(address, request.into(), API_VERSIONS) else {
            return None;
        };

        let feature =
            told.finalized_features.iter().find(|feature| feature.name == "quipu.feature.level")?;
        u16::try_from(feature.max_version_level).ok().map(FeatureLevel)
    }

    fn of(told: MetadataResponse) -> View {
        let mut brokers: Vec<i32> = told.brokers.iter().map(|broker| broker.node_id).collect();
        brokers.sort_unstable();
        let mut partitions = BTreeMap::new();
        for topic in told.topics {
            let name = topic.name.unwrap_or_default();
            for found in topic.partitions {
                let mut replicas = found.replica_nodes;
                let mut isr = found.isr_nodes;
                replicas.sort_unstable();
                isr.sort_unstable();
                let place = Place { leader: found.leader_id, replicas, isr };
                partitions.insert((name.clone(), found.partition_index), place);
            }
        }
        View { controller: told.controller_id, brokers, partitions }
    }

    /// Returns whether exactly these brokers are alive, and every partition has a leader and all of
    /// them in sync.
    pub fn is_whole(&self, brokers: &[i32]) -> bool {
        let is_whole = |place: &Place| place.leader >= 0 && place.isr == brokers;
        self.brokers == brokers && self.partitions.values().all(is_whole)
    }

    /// Returns the partitions of a topic that this broker leads.
    pub fn led_by(&self, broker: i32, topic: &str) -> Vec<usize> {
        let of_topic = self.partitions.iter().filter(|((name, _), _)| name == topic);
        of_topic
            .filter(|(_, place)| place.leader == broker)
            .map(|((_, index), _)| *index as usize)
            .collect()
    }
}

/// Sends one request on a new connection and returns the response.
fn call(address: SocketAddr, request: Request, version: i16) -> io::Result<Response> {
    Line::open(address, PATIENCE)?.ask(&request, version)
}

#[test]
fn view_is_complete_with_all_leaders_and_replicas() {
    let place = |leader, isr: &[i32]| Place { leader, replicas: vec![1, 2], isr: isr.to_vec() };
    let mut view = View { controller: 1, brokers: vec![1, 2], partitions: BTreeMap::new() };
    view.partitions.insert(("t".into(), 0), place(2, &[1, 2]));
    assert!(view.is_whole(&[1, 2]) && !view.is_whole(&[1, 2, 3]));
    view.partitions.insert(("t".into(), 1), place(2, &[2]));
    assert!(!view.is_whole(&[1, 2]));
    view.partitions.insert(("t".into(), 1), place(-1, &[1, 2]));
    assert!(!view.is_whole(&[1, 2]));
    assert_eq!((view.led_by(2, "t"), view.led_by(2, "u")), (vec![0], vec![]));
}
