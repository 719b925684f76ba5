//! The commands of scenarios with consumer, share and streams groups. Most are
//! `COMMAND GROUP TOPIC member=a epoch=2`.

use bytes::Bytes;
use quipu_client::share::offsets_of;
use quipu_protocol::ids::TopicId;
use quipu_protocol::wire::consumer_protocol::{encode_assignment, encode_subscription};
use quipu_protocol::wire::messages::consumer_group_heartbeat::{
    ConsumerGroupHeartbeatRequest, TopicPartitions,
};
use quipu_protocol::wire::messages::consumer_protocol::{
    AssignmentTopicPartition, ConsumerProtocolAssignment, ConsumerProtocolSubscription,
};
use quipu_protocol::wire::messages::delete_groups::DeleteGroupsRequest;
use quipu_protocol::wire::messages::share_fetch::{
    AcknowledgementBatch, FetchPartition, FetchTopic, ShareFetchRequest,
};
use quipu_protocol::wire::messages::share_group_heartbeat::ShareGroupHeartbeatRequest;

use crate::scenarios::arguments::Arguments;
use crate::scenarios::stage::Stage;
use crate::workload::share_worker::{configure, reset};
use crate::workload::streams_requests::{self, STANDBY, active};

impl Stage {
    pub(super) fn of_newer_groups(&mut self, arguments: &Arguments<'_>) {
        let group = arguments.words[1];
        let image = self.process.as_ref().expect("a running broker").broker.image();
        let topic = arguments
            .words
            .get(2)
            .and_then(|name| image.topic(name))
            .map_or(TopicId::ZERO, |topic| topic.id);

        match arguments.words[0] {
            "consumer" => self.call(heartbeat(arguments, topic)),
            "streams" => self.call(streams_requests::request(
                heartbeat(arguments, active(0)),
                arguments.word("process"),
            )),
            "worker" => {
                let ConsumerGroupHeartbeatRequest {
                    group_id,
                    member_id,
                    member_epoch,
                    rack_id,
                    subscribed_topic_names,
                    ..
                } = heartbeat(arguments, topic);
                self.call(ShareGroupHeartbeatRequest {
                    group_id,
                    member_id,
                    member_epoch,
                    rack_id,
                    subscribed_topic_names,
                });
            }
            "share" => self.call(share_fetch(arguments, topic)),
            "share-offsets" => self.call(offsets_of(group)),
            "share-reset" => {
                self.call(reset(group, arguments.words[2], arguments.number("offset", 0)))
            }
            "group-config" => self.call(configure(
                group,
                arguments.named.iter().map(|(n, v)| (n.to_string(), v.to_string())).collect(),
            )),
            "delete-group" => self.call(DeleteGroupsRequest { groups_names: vec![group.into()] }),
            other => panic!("no command is called `{other}`"),
        }
    }
}

/// Returns a heartbeat with `owns=0,1`, and in a streams group `standby=2`.
fn heartbeat(arguments: &Arguments<'_>, topic: TopicId) -> ConsumerGroupHeartbeatRequest {
    let owned =
        |(name, topic_id)| Some(TopicPartitions { topic_id, partitions: arguments.list(name)? });
    ConsumerGroupHeartbeatRequest {
        group_id: arguments.words[1].into(),
        member_id: arguments.word("member"),
        member_epoch: arguments.number("epoch", 0),
        instance_id: arguments.named.get("instance").map(ToString::to_string),
        rebalance_timeout_ms: 20_000,
        subscribed_topic_names: Some(vec![arguments.words[2].into()]),
        topic_partitions: Some(
            [("owns", topic), ("standby", STANDBY)].into_iter().filter_map(owned).collect(),
        ),
        ..Default::default()
    }
}

/// Returns a fetch of `records=2` that may `wait=500` ms, with `accept=0,1`, `release=`, `reject=`
/// and `renew=`.
fn share_fetch(arguments: &Arguments<'_>, topic_id: TopicId) -> ShareFetchRequest {
    let mut batches = Vec::new();
    for (how, name) in (1..).zip(["accept", "release", "reject", "renew"]) {
        let offsets = arguments.list(name).into_iter().flatten().map(i64::from);
        batches.extend(offsets.map(|at| AcknowledgementBatch {
            first_offset: at,
            last_offset: at,
            acknowledge_types: vec![how],
        }));
    }
    batches.sort_by_key(|batch| batch.first_offset);
    ShareFetchRequest {
        group_id: Some(arguments.words[1].into()),
        member_id: Some(arguments.word("member")),
        share_session_epoch: arguments.number("epoch", 0),
        max_wait_ms: arguments.number("wait", 500),
        max_records: arguments.number("records", 0),
        share_acquire_mode: 1,
        is_renew_ack: arguments.named.contains_key("renew"),
        topics: vec![FetchTopic {
            topic_id,
            partitions: vec![FetchPartition {
                partition_index: 0,
                acknowledgement_batches: batches,
            }],
        }],
        ..Default::default()
    }
}

/// Returns the metadata of a classic member: that of a consumer with `topic=orders owns=0,1`, and
/// else none.
pub(super) fn subscription(arguments: &Arguments<'_>) -> Bytes {
    let Some(topic) = arguments.named.get("topic").map(ToString::to_string) else {
        return Bytes::new();
    };
    let mut own = ConsumerProtocolSubscription {
        topics: vec![topic.clone()],
        owned_partitions: vec![Default::default()],
        ..Default::default()
    };
    (own.owned_partitions[0].topic, own.owned_partitions[0].partitions) =
        (topic, arguments.list("owns").unwrap_or_default());
    encode_subscription(1, &own).expect("a short name")
}

/// Returns the assignment of a classic member: with `topic=orders` the partitions `0,1`, and else
/// the word itself.
pub(super) fn assignment(arguments: &Arguments<'_>, word: &str) -> Bytes {
    let Some(topic) = arguments.named.get("topic").map(ToString::to_string) else {
        return Bytes::copy_from_slice(word.as_bytes());
    };
    let assigned_partitions = vec![AssignmentTopicPartition {
        topic,
        partitions: word.split(',').flat_map(str::parse).collect(),
    }];
    encode_assignment(0, &ConsumerProtocolAssignment { assigned_partitions, user_data: None })
        .expect("a short name")
}
