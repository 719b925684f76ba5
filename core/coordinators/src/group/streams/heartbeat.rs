//! StreamsGroupHeartbeat: a heartbeat of the consumer protocol, with tasks, statuses and endpoints.

use std::collections::BTreeMap;

use quipu_base::caller::Client;
use quipu_base::config::group_protocols::Protocol;
use quipu_metadata::cluster::api_error::ApiError;
use quipu_protocol::mix::mix;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::consumer_group_heartbeat::{
    ConsumerGroupHeartbeatRequest, TopicPartitions,
};
use quipu_protocol::wire::messages::streams_group_heartbeat::{
    Endpoint, EndpointToPartitions, Status, StreamsGroupHeartbeatRequest as Heartbeat,
    StreamsGroupHeartbeatResponse as Answer, TaskIds, TaskOffset, TopicPartition,
};
use quipu_protocol::wire::version_flags::VersionFlags;

use super::layout::{
    ASSIGNMENT_DELAYED, MISSING_CLIENT_TAGS, MISSING_INTERNAL_TOPICS, SHUTDOWN_APPLICATION,
};
use super::task_offsets::of_known_tasks;
use super::tasks::{Role, split};
use super::topology::{Process, Subtopology, Topology, by_key};
use crate::coordinator::GroupTopics;
use crate::group::consumer::heartbeat::{JOINS, Sender, unknown_member};
use crate::group::consumer::records::{Kind, Partitions, by_topic};
use crate::group::consumer::state::ConsumerGroup;
use crate::group::context::ShardContext;
use crate::group::state::Group;

/// How often a group asks for its missing topics.
const CREATION_MS: i32 = 500;

/// Takes out of a request what only a join has.
fn take_join(r: &mut Heartbeat) -> Result<(Option<Topology>, Option<Process>), ApiError> {
    let joins = r.member_epoch == JOINS;
    if r.member_id.is_empty() || r.topology.is_some() != joins {
        return Err((
            ErrorCode::INVALID_REQUEST,
            "MemberId is needed. A join needs a Topology, and only a join has one.".into(),
        ));
    }

    let sent = r
        .topology
        .take()
        .map(Topology::new)
        .transpose()
        .map_err(|why| (ErrorCode::STREAMS_INVALID_TOPOLOGY, why.to_string()))?;

    let endpoint = r.user_endpoint.take().map(|at| (at.host, at.port));
    let tags = by_key(r.client_tags.take().unwrap_or_default());
    let id = r.process_id.take().unwrap_or_default();

    Ok((sent, joins.then_some(Process { id, endpoint, tags })))
}

/// Returns the heartbeat of a consumer that says the same.
fn as_consumer(
    r: Heartbeat,
    topology: &Topology,
) -> Result<ConsumerGroupHeartbeatRequest, ApiError> {
    let owned = |role: Role, tasks: Vec<TaskIds>| {
        tasks.into_iter().filter_map(move |TaskIds { subtopology_id, partitions }| {
            let at = topology.parts.binary_search_by(|part| part.id.cmp(&subtopology_id)).ok()?;
            Some(TopicPartitions { topic_id: role.of(at), partitions })
        })
    };

    let topic_partitions = match (r.active_tasks, r.standby_tasks, r.warmup_tasks.as_deref()) {
        (Some(active), Some(standby), Some([])) => {
            Some(owned(Role::Active, active).chain(owned(Role::Standby, standby)).collect())
        }
        (None, None, None) => None,
        _ => {
            return Err((
                ErrorCode::INVALID_REQUEST,
                "Report all lists of tasks or none, and no warm-up tasks.".into(),
            ));
        }
    };

    let Heartbeat { member_id, member_epoch, instance_id, rack_id, rebalance_timeout_ms, .. } = r;
    let subscribed_topic_names = (member_epoch == JOINS)
        .then(|| topology.parts.iter().flat_map(Subtopology::inputs).cloned().collect());
    Ok(ConsumerGroupHeartbeatRequest {
        member_id,
        member_epoch,
        instance_id,
        rack_id,
        rebalance_timeout_ms,
        subscribed_topic_names,
        topic_partitions,
        ..Default::default()
    })
}

