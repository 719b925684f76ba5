//! A problem or a note about a cluster, and what all checks share.

use std::collections::BTreeMap;

use quipu_protocol::wire::messages::metadata::{
    MetadataResponse, MetadataResponsePartition, MetadataResponseTopic,
};

use crate::health::code::{Code, Severity};
use crate::text::{counted, named};

/// The config for the number of in-sync replicas that a write with acks=all requires.
pub const MIN_INSYNC: &str = "min.insync.replicas";

/// The most topics that the text of a finding names.
const TOPICS_NAMED: usize = 10;

/// A problem, or a note worth knowing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// True for a problem, which makes the cluster unhealthy. False for a note.
    pub bad: bool,
    /// Its code.
    pub code: Code,
    /// True if it follows from the last finding before it that is no effect.
    pub is_effect: bool,
    /// The affected partitions.
    pub partitions: Vec<(String, i32)>,
    /// The affected brokers or voters.
    pub nodes: Vec<i32>,
    /// The description, for users.
    pub text: String,
}

/// What the checks need to know beyond the metadata and the view of the cluster.
#[derive(Debug, Default)]
pub struct Expectations {
    /// `min.insync.replicas` by topic. Topics that do not report it are missing.
    pub min_insync: BTreeMap<String, i32>,
    /// The topics whose configs the user may not describe.
    pub denied_topics: Vec<String>,
    /// Whether the user may lack the right to describe some topics, and no broker says which.
    pub may_miss_topics: bool,
    /// The replicas that are not expected to be in sync yet.
    pub adding: AddedReplicas,
    /// What a tool has found when it compared the coordinators with the partitions.
    pub mismatches: Vec<Finding>,
}

/// The brokers that a reassignment gives a replica, by topic and partition.
pub type AddedReplicas = BTreeMap<(String, i32), Vec<i32>>;

/// Returns a finding about these brokers.
pub fn finding(code: Code, nodes: Vec<i32>, text: impl Into<String>) -> Finding {
    Finding {
        bad: code.severity() != Severity::Note,
        code,
        is_effect: false,
        partitions: Vec::new(),
        nodes,
        text: text.into(),
    }
}

/// Names the partitions of the first topics, and counts the others. They must be sorted.
pub(super) fn some_named(partitions: &[(String, i32)]) -> String {
    let topics = partitions.chunk_by(|a, b| a.0 == b.0);
    let (first, rest) = partitions.split_at(topics.take(TOPICS_NAMED).map(<[_]>::len).sum());

    match rest.len() {
        0 => named(first),
        more => format!("{}; and {}", named(first), counted(more, "more partition")),
    }
}

/// Returns the partitions in a response, each with the name of its topic.
pub fn partitions(
    metadata: &MetadataResponse,
) -> impl Iterator<Item = (&str, &MetadataResponsePartition)> {
    let of = |t: &MetadataResponseTopic| t.name.is_some();
    let topics = metadata.topics.iter().filter(move |t| of(t));
    topics.flat_map(|t| t.partitions.iter().map(|p| (t.name.as_deref().unwrap_or_default(), p)))
}
