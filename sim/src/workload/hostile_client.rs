//! A hostile client. It commits offsets for others, floods brokers, creates and deletes groups,
//! deletes records, and sends malformed frames.

use quipu_client::{CallError, Event, Target, TopicPartition};
use quipu_protocol::wire::{ErrorCode, Request, Response, messages as m};
use serde::{Deserialize, Serialize};

use super::pending_requests::PendingRequests;
use super::{Env, Workload, malformed_frames, topic_operator};
use crate::history::{Fate, Trim};

/// The plan of a hostile client.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct HostileClientPlan {
    /// The partitions that other clients use.
    pub partitions: Vec<(String, i32)>,
    /// The groups of other clients.
    pub groups: Vec<String>,
    /// The approximate time between actions, in milliseconds.
    pub every_ms: u64,
    /// The maximum number of requests in a flood.
    pub flood: u64,
    /// Whether it deletes records of other clients.
    pub trims: bool,
}

enum Deed {
    /// A request that must be refused, with its description.
    Trespass(String),
    /// A DeleteRecords request, by its index in the history.
    Trim(usize),
    /// A request to join a group of its own.
    Join(String),
    Other,
}

/// A hostile client.
pub struct HostileClient {
    plan: HostileClientPlan,
    asked: PendingRequests<Deed>,
}

/// An offset that no log ever reaches. If a broker returns it or a higher one, it accepted a commit
/// that it had to refuse.
const NO_LOG_REACHES: i64 = 1 << 40;

impl HostileClient {
    /// Creates a client that follows the plan.
    pub fn new(plan: HostileClientPlan) -> HostileClient {
        HostileClient { plan, asked: PendingRequests::new() }
    }

    fn a_partition(&self, env: &mut Env<'_>) -> (String, i32) {
        self.plan.partitions[env.rng.below(self.plan.partitions.len() as u64) as usize].clone()
    }

    fn do_something(&mut self, env: &mut Env<'_>) {
        match env.rng.below(10) {
            0..3 if !self.plan.groups.is_empty() => {
                let group =
                    self.plan.groups[env.rng.below(self.plan.groups.len() as u64) as usize].clone();
                self.trespass(env, group);
            }
            3 => self.flood(env),
            4 if self.plan.trims => self.trim(env),
            5..8 => env.frames.push(malformed_frames::frames(env.rng)),
            _ => self.churn(env),
        }
    }

    /// Sends a request in the name of another member: one of an older generation, or one that never
    /// existed.
    fn trespass(&mut self, env: &mut Env<'_>, group: String) {
        let old = env.history.old_members(&group);
        let (member, generation) = match old.len() {
            0 => (format!("{}-{}", malformed_frames::NAME, self.asked.count()), 1),
            _ if env.rng.percent(30) => {
                (format!("{}-{}", malformed_frames::NAME, self.asked.count()), old[0].1)
            }
            n => old[env.rng.below(n as u64) as usize].clone(),
        };
        let words = format!("{member} in generation {generation} of {group}");
        let target = Target::Group(group.clone());
        let request = match env.rng.below(4) {
            0 => m::heartbeat::HeartbeatRequest {
                group_id: group,
                generation_id: generation,
                member_id: member,
                ..Default::default()
            }
            .into(),
            1 => m::sync_group::SyncGroupRequest {
                group_id: group,
                generation_id: generation,
                member_id: member,
                ..Default::default()
            }
            .into(),
            _ => self.foreign_commit(env, group, (member, generation)),
        };
        let words = format!("{} of {words}", request.key().name());
        self.asked.ask(env, Deed::Trespass(words), target, request);
    }

    fn foreign_commit(
        &self,
        env: &mut Env<'_>,
        group_id: String,
        (member_id, generation): (String, i32),
    ) -> Request {
        let (name, partition_index) = self.a_partition(env);
        let committed_offset = NO_LOG_REACHES + self.asked.count() as i64;
        let partition = m::offset_commit::OffsetCommitRequestPartition {
            partition_index,
            committed_offset,
            ..Default::default()
        };
        m::offset_commit::OffsetCommitRequest {
            group_id,
            generation_id_or_member_epoch: generation,
            member_id,
            topics: vec![m::offset_commit::OffsetCommitRequestTopic {
                name,
                partitions: vec![partition],
                ..Default::default()
            }],
            ..Default::default()
        }
        .into()
    }

    fn flood(&mut self, env: &mut Env<'_>) {
        for _ in 0..env.rng.below(self.plan.flood + 1) {
            let (topic, index) = self.a_partition(env);
            let request = if env.rng.percent(50) {
                m::metadata::MetadataRequest { topics: None, ..Default::default() }.into()
            } else {
                let asked = m::list_offsets::ListOffsetsPartition {
                    partition_index: index,
                    current_leader_epoch: -1,
                    timestamp: env.wall.0 - env.rng.below(20_000) as i64,
                };
                let topics = vec![m::list_offsets::ListOffsetsTopic {
                    name: topic,
                    partitions: vec![asked],
                }];
                m::list_offsets::ListOffsetsRequest { replica_id: -1, topics, ..Default::default() }
                    .into()
            };
            self.asked.ask(env, Deed::Other, Target::Any, request);
        }
    }