impl Group {
    /// Handles the request.
    pub(crate) fn streams_heartbeat(
        &mut self,
        context: &mut ShardContext<'_>,
        from: &Client,
        version_flags: VersionFlags,
        mut r: Heartbeat,
        topics: &dyn GroupTopics,
    ) -> Result<Answer, ApiError> {
        let (sent, process) = take_join(&mut r)?;
        let topology = sent.as_ref().or(self.consumer.topology()).ok_or_else(|| {
            (ErrorCode::UNKNOWN_MEMBER_ID, unknown_member(&r.member_id, &self.id))
        })?;

        if r.member_epoch >= JOINS && !topology.topics().all(|name| topics.is_visible(name)) {
            return Err((
                ErrorCode::TOPIC_AUTHORIZATION_FAILED,
                "A member needs Describe on all topics of its topology.".into(),
            ));
        }

        let member_id = r.member_id.clone();
        let shuts_down = r.shutdown_application;
        let known_endpoints = r.endpoint_information_epoch;
        let reached = r.task_offsets.take();
        let ends = r.task_end_offsets.take();
        let request = as_consumer(r, topology)?;
        let sender =
            Sender { from, protocol: Protocol::Streams, kind: sent.map(Kind::Streams), process };
        let beat = self.consumer_heartbeat(context, sender, request, topics)?;

        if shuts_down && !self.is_empty() && self.consumer.target.streams.shutdown_by.is_none() {
            context.note(&self.id, format!("member {member_id} asked all members to shut down"));
            self.consumer.target.streams.shutdown_by = Some(member_id.clone());
        }

        let configs = &context.config.consumer;
        let own = configs.overrides.get(&*self.id);
        let mut answer = Answer {
            member_id,
            member_epoch: beat.member_epoch,
            heartbeat_interval_ms: beat.heartbeat_interval_ms,
            task_offset_interval_ms: configs.number(
                &self.id,
                Protocol::Streams,
                "task.offset.interval.ms",
            ),
            max_recovery_lag: configs
                .text(own, "streams.acceptable.recovery.lag")
                .parse()
                .unwrap_or(-1),
            ..Default::default()
        };

        if answer.member_epoch <= JOINS {
            return Ok(answer);
        }

        self.consumer.keep_task_offsets(&answer.member_id, reached, ends);
        self.consumer.add_tasks(context, &mut answer, known_endpoints);
        self.consumer.add_status(context, &mut answer);

        if version_flags.streams_descriptions_and_tags {
            let missing_tags = self.consumer.missing_tags(context, &answer.member_id);
            answer.status.get_or_insert_default().extend(missing_tags);
            answer.topology_description_required = self.consumer.asks_for_description(context);
        }
        Ok(answer)
    }
}

impl ConsumerGroup {
    /// Keeps the offsets that a member reports. `None` means that they have not changed.
    fn keep_task_offsets(
        &mut self,
        member: &str,
        reached: Option<Vec<TaskOffset>>,
        ends: Option<Vec<TaskOffset>>,
    ) {
        let Kind::Streams(topology) = &self.kind else { return };
        let streams = &mut self.target.streams;
        let kept = streams.task_offsets.entry(member.to_owned()).or_default();

        if let Some(reached) = reached {
            kept.reached = of_known_tasks(reached, topology, &streams.layout);
        }
        if let Some(ends) = ends {
            kept.ends = of_known_tasks(ends, topology, &streams.layout);
        }
    }

    /// Returns the status of a member that lacks tags which its group's configs name.
    fn missing_tags(&self, context: &ShardContext<'_>, member: &str) -> Option<Status> {
        let configs = &context.config.consumer;
        let own = configs.overrides.get(&*self.id);
        let tags = &self.members[member].metadata.process.as_ref()?.tags;

        let needed = configs.text(own, "streams.rack.aware.assignment.tags").split(',');
        let missing: Vec<&str> = needed
            .map(str::trim)
            .filter(|tag| !tag.is_empty() && !tags.contains_key(*tag))
            .collect();

        (!missing.is_empty()).then(|| Status {
            status_code: MISSING_CLIENT_TAGS,
            status_detail: format!(
                "The member lacks the client tags {}: set client.tag.NAME for each.",
                missing.join(", ")
            ),
        })
    }

