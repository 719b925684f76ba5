//! Deleted offsets: by OffsetDelete, with their group, and with their topic.

use std::collections::BTreeSet;

use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::offset_delete as od;

use super::records::offset_removed;
use crate::coordinator::TopicView;
use crate::group::context::ShardContext;

/// The topics that the members of a group read.
pub(crate) enum InUse<'a> {
    /// Members may read any topic.
    All,
    /// Members read these topics.
    Topics(BTreeSet<&'a str>),
}

impl InUse<'_> {
    fn contains(&self, topic: &str) -> bool {
        match self {
            InUse::All => true,
            InUse::Topics(topics) => topics.contains(topic),
        }
    }
}

/// Deletes committed offsets of topics that are not in use (`OffsetMetadataManager.deleteOffsets`).
pub(crate) fn delete(
    context: &mut ShardContext<'_>,
    request: od::OffsetDeleteRequest,
    in_use: &InUse<'_>,
    topics: &dyn TopicView,
) -> od::OffsetDeleteResponse {
    let offsets = context.offsets;
    let group = request.group_id;
    let known = offsets.places(&group);
    let mut delete = |topic: &str, partition: i32| {
        if !topics.has_partition(topic, partition) {
            return ErrorCode::UNKNOWN_TOPIC_OR_PARTITION;
        } else if in_use.contains(topic) {
            return ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC;
        } else if known.contains(&(topic, partition)) {
            context.record(offset_removed(&group, topic, partition));
        }

        ErrorCode::NONE
    };

    let answer = request.topics.into_iter().map(|topic| od::OffsetDeleteResponseTopic {
        partitions: topic
            .partitions
            .iter()
            .map(|p| od::OffsetDeleteResponsePartition {
                partition_index: p.partition_index,
                error_code: delete(&topic.name, p.partition_index),
            })
            .collect(),
        name: topic.name,
    });

    od::OffsetDeleteResponse { topics: answer.collect(), ..Default::default() }
}

/// Deletes all offsets of a group.
pub(crate) fn remove_all(context: &mut ShardContext<'_>, group: &str) {
    remove_if(context, group, |_, _| true);
}

/// Deletes the offsets of a group in topics and partitions that do not exist.
pub(crate) fn forget_missing(context: &mut ShardContext<'_>, group: &str, topics: &dyn TopicView) {
    remove_if(context, group, |topic, partition| !topics.has_partition(topic, partition));
}

fn remove_if(context: &mut ShardContext<'_>, group: &str, matches: impl Fn(&str, i32) -> bool) {
    let offsets = context.offsets;
    for (topic, partition) in offsets.places(group) {
        if matches(topic, partition) {
            context.record(offset_removed(group, topic, partition));
        }
    }
}
