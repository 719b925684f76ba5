//! Describes, alters and deletes the offsets of share groups. The group coordinator gets the
//! request, and asks the share coordinator. No member may join while offsets are changed.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use quipu_base::caller::ReplyTo;
use quipu_base::security::acl::{Operation, ResourceType};
use quipu_metadata::Metadata;
use quipu_metadata::cache::state_topic::StateTopic;
use quipu_protocol::ids::{BrokerId, LogId};
use quipu_protocol::wire::messages::describe_share_group_offsets::{
    AnsweredGroup, DescribeShareGroupOffsetsResponse,
};
use quipu_protocol::wire::messages::list_offsets::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
};
use quipu_protocol::wire::version_flags::VersionFlags;
use quipu_protocol::wire::{ErrorCode, Request as Api, Response};
use quipu_replicas::Replicas;
use quipu_step::authorization::refusals::refusal;
use quipu_step::reply::reply;
use quipu_step::request_context::RequestContext;
use quipu_step::share::snapshot::ShareStateRequest;
use quipu_step::step_context::StepContext;

use crate::Coordinators;
use crate::coordinator::{Answer, Decision};
use crate::peer_requests::broker_requests;
use crate::peer_requests::broker_requests::{RequestPurpose, ShareRequester};
use crate::runtime::{decisions, groups, share_state};
use crate::share::coordinator::Verdict;
use crate::share_partitions::offset_requests::{OffsetRequest, OffsetStage};
use crate::share_partitions::{Alarm, Shares, offset_requests};

/// The most requests that wait, for how long, and the pause before a step is tried again.
const MAX_WAITING: usize = 100;

const PATIENCE_MS: i64 = 10_000;

const PAUSE_MS: i64 = 100;

impl Shares {
    /// Returns whether the offsets of a group are being altered or deleted.
    pub(crate) fn is_changing(&self, group: &str) -> bool {
        let changes = |waiting: &&OffsetRequest| {
            !matches!(waiting.request, Api::DescribeShareGroupOffsets(_))
        };
        self.offset_requests
            .values()
            .filter(changes)
            .any(|waiting| waiting.groups.contains_key(group))
    }
}

/// Begins a request that needs the share coordinator before it can be answered.
pub(crate) fn begin(
    context: RequestContext,
    metadata: &Metadata,
    replicas: &mut Replicas,
    coordinators: &mut Coordinators,
    request: Api,
) {
    let waiting = OffsetRequest {
        to: Some(context.to),
        from: Arc::clone(context.client),
        request,
        steps: VecDeque::new(),
        deadline: context.step.now.mono.after_ms(PATIENCE_MS),
        groups: BTreeMap::new(),
        ends: BTreeMap::new(),
    };

    plan_offsets(metadata, replicas, coordinators, context.step, waiting);
}

/// Begins the steps that a request needs now, or answers it. A group may have become empty
/// during the earlier ones.
fn plan_offsets(
    metadata: &Metadata,
    replicas: &mut Replicas,
    coordinators: &mut Coordinators,
    step: &mut StepContext,
    mut waiting: OffsetRequest,
) {
    let Some(to) = waiting.to else { return };
    let mut questions =
        match offset_questions(metadata, replicas, coordinators, step, &waiting.request) {
            Ok(questions) => questions,
            Err(code) => {
                return reply(metadata, step, to, refusal(&waiting.request, code, code.message()));
            }
        };

    questions.retain(|(group, _)| !waiting.groups.contains_key(group));
    if questions.is_empty() {
        return answer_offsets(metadata, replicas, coordinators, step, to, waiting);
    } else if coordinators.shares.offset_requests.len() >= MAX_WAITING {
        return reply(
            metadata,
            step,
            to,
            refusal(
                &waiting.request,
                ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
                "Too many such requests wait.",
            ),
        );
    }

    waiting.groups.extend(questions.iter().map(|(group, _)| (group.clone(), Vec::new())));
    waiting
        .steps
        .extend(questions.into_iter().map(|(group, question)| OffsetStage::State(group, question)));

    let number = coordinators.shares.next_number();
    coordinators.shares.offset_requests.insert(number, waiting);
    continue_offsets(metadata, replicas, coordinators, step, number);
}