    /// Every response has the tasks: a request does not show whether the last one was lost.
    fn add_tasks(&self, context: &ShardContext<'_>, answer: &mut Answer, known_endpoints: i32) {
        let Some(topology) = self.topology() else { return };
        let own =
            |role| Some(topology.named(&self.members[&answer.member_id].assignment.assigned, role));
        answer.active_tasks = own(Role::Active);
        answer.standby_tasks = own(Role::Standby);
        answer.warmup_tasks = Some(Vec::new());

        let version =
            mix(context.config.id_seed ^ self.changes) ^ self.target.streams.version.unwrap_or(0);
        answer.endpoint_information_epoch = mix(version) as i32 & i32::MAX | 1;
        answer.partitions_by_user_endpoint = (answer.endpoint_information_epoch != known_endpoints)
            .then(|| self.endpoints(topology));
    }

    fn endpoints(&self, topology: &Topology) -> Vec<EndpointToPartitions> {
        let mut all: BTreeMap<&(String, u16), Partitions> = BTreeMap::new();
        for member in self.members.values() {
            let endpoint = member.metadata.process.iter().flat_map(|process| &process.endpoint);
            endpoint.for_each(|endpoint| {
                all.entry(endpoint).or_default().extend(&member.assignment.assigned)
            });
        }

        let each = all.into_iter().map(|((host, port), tasks)| {
            let mut lists = [Vec::new(), Vec::new()];
            for ((role, at), indexes) in
                by_topic(&tasks).into_iter().map(|(id, indexes)| (split(id), indexes))
            {
                for topic in topology.parts.get(at).into_iter().flat_map(Subtopology::inputs) {
                    let size = self.target.streams.layout.size_of(topic);
                    lists[role as usize].push(TopicPartition {
                        topic: topic.clone(),
                        partitions: indexes.iter().copied().filter(|index| *index < size).collect(),
                    });
                }
            }

            let [active_partitions, standby_partitions] = lists;
            EndpointToPartitions {
                user_endpoint: Endpoint { host: host.clone(), port: *port },
                active_partitions,
                standby_partitions,
            }
        });

        each.collect()
    }

    fn add_status(&mut self, context: &mut ShardContext<'_>, answer: &mut Answer) {
        let target = &mut self.target;
        let now = context.now.mono;
        let usual_ms = context.config.consumer.times_of(&self.id, Protocol::Streams).heartbeat_ms;
        let streams = &mut target.streams;
        let all = answer.status.insert(Vec::new());

        if now < target.not_before
            && target.is_outdated
            && !target.partitions.contains_key(&answer.member_id)
        {
            answer.heartbeat_interval_ms =
                (target.not_before.since(now).as_millis() + 1).min(usual_ms as u128) as i32;
            all.push(Status {
                status_code: ASSIGNMENT_DELAYED,
                status_detail: "Assignment delayed due to the configured initial rebalance delay."
                    .into(),
            });
        }

        if let Some(mut problem) = streams.layout.problem.clone() {
            // The client gives up on missing source topics after two intervals.
            answer.heartbeat_interval_ms = usual_ms;
            match (problem.status_code, &streams.creation_error) {
                (MISSING_INTERNAL_TOPICS, Some(why)) => problem.status_detail.extend(["; ", why]),
                (MISSING_INTERNAL_TOPICS, None) => {
                    answer.heartbeat_interval_ms = usual_ms.min(CREATION_MS)
                }
                _ => {}
            }

            all.push(problem);
        }

        let shutdown = |by| Status {
            status_code: SHUTDOWN_APPLICATION,
            status_detail: format!("Member {by} has asked the application to shut down."),
        };
        all.extend(streams.shutdown_by.as_ref().map(shutdown));

        if !streams.layout.missing.is_empty() && streams.creates_from <= now {
            streams.creates_from = now.after_ms(CREATION_MS.into());
            context.out.missing_topics =
                Some((self.id.to_string(), streams.layout.missing.clone()));
        }
    }
}
