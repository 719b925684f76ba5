//! A problem or a note about a cluster, and what all checks share.

use std::collections::BTreeMap;

use quipu_protocol::wire::messages::metadata::{
    MetadataResponse, MetadataResponsePartition, MetadataResponseTopic,
};

/// The config for the number of in-sync replicas that a write with acks=all requires.
pub(super) const MIN_INSYNC: &str = "min.insync.replicas";

/// The kind of a finding about a broker that is not fenced, but that clients cannot reach.
pub const UNREACHABLE: &str = "broker_unreachable";

/// The kind of a note about a check that the user lacks an ACL for.
pub const NOT_AUTHORIZED: &str = "not_authorized";

/// A problem, or a note worth knowing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// True for a problem, which makes the cluster unhealthy. False for a note.
    pub bad: bool,
    /// The kind of the finding, for programs.
    pub kind: &'static str,
    /// The affected partitions.
    pub partitions: Vec<(String, i32)>,
    /// The affected brokers or voters.
    pub nodes: Vec<i32>,
    /// The description, for users.
    pub text: String,
}

/// What the checks need to know beyond the metadata and the view of the cluster.
#[derive(Debug, Default)]
pub(super) struct Expectations {
    /// `min.insync.replicas` by topic. Topics that do not report it are missing.
    pub(super) min_insync: BTreeMap<String, i32>,
    /// The topics whose configs the user may not describe.
    pub(super) denied_topics: Vec<String>,
    /// The replicas that are not expected to be in sync yet.
    pub(super) adding: AddedReplicas,
}

/// The brokers that a reassignment gives a replica, by topic and partition.
pub(super) type AddedReplicas = BTreeMap<(String, i32), Vec<i32>>;

pub(super) fn bad(kind: &'static str, nodes: Vec<i32>, text: impl Into<String>) -> Finding {
    Finding { bad: true, kind, partitions: Vec::new(), nodes, text: text.into() }
}

pub(super) fn note(kind: &'static str, nodes: Vec<i32>, text: impl Into<String>) -> Finding {
    Finding { bad: false, ..bad(kind, nodes, text) }
}

pub(crate) fn partitions(
    metadata: &MetadataResponse,
) -> impl Iterator<Item = (&str, &MetadataResponsePartition)> {
    let of = |t: &MetadataResponseTopic| t.name.is_some();
    let topics = metadata.topics.iter().filter(move |t| of(t));
    topics.flat_map(|t| t.partitions.iter().map(|p| (t.name.as_deref().unwrap_or_default(), p)))
}
