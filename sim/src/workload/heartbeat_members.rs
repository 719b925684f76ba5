//! The members of a group with the consumer or streams protocol. They join, leave, die, revoke
//! slowly, share instance ids and commit with old epochs. After the load they rest only once each
//! partition has exactly one of them as its owner.

use std::collections::BTreeSet;

use quipu_client::{Event, Target};
use quipu_protocol::ids::TopicId;
use quipu_protocol::wire::messages::consumer_group_heartbeat::{
    ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, TopicPartitions,
};
use quipu_protocol::wire::messages::offset_commit as oc;
use quipu_protocol::wire::{ErrorCode, Response};
use serde::{Deserialize, Serialize};

use super::pending_requests::PendingRequests;
use super::streams_requests::{self, STANDBY};
use super::{Env, Workload};

const GROUP: &str = "heartbeats";

/// The plan of the group.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct HeartbeatMembersPlan {
    /// The topics that stay, with their numbers of partitions.
    pub topics: Vec<(String, i32)>,
    /// The number of members.
    pub members: usize,
    /// The approximate time between heartbeats, in milliseconds.
    pub every_ms: u64,
    /// How often a member is replaced in place of a heartbeat.
    pub churn_percent: u64,
    /// The number of processes that they are threads of, in a streams group. 0 for consumers.
    #[serde(default)]
    pub processes: usize,
    /// A classic group that they visit now and then, so that it changes its protocol both ways.
    /// They commit nothing there.
    #[serde(default)]
    pub visits: Option<String>,
}

#[derive(Debug, Default)]
struct Member {
    /// Its request without the partitions. It has no id until it first joins.
    beat: ConsumerGroupHeartbeatRequest,
    owned: BTreeSet<(TopicId, i32)>,
    assigned: BTreeSet<(TopicId, i32)>,
}

/// All members.
pub struct HeartbeatMembers {
    plan: HeartbeatMembersPlan,
    members: Vec<Member>,
    /// The member of each heartbeat.
    asked: PendingRequests<Option<usize>>,
    /// The heartbeats in a row, since the load ended, after which each partition had one owner.
    calm: usize,
}

impl HeartbeatMembers {
    /// Creates a client that follows the plan.
    pub fn new(plan: HeartbeatMembersPlan) -> HeartbeatMembers {
        HeartbeatMembers { plan, members: Vec::new(), asked: PendingRequests::new(), calm: 0 }
    }

    fn replace(&mut self, env: &mut Env<'_>, at: usize) {
        let beat = ConsumerGroupHeartbeatRequest {
            group_id: self.plan.visits.as_deref().unwrap_or(GROUP).into(),
            member_id: format!("m{}", self.asked.count()),
            instance_id: env.rng.percent(40).then(|| format!("i{}", env.rng.below(3))),
            server_assignor: env.rng.percent(20).then(|| "range".into()),
            rebalance_timeout_ms: 500 + env.rng.below(3_000) as i32,
            subscribed_topic_names: Some(
                self.plan.topics.iter().map(|(name, _)| name.clone()).collect(),
            ),
            // The operator creates, grows and deletes these topics.
            subscribed_topic_regex: env.rng.percent(40).then(|| "other-.*".into()),
            ..Default::default()
        };
        let old =
            std::mem::replace(&mut self.members[at], Member { beat, ..Member::default() }).beat;
        if old.member_epoch > 0 && env.rng.percent(80) {
            let leave = ConsumerGroupHeartbeatRequest {
                member_epoch: if old.instance_id.is_some() { -2 } else { -1 },
                ..old
            };
            self.send(env, None, leave);
        }
    }

    fn send(
        &mut self,
        env: &mut Env<'_>,
        member: Option<usize>,
        beat: ConsumerGroupHeartbeatRequest,
    ) {
        let target = Target::Group(beat.group_id.clone());
        let request = match member.unwrap_or(0).checked_rem(self.plan.processes) {
            Some(process) => streams_requests::request(beat, format!("p{process}")).into(),
            None => beat.into(),
        };
        self.asked.ask(env, member, target, request);
    }

