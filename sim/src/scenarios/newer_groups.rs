//! The commands and answers of scenarios with consumer, share and streams groups. Most are
//! `COMMAND GROUP TOPIC member=a epoch=2`.

use bytes::Bytes;
use quipu_client::share::offsets_of;
use quipu_core::ids::TopicId;
use quipu_core::wire::Response;
use quipu_core::wire::consumer_protocol::{
    decode_assignment, encode_assignment, encode_subscription,
};
use quipu_core::wire::messages::consumer_group_heartbeat::{
    ConsumerGroupHeartbeatRequest, TopicPartitions,
};
use quipu_core::wire::messages::consumer_protocol::{
    AssignmentTopicPartition, ConsumerProtocolAssignment, ConsumerProtocolSubscription,
};
use quipu_core::wire::messages::delete_groups::DeleteGroupsRequest;
use quipu_core::wire::messages::share_fetch::{
    AcknowledgementBatch, FetchPartition, FetchTopic, ShareFetchRequest,
};
use quipu_core::wire::messages::share_group_heartbeat::ShareGroupHeartbeatRequest;
use quipu_core::wire::messages::streams_group_heartbeat::TaskIds;

use crate::scenarios::arguments::Arguments;
use crate::scenarios::printed::code;
use crate::scenarios::stage::Stage;
use crate::workload::share_worker::{configure, reset};
use crate::workload::streams_requests::{self, STANDBY, active};

impl Stage {
    pub(super) fn of_newer_groups(&mut self, arguments: &Arguments<'_>) {
        let (group, image) =
            (arguments.words[1], self.process.as_ref().expect("a running broker").broker.image());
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

/// Returns a response in one line, if it is to one of these commands.
pub(super) fn answer(response: &Response) -> Option<String> {
    Some(match response {
        Response::ConsumerGroupHeartbeat(r) => {
            let topics = r.assignment.iter().flat_map(|assignment| &assignment.topic_partitions);
            let partitions: Vec<&i32> = topics.flat_map(|topic| &topic.partitions).collect();
            format!(
                "heartbeat {}, epoch {}, partitions {partitions:?}",
                code(r.error_code),
                r.member_epoch
            )
        }
        Response::StreamsGroupHeartbeat(r) => {
            let [active, standby] =
                [&r.active_tasks, &r.standby_tasks].map(|all: &Option<Vec<TaskIds>>| {
                    all.iter().flatten().flat_map(|t| &t.partitions).collect::<Vec<_>>()
                });
            let status: String =
                r.status.iter().flatten().map(|s| format!(": {}", s.status_detail)).collect();
            format!(
                "heartbeat {}, epoch {}, active {active:?}, standby {standby:?}{status}",
                code(r.error_code),
                r.member_epoch
            )
        }
        Response::IncrementalAlterConfigs(r) => {
            format!("configs {}", code(r.responses[0].error_code))
        }
        Response::DeleteGroups(r) => format!("delete group {}", code(r.results[0].error_code)),
        Response::DeleteTopics(r) => format!("delete topic {}", code(r.responses[0].error_code)),
        Response::SyncGroup(r) => format!(
            "sync ok, partitions {:?}",
            decode_assignment(&r.assignment).ok()?.1.assigned_partitions.first()?.partitions
        ),
        other => return answer_about_shares(other),
    })
}

fn answer_about_shares(response: &Response) -> Option<String> {
    Some(match response {
        Response::ShareGroupHeartbeat(r) => format!("heartbeat {}", code(r.error_code)),
        Response::ShareFetch(r) if r.error_code.is_err() => format!("share {}", code(r.error_code)),
        Response::ShareFetch(r) => {
            let part = &r.responses[0].partitions[0];
            let each = part.acquired_records.iter().map(|a| {
                format!(", {}..={} in delivery {}", a.first_offset, a.last_offset, a.delivery_count)
            });
            format!("share {}{}", code(part.acknowledge_error_code), each.collect::<String>())
        }
        Response::DescribeShareGroupOffsets(r) => {
            let first = r.groups[0].topics.first().map(|topic| &topic.partitions[0]);
            first.map_or("no offsets".into(), |p| {
                format!("start offset {}, lag {}", p.start_offset, p.lag)
            })
        }
        Response::AlterShareGroupOffsets(r) => format!("reset {}", code(r.error_code)),
        _ => return None,
    })
}