/// Takes the next step of a request.
pub(crate) fn continue_offsets(
    metadata: &Metadata,
    replicas: &mut Replicas,
    coordinators: &mut Coordinators,
    step: &mut StepContext,
    number: u64,
) {
    let Some(waiting) =
        coordinators.shares.offset_requests.get(&number).filter(|_| metadata.is_ready())
    else {
        return;
    };

    let is_late = waiting.deadline <= step.now.mono;
    // At another group coordinator, members may have joined.
    let has_moved = |group: &str| coordinators.groups.check(group).is_err();

    let is_sent = match waiting.steps.front().cloned() {
        Some(OffsetStage::State(group, _)) if is_late || has_moved(&group) => {
            let OffsetRequest { to, request, .. } =
                coordinators.shares.offset_requests.remove(&number).expect("it waits");
            let why = "The share coordinator has not answered; check the replicas of \
                       __share_group_state.";
            let refused = || refusal(&request, ErrorCode::COORDINATOR_NOT_AVAILABLE, why);
            return to.into_iter().for_each(|to| reply(metadata, step, to, refused()));
        }
        Some(OffsetStage::State(group, question)) => {
            let asker = ShareRequester::Operator(number);
            share_state::ask_share_coordinator(
                metadata,
                coordinators,
                step,
                &group,
                question,
                asker,
            )
        }
        Some(OffsetStage::Ends(leader, logs)) if !is_late => {
            let request = list_ends(metadata, &logs).into();
            let purpose = RequestPurpose::ShareLag(number);
            let requests = &mut coordinators.requests;
            broker_requests::ask_broker(metadata, requests, step, leader, &request, purpose).is_ok()
        }
        Some(OffsetStage::Ends(..)) | None => {
            let waiting = coordinators.shares.offset_requests.remove(&number).expect("it waits");
            let finished = OffsetRequest { steps: Default::default(), ..waiting };
            return plan_offsets(metadata, replicas, coordinators, step, finished);
        }
    };

    if !is_sent {
        offsets_answered(metadata, replicas, coordinators, step, number, Verdict::Unavailable);
    }
}

/// Handles the share coordinator's answer to the first step.
pub(crate) fn offsets_answered(
    metadata: &Metadata,
    replicas: &mut Replicas,
    coordinators: &mut Coordinators,
    step: &mut StepContext,
    number: u64,
    verdict: Verdict,
) {
    let Some(waiting) = coordinators.shares.offset_requests.get_mut(&number) else { return };
    if verdict == Verdict::Unavailable {
        return coordinators
            .shares
            .alarms
            .set(Alarm::Offsets(number), step.now.mono.after_ms(PAUSE_MS));
    }

    if let (Some(OffsetStage::State(group, question)), Verdict::Partitions(all)) =
        (waiting.steps.pop_front(), verdict)
    {
        let mut by_leader: BTreeMap<BrokerId, Vec<LogId>> = BTreeMap::new();
        for log in all.iter().map(|one| one.log).filter(|_| question == ShareStateRequest::Describe)
        {
            let leader = metadata.image().partition(log).and_then(|state| state.leader);
            leader.into_iter().for_each(|leader| by_leader.entry(leader).or_default().push(log));
        }

        waiting
            .steps
            .extend(by_leader.into_iter().map(|(leader, logs)| OffsetStage::Ends(leader, logs)));
        waiting.groups.insert(group, all);
    }

    continue_offsets(metadata, replicas, coordinators, step, number);
}

/// Handles a leader's answer to the first step. Without one, the lag of its partitions is
/// unknown.
pub(crate) fn ends_listed(
    metadata: &Metadata,
    replicas: &mut Replicas,
    coordinators: &mut Coordinators,
    step: &mut StepContext,
    number: u64,
    response: Option<Response>,
) {
    if let (Some(waiting), Some(Response::ListOffsets(listed))) =
        (coordinators.shares.offset_requests.get_mut(&number), response)
    {
        for topic in &listed.topics {
            let known = topic.partitions.iter().filter(|part| part.error_code.is_none());
            waiting.ends.extend(known.filter_map(|part| {
                Some((metadata.log_of(&topic.name, part.partition_index).ok()?, part.offset))
            }));
        }
    }

    offsets_answered(metadata, replicas, coordinators, step, number, Verdict::Stored);
}