    fn beat(&mut self, env: &mut Env<'_>, at: usize) {
        let Member { beat, owned, assigned } = &mut self.members[at];
        owned
            .retain(|partition| assigned.contains(partition) || env.loading && env.rng.percent(50));
        if !env.loading {
            beat.subscribed_topic_regex = Some(String::new());
        }
        let owned = owned
            .iter()
            .map(|&(topic_id, index)| TopicPartitions { topic_id, partitions: vec![index] });
        let request = ConsumerGroupHeartbeatRequest {
            topic_partitions: Some(owned.collect()),
            ..beat.clone()
        };
        self.send(env, Some(at), request);
        let beat = &self.members[at].beat;
        if env.loading && self.plan.visits.is_none() && env.rng.percent(20) {
            let topic = oc::OffsetCommitRequestTopic {
                name: self.plan.topics[0].0.clone(),
                partitions: vec![Default::default()],
                ..Default::default()
            };
            let commit = oc::OffsetCommitRequest {
                group_id: GROUP.into(),
                member_id: beat.member_id.clone(),
                generation_id_or_member_epoch: (beat.member_epoch + 1 - env.rng.below(3) as i32)
                    .max(0),
                topics: vec![topic],
                ..Default::default()
            };
            self.asked.ask(env, None, Target::Group(GROUP.into()), commit.into());
        }
    }

    fn answered(&mut self, at: usize, answer: ConsumerGroupHeartbeatResponse) {
        let member = &mut self.members[at];
        match (answer.error_code, answer.assignment) {
            (ErrorCode::NONE, Some(all)) => {
                member.beat.member_epoch = answer.member_epoch;
                member.assigned = all
                    .topic_partitions
                    .iter()
                    .flat_map(|t| t.partitions.iter().map(|p| (t.topic_id, *p)))
                    .collect();
                member.owned.extend(&member.assigned);
            }
            (ErrorCode::UNKNOWN_MEMBER_ID | ErrorCode::FENCED_MEMBER_EPOCH, _) => {
                (member.beat.member_epoch, member.owned, member.assigned) = Default::default();
            }
            (ErrorCode::UNRELEASED_INSTANCE_ID | ErrorCode::FENCED_INSTANCE_ID, _) => {
                *member = Member::default()
            }
            // Its user follows the advice in the error.
            (ErrorCode::UNSUPPORTED_ASSIGNOR, _) => member.beat.server_assignor = None,
            _ => {}
        }
    }

    fn is_whole(&self) -> bool {
        let mut used = BTreeSet::new();
        self.members
            .iter()
            .flat_map(|member| &member.owned)
            .filter(|(id, _)| *id != STANDBY)
            .all(|partition| used.insert(partition))
            && used.len() as i32 >= self.plan.topics.iter().map(|(_, count)| count).sum()
    }
}

impl Workload for HeartbeatMembers {
    fn kind(&self) -> &'static str {
        "heartbeat members"
    }

    fn started(&mut self, env: &mut Env<'_>) {
        self.members.resize_with(self.plan.members, Member::default);
        env.tick_about_ms(self.plan.every_ms);
    }

    fn tick(&mut self, env: &mut Env<'_>) {
        if self.is_at_rest() {
            return;
        }
        if self.plan.visits.is_some() && (!env.loading || env.rng.percent(5)) {
            // The visitors fall silent, and their sessions end.
            self.calm = if env.loading { 0 } else { usize::MAX };
            return env.tick_about_ms(6_000);
        }
        for at in 0..self.members.len() {
            if self.asked.open().all(|of| *of != Some(at)) {
                if self.members[at].beat.member_id.is_empty()
                    || env.loading && env.rng.percent(self.plan.churn_percent)
                {
                    self.replace(env, at);
                }
                self.beat(env, at);
            }
        }
        env.tick_in = Some(self.plan.every_ms * 1000);
    }

    fn told(&mut self, env: &mut Env<'_>, event: Event) {
        let Event::Answered { tag, result } = event else { return };
        let result = result.map(|response| match response {
            Response::StreamsGroupHeartbeat(r) => {
                streams_requests::response(r, &self.plan.topics).into()
            }
            other => other,
        });
        if let (Some(Some(at)), Ok(Response::ConsumerGroupHeartbeat(answer)), false) =
            (self.asked.answered(tag), result, self.is_at_rest())
        {
            if answer.error_code != ErrorCode::NONE {
                env.say(|| {
                    format!(
                        "member {at} is refused: {}: {:?}",
                        answer.error_code, answer.error_message
                    )
                });
            }

            self.answered(at, answer);
            self.calm = if !env.loading && self.is_whole() { self.calm + 1 } else { 0 };
        }
    }

    fn ended(&mut self) {
        self.asked.forget();
        self.members.clear();
    }

    fn is_at_rest(&self) -> bool {
        self.calm > 3 * self.plan.members
    }

    fn waits_for(&self) -> String {
        format!(
            "one owner for each partition: {:?}",
            self.members.iter().map(|m| (m.beat.member_epoch, &m.owned)).collect::<Vec<_>>()
        )
    }
}
