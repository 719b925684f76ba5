//! The status for a user who may not describe every topic: it names none of the others, and says in
//! numbers how they are.

use quipu_base::caller::Client;
use quipu_base::health::hidden_topics::HiddenTopics;
use quipu_base::health::redaction::redact;
use quipu_base::health::status::BrokerStatus;
use quipu_base::security::acl::{Operation, ResourceType};
use quipu_base::topic_names;
use quipu_metadata::Metadata;
use quipu_metadata::cluster::image::Topic;
use quipu_metadata::cluster::partition::PartitionState;
use quipu_protocol::ids::BrokerId;

/// The name in an ACL for all topics.
const ANY_TOPIC: &str = "*";

/// Returns a status as a client may see it.
pub(crate) fn for_client(
    metadata: &Metadata,
    client: &Client,
    mut status: BrokerStatus,
) -> BrokerStatus {
    let access = metadata.access(client);
    let allows = |operation, topic: &str| access.allows(operation, ResourceType::Topic, topic);
    let mut hidden = HiddenTopics::default();

    if access.is_restricted() {
        for topic in metadata.image().topics() {
            let is_visible = allows(Operation::Describe, &topic.name);

            if !is_visible {
                topic.partitions.iter().for_each(|state| count(&mut hidden, state));
            }
            if !is_visible || !allows(Operation::DescribeConfigs, &topic.name) {
                judge(metadata, &mut hidden, topic, is_visible);
            }
        }

        status.unsaved_topics.retain(|(topic, _)| allows(Operation::Describe, topic));

        // Files and losses may be of topics that are deleted.
        if hidden.partitions > 0 || !allows(Operation::Describe, ANY_TOPIC) {
            let shown = |problem| redact(problem, |topic| allows(Operation::Describe, topic));
            status.problems = status.problems.into_iter().filter_map(shown).collect();
        }
    }

    BrokerStatus { hidden: Some(hidden), ..status }
}

fn count(hidden: &mut HiddenTopics, state: &PartitionState) {
    hidden.partitions += 1;

    for replica in &state.replicas {
        *hidden.replicas.entry(replica.0).or_default() += 1;
    }
    if let Some(leader) = state.leader {
        *hidden.leaders.entry(leader.0).or_default() += 1;
    }
}

/// Counts the problems of a topic. If it `is_visible`, a tool finds those that need no config.
fn judge(metadata: &Metadata, hidden: &mut HiddenTopics, topic: &Topic, is_visible: bool) {
    let image = metadata.image();
    let mut needed = image.min_isr_rule(metadata.topic_config(topic.id)).of_topic(topic);

    // The defaults of internal topics are meant for three brokers.
    if topic_names::is_internal(&topic.name) {
        needed = needed.min(image.brokers().values().filter(|it| !it.is_controller_only()).count());
    }

    for state in &topic.partitions {
        let missing = || state.replicas.iter().filter(|id| !state.isr.contains(id));
        let is_being_added = |id: &BrokerId| state.adding.contains(id) && image.is_active(*id);

        let affected = match state.leader {
            None if is_visible => continue,
            None => &mut hidden.leaderless,
            _ if state.isr.len() < needed && missing().count() == 0 => &mut hidden.too_few_replicas,
            _ if state.isr.len() < needed => &mut hidden.under_min_isr,
            _ if is_visible || missing().all(is_being_added) => continue,
            _ => &mut hidden.under_replicated,
        };
        affected.add(missing().map(|id| id.0));
    }
}
