//! ConsumerGroupDescribe, and a consumer group in the form of DescribeGroups, for tools that know
//! only that.

use quipu_protocol::ids::TopicId;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::consumer_protocol::encode_subscription;
use quipu_protocol::wire::messages::consumer_group_describe::{
    Assignment, DescribedGroup, Member, TopicPartitions,
};
use quipu_protocol::wire::messages::consumer_protocol::ConsumerProtocolSubscription;
use quipu_protocol::wire::messages::describe_groups as classic;

use super::classic_members::encoded;
use super::records::{Partitions, by_topic};
use super::state::{ConsumerGroup, ConsumerMember};
use crate::coordinator::GroupTopics;
use crate::group::classic::subscription::CONSUMER;
use crate::group::config::GroupConfig;

impl ConsumerGroup {
    /// Describes the group, without its id. Fails if the client may not describe one of its topics.
    pub(crate) fn describe(
        &self,
        config: &GroupConfig,
        topics: &dyn GroupTopics,
    ) -> Result<DescribedGroup, ErrorCode> {
        let epoch = self.epoch.ok_or(ErrorCode::GROUP_ID_NOT_FOUND)?;
        let members: Vec<Member> =
            self.members.keys().map(|id| self.describe_member(id, topics)).collect();
        let is_visible = |own: &Assignment| {
            own.topic_partitions.iter().all(|t| topics.is_visible(&t.topic_name))
        };
        if !members.iter().all(|m| is_visible(&m.assignment) && is_visible(&m.target_assignment)) {
            return Err(ErrorCode::TOPIC_AUTHORIZATION_FAILED);
        }

        Ok(DescribedGroup {
            group_state: self.state().into(),
            group_epoch: epoch.saturating_add(self.target.is_outdated.into()),
            assignment_epoch: epoch,
            assignor_name: self.assignor(config).into(),
            members,
            ..Default::default()
        })
    }

    fn describe_member(&self, id: &str, topics: &dyn GroupTopics) -> Member {
        let named = |(topic_id, partitions)| {
            Some(TopicPartitions {
                topic_id,
                topic_name: topics.name(topic_id)?.into(),
                partitions,
            })
        };

        let described = |own: &Partitions| Assignment {
            topic_partitions: by_topic(own).into_iter().filter_map(named).collect(),
        };
        let ConsumerMember { metadata, assignment } = self.members[id].clone();
        Member {
            member_id: id.into(),
            instance_id: metadata.instance,
            rack_id: metadata.rack,
            member_epoch: assignment.epoch,
            client_id: metadata.client_id,
            client_host: metadata.client_host,
            subscribed_topic_names: metadata.topics.into_iter().collect(),
            subscribed_topic_regex: Some(metadata.regex.unwrap_or_default()),
            // A member has its partitions until it has given them up.
            assignment: described(&assignment.all().copied().collect()),
            target_assignment: described(self.target_of(id)),
            member_type: metadata.classic.is_none().into(),
        }
    }

    /// Describes the group as a classic one, without its id. A member's assignment is all that it
    /// holds.
    pub(crate) fn describe_as_classic(
        &self,
        config: &GroupConfig,
        name: &dyn Fn(TopicId) -> Option<String>,
    ) -> classic::DescribedGroup {
        let members = self.members.iter().map(|(id, ConsumerMember { metadata, assignment })| {
            let subscription = ConsumerProtocolSubscription {
                topics: metadata.topics.iter().cloned().collect(),
                ..Default::default()
            };
            classic::DescribedGroupMember {
                member_id: id.clone(),
                group_instance_id: metadata.instance.clone(),
                client_id: metadata.client_id.clone(),
                client_host: metadata.client_host.clone(),
                member_metadata: encode_subscription(0, &subscription).unwrap_or_default(),
                member_assignment: encoded(assignment.all(), name),
            }
        });

        let group_state = self.state().into();
        let protocol_data = self.assignor(config).into();
        classic::DescribedGroup {
            group_state,
            protocol_type: CONSUMER.into(),
            protocol_data,
            members: members.collect(),
            ..Default::default()
        }
    }
}