fn offset_questions(
    metadata: &Metadata,
    replicas: &mut Replicas,
    coordinators: &mut Coordinators,
    step: &mut StepContext,
    request: &Api,
) -> Result<Vec<(String, ShareStateRequest)>, ErrorCode> {
    let groups = &mut coordinators.groups;
    let image = metadata.image();
    Ok(match request {
        Api::DescribeShareGroupOffsets(r) => {
            let exists = |id: &&String| {
                matches!(
                    groups.check_empty_share_group(id),
                    Ok(()) | Err(ErrorCode::NON_EMPTY_GROUP)
                )
            };

            r.groups
                .iter()
                .map(|group| &group.group_id)
                .filter(exists)
                .map(|id| (id.clone(), ShareStateRequest::Describe))
                .collect()
        }
        Api::DeleteGroups(r) => {
            let empty =
                r.groups_names.iter().filter(|id| groups.check_empty_share_group(id).is_ok());
            empty.map(|id| (id.clone(), ShareStateRequest::Delete(None))).collect()
        }
        Api::DeleteShareGroupOffsets(r) => {
            groups.check_empty_share_group(&r.group_id)?;
            let topics =
                r.topics.iter().filter_map(|asked| Some(image.topic(&asked.topic_name)?.id));
            vec![(r.group_id.clone(), ShareStateRequest::Delete(Some(topics.collect())))]
        }
        Api::AlterShareGroupOffsets(r) => {
            metadata.check_consumer_groups().map_err(|(code, _)| code)?;
            let created = groups.need_empty_share_group(step.now, &r.group_id)?;
            let (starts, _) = offset_requests::altered(image, r);
            decisions::carry_out(
                metadata,
                replicas,
                coordinators,
                step,
                StateTopic::GroupOffsets,
                created,
            );
            vec![(r.group_id.clone(), ShareStateRequest::Reset(starts))]
        }
        other => panic!("{} is not about offsets of share groups", other.key()),
    })
}

fn list_ends(metadata: &Metadata, logs: &[LogId]) -> ListOffsetsRequest {
    let latest = |log: &LogId| ListOffsetsPartition {
        partition_index: log.partition,
        timestamp: -1,
        ..Default::default()
    };

    let topics = logs.chunk_by(|a, b| a.topic == b.topic).filter_map(|same| {
        Some(ListOffsetsTopic {
            name: metadata.image().topic_by_id(same[0].topic)?.name.clone(),
            partitions: same.iter().map(latest).collect(),
        })
    });

    ListOffsetsRequest { replica_id: -1, topics: topics.collect(), ..Default::default() }
}

fn answer_offsets(
    metadata: &Metadata,
    replicas: &mut Replicas,
    coordinators: &mut Coordinators,
    step: &mut StepContext,
    to: ReplyTo,
    waiting: OffsetRequest,
) {
    let image = metadata.image();
    let groups = &coordinators.groups;
    match &waiting.request {
        Api::DescribeShareGroupOffsets(r) => {
            let access = metadata.access(&waiting.from);
            let sees = |name: &str| access.allows(Operation::Describe, ResourceType::Topic, name);
            let each = r.groups.iter().map(|asked| {
                match (asked.group_id.clone(), groups.check(&asked.group_id)) {
                    (group_id, Ok(_)) => AnsweredGroup {
                        group_id,
                        topics: waiting.described(image, asked, sees),
                        ..Default::default()
                    },
                    (group_id, Err(error_code)) => {
                        AnsweredGroup { group_id, error_code, ..Default::default() }
                    }
                }
            });

            reply(
                metadata,
                step,
                to,
                DescribeShareGroupOffsetsResponse { groups: each.collect(), throttle_time_ms: 0 }
                    .into(),
            );
        }
        Api::DeleteShareGroupOffsets(r) => {
            reply(metadata, step, to, waiting.deleted(image, r).into())
        }
        Api::AlterShareGroupOffsets(r) => {
            // The request may have created the group.
            let replies = vec![Answer {
                to,
                response: offset_requests::altered(image, r).1.into(),
                after: vec![groups.shard_of(&r.group_id)],
            }];

            decisions::carry_out(
                metadata,
                replicas,
                coordinators,
                step,
                StateTopic::GroupOffsets,
                Decision { replies, ..Decision::default() },
            );
        }
        _ => {
            let version_flags = VersionFlags::default();
            let context = RequestContext { step, to, client: &waiting.from, version_flags };
            groups::group_request(context, metadata, replicas, coordinators, waiting.request);
        }
    }
}