    fn trim(&mut self, env: &mut Env<'_>) {
        let (topic, index) = self.a_partition(env);
        let partition = TopicPartition::new(topic.as_str(), index);
        let seen =
            env.history.polls.iter().rev().find(|p| p.partition == partition).map_or(0, |p| p.next);
        let offset = env.rng.below(seen.max(0) as u64 + 1) as i64;
        let place = env.history.trims.len();
        let (of, at) = (partition.clone(), env.now);
        env.history.trims.push(Trim {
            partition: of,
            offset,
            at,
            done_at: u64::MAX,
            fate: Fate::Open,
            is_asked: true,
        });
        self.asked.ask(
            env,
            Deed::Trim(place),
            Target::Leader(partition),
            topic_operator::deletion(&topic, index, offset),
        );
    }

    /// Creates, empties and deletes groups of its own, and joins groups of others without taking
    /// part in them.
    fn churn(&mut self, env: &mut Env<'_>) {
        let group_id = format!("{}-{}", malformed_frames::NAME, env.rng.below(3));
        let target = Target::Group(group_id.clone());
        let (topic, index) = self.a_partition(env);
        let request: Request = match env.rng.below(5) {
            0 => self.foreign_commit(env, group_id, (String::new(), -1)),
            1 => m::offset_delete::OffsetDeleteRequest {
                group_id,
                topics: vec![m::offset_delete::OffsetDeleteRequestTopic {
                    name: topic,
                    partitions: vec![m::offset_delete::OffsetDeleteRequestPartition {
                        partition_index: index,
                    }],
                }],
            }
            .into(),
            2 => m::delete_groups::DeleteGroupsRequest { groups_names: vec![group_id] }.into(),
            _ => return self.join(env, group_id, String::new()),
        };
        self.asked.ask(env, Deed::Other, target, request);
    }

    fn join(&mut self, env: &mut Env<'_>, own: String, member_id: String) {
        let others = (member_id.is_empty() && !self.plan.groups.is_empty() && env.rng.percent(15))
            .then(|| {
                let which = env.rng.below(self.plan.groups.len() as u64) as usize;
                self.plan.groups[which].clone()
            });
        let deed = if others.is_none() { Deed::Join(own.clone()) } else { Deed::Other };
        // In one of its groups, each join fences the one before.
        let group_instance_id = (others.is_none() && own.ends_with('0')).then(|| own.clone());
        let group_id = others.unwrap_or(own);
        let request = m::join_group::JoinGroupRequest {
            group_id: group_id.clone(),
            session_timeout_ms: 500 + env.rng.below(3_000) as i32,
            rebalance_timeout_ms: 500 + env.rng.below(3_000) as i32,
            group_instance_id,
            member_id,
            protocol_type: "consumer".into(),
            protocols: vec![m::join_group::JoinGroupRequestProtocol {
                name: "range".into(),
                metadata: bytes::Bytes::from_static(&[0, 0, 0, 0, 0, 0, 0xff, 0xff, 0xff, 0xff]),
            }],
            ..Default::default()
        };
        self.asked.ask(env, deed, Target::Group(group_id), request.into());
    }

    /// Joins again with the member id that it was given. Once it is a member, it commits offsets
    /// before it has an assignment.
    fn joined(&mut self, env: &mut Env<'_>, group: String, result: &Result<Response, CallError>) {
        let Ok(Response::JoinGroup(r)) = result else { return };
        match r.error_code {
            ErrorCode::MEMBER_ID_REQUIRED => self.join(env, group, r.member_id.clone()),
            ErrorCode::NONE => {
                let commit =
                    self.foreign_commit(env, group.clone(), (r.member_id.clone(), r.generation_id));
                self.asked.ask(env, Deed::Other, Target::Group(group.clone()), commit);

                // A new process takes the place of the static member, and the old one joins again.
                if env.loading && group.ends_with('0') && env.rng.percent(30) {
                    self.join(env, group.clone(), String::new());
                    self.join(env, group, r.member_id.clone());
                }
            }
            _ => {}
        }
    }
}

/// Returns whether a broker accepted a request that it had to refuse.
fn was_taken(result: &Result<Response, CallError>) -> bool {
    match result {
        Ok(Response::OffsetCommit(r)) => {
            r.topics.iter().flat_map(|t| &t.partitions).any(|p| p.error_code == ErrorCode::NONE)
        }
        Ok(Response::SyncGroup(r)) => r.error_code == ErrorCode::NONE,
        // A coordinator that is still loading accepts every heartbeat.
        _ => false,
    }
}

impl Workload for HostileClient {
    fn kind(&self) -> &'static str {
        "hostile"
    }

    fn started(&mut self, env: &mut Env<'_>) {
        env.tick_about_ms(self.plan.every_ms);
    }

    fn tick(&mut self, env: &mut Env<'_>) {
        if !env.loading {
            return;
        }
        if self.asked.open().len() < 300 {
            self.do_something(env);
        }
        env.tick_about_ms(self.plan.every_ms);
    }

    fn told(&mut self, env: &mut Env<'_>, event: Event) {
        let Event::Answered { tag, result } = event else { return };
        let Some(deed) = self.asked.answered(tag) else { return };
        env.trace.mark(&[env.now, tag, u64::from(result.is_ok())]);
        match deed {
            Deed::Trespass(words) if was_taken(&result) => {
                env.say(|| format!("{words} was accepted"));
                env.history.trespasses.push(words);
            }
            Deed::Trim(place) => {
                let trim = &mut env.history.trims[place];
                (trim.fate, trim.done_at) = (topic_operator::trimmed(&result), env.now);
            }
            Deed::Join(group) => self.joined(env, group, &result),
            Deed::Trespass(_) | Deed::Other => {}
        }
    }

    fn ended(&mut self) {
        self.asked.forget();
    }

    fn is_at_rest(&self) -> bool {
        self.asked.is_over()
    }

    fn waits_for(&self) -> String {
        self.asked.waits_for()
    }
}
