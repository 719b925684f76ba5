//! Describes, alters and deletes the offsets of share groups. The group coordinator gets the
//! request, and asks the share coordinator. No member may join while offsets are changed.

use std::collections::BTreeMap;
use std::collections::VecDeque;
use std::sync::Arc;

use crate::broker::authorization::refusals::refusal;
use crate::broker::coordinators::state_topic::StateTopic;
use crate::broker::coordinators::{decisions, groups, share_state};
use crate::broker::metadata::state::Metadata;
use crate::broker::parts::Parts;
use crate::broker::peers::broker_requests;
use crate::broker::peers::pending_requests::{RequestPurpose, ShareRequester};
use crate::broker::reply::reply;
use crate::broker::request_context::RequestContext;
use crate::broker::shares::offset_requests;
use crate::broker::shares::offset_requests::{OffsetRequest, OffsetStage};
use crate::broker::shares::state::{Alarm, Shares};
use crate::broker::step_context::StepContext;
use crate::caller::ReplyTo;
use crate::coordinator::{Answer, Decision};
use crate::ids::{BrokerId, LogId};
use crate::security::acl::{Operation, ResourceType};
use crate::share::coordinator::{ShareStateRequest, Verdict};
use crate::wire::messages::describe_share_group_offsets::{
    AnsweredGroup, DescribeShareGroupOffsetsResponse,
};
use crate::wire::messages::list_offsets::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
};
use crate::wire::version_flags::VersionFlags;
use crate::wire::{ErrorCode, Request as Api, Response};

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
pub(crate) fn begin(context: RequestContext, parts: &mut Parts, request: Api) {
    let waiting = OffsetRequest {
        to: Some(context.to),
        from: Arc::clone(context.client),
        request,
        steps: VecDeque::new(),
        deadline: context.step.now.mono.after_ms(PATIENCE_MS),
        groups: BTreeMap::new(),
        ends: BTreeMap::new(),
    };

    plan_offsets(parts, context.step, waiting);
}

/// Begins the steps that a request needs now, or answers it. A group may have become empty
/// during the earlier ones.
fn plan_offsets(parts: &mut Parts, step: &mut StepContext, mut waiting: OffsetRequest) {
    let Some(to) = waiting.to else { return };
    let mut questions = match offset_questions(parts, step, &waiting.request) {
        Ok(questions) => questions,
        Err(code) => {
            return reply(
                &parts.metadata,
                step,
                to,
                refusal(&waiting.request, code, code.message()),
            );
        }
    };

    questions.retain(|(group, _)| !waiting.groups.contains_key(group));
    if questions.is_empty() {
        return answer_offsets(parts, step, to, waiting);
    } else if parts.shares.offset_requests.len() >= MAX_WAITING {
        return reply(
            &parts.metadata,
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

    let number = parts.shares.next_number();
    parts.shares.offset_requests.insert(number, waiting);
    continue_offsets(parts, step, number);
}

/// Takes the next step of a request.
pub(crate) fn continue_offsets(parts: &mut Parts, step: &mut StepContext, number: u64) {
    let Some(waiting) = parts.shares.offset_requests.get(&number).filter(|_| parts.logs.is_ready())
    else {
        return;
    };

    let is_late = waiting.deadline <= step.now.mono;
    // At another group coordinator, members may have joined.
    let has_moved = |group: &str| parts.coordinators.groups.check(group).is_err();

    match waiting.steps.front().cloned() {
        Some(OffsetStage::State(group, _)) if is_late || has_moved(&group) => {
            let OffsetRequest { to, request, .. } =
                parts.shares.offset_requests.remove(&number).expect("it waits");
            let why = "The share coordinator has not answered; check the replicas of \
                       __share_group_state.";
            to.into_iter().for_each(|to| {
                reply(
                    &parts.metadata,
                    step,
                    to,
                    refusal(&request, ErrorCode::COORDINATOR_NOT_AVAILABLE, why),
                )
            });
        }
        Some(OffsetStage::State(group, question)) => {
            if !share_state::ask_share_coordinator(
                parts,
                step,
                &group,
                question,
                ShareRequester::Operator(number),
            ) {
                offsets_answered(parts, step, number, Verdict::Unavailable);
            }
        }
        Some(OffsetStage::Ends(leader, logs)) if !is_late => {
            let request = list_ends(&parts.metadata, &logs).into();
            if broker_requests::ask_broker(
                &parts.metadata,
                &parts.lifecycle,
                &mut parts.broker_requests,
                step,
                leader,
                &request,
                RequestPurpose::ShareLag(number),
            )
            .is_err()
            {
                offsets_answered(parts, step, number, Verdict::Unavailable);
            }
        }
        Some(OffsetStage::Ends(..)) | None => {
            let waiting = parts.shares.offset_requests.remove(&number).expect("it waits");
            plan_offsets(parts, step, OffsetRequest { steps: Default::default(), ..waiting });
        }
    }
}

/// Handles the share coordinator's answer to the first step.
pub(crate) fn offsets_answered(
    parts: &mut Parts,
    step: &mut StepContext,
    number: u64,
    verdict: Verdict,
) {
    let Some(waiting) = parts.shares.offset_requests.get_mut(&number) else { return };
    if verdict == Verdict::Unavailable {
        return parts.shares.alarms.set(Alarm::Offsets(number), step.now.mono.after_ms(PAUSE_MS));
    }

    if let (Some(OffsetStage::State(group, question)), Verdict::Partitions(all)) =
        (waiting.steps.pop_front(), verdict)
    {
        let mut by_leader: BTreeMap<BrokerId, Vec<LogId>> = BTreeMap::new();
        for log in all.iter().map(|one| one.log).filter(|_| question == ShareStateRequest::Describe)
        {
            let leader = parts.metadata.image().partition(log).and_then(|state| state.leader);
            leader.into_iter().for_each(|leader| by_leader.entry(leader).or_default().push(log));
        }

        waiting
            .steps
            .extend(by_leader.into_iter().map(|(leader, logs)| OffsetStage::Ends(leader, logs)));
        waiting.groups.insert(group, all);
    }

    continue_offsets(parts, step, number);
}

/// Handles a leader's answer to the first step. Without one, the lag of its partitions is
/// unknown.
pub(crate) fn ends_listed(
    parts: &mut Parts,
    step: &mut StepContext,
    number: u64,
    response: Option<Response>,
) {
    if let (Some(waiting), Some(Response::ListOffsets(listed))) =
        (parts.shares.offset_requests.get_mut(&number), response)
    {
        for topic in &listed.topics {
            let known = topic.partitions.iter().filter(|part| part.error_code.is_none());
            waiting.ends.extend(known.filter_map(|part| {
                Some((parts.metadata.log_of(&topic.name, part.partition_index).ok()?, part.offset))
            }));
        }
    }

    offsets_answered(parts, step, number, Verdict::Stored);
}

fn offset_questions(
    parts: &mut Parts,
    step: &mut StepContext,
    request: &Api,
) -> Result<Vec<(String, ShareStateRequest)>, ErrorCode> {
    let groups = &mut parts.coordinators.groups;
    let image = parts.metadata.image();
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
            parts.metadata.check_consumer_groups().map_err(|(code, _)| code)?;
            let created = groups.need_empty_share_group(step.now, &r.group_id)?;
            let (starts, _) = offset_requests::altered(image, r);
            decisions::carry_out(parts, step, StateTopic::GroupOffsets, created);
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

fn answer_offsets(parts: &mut Parts, step: &mut StepContext, to: ReplyTo, waiting: OffsetRequest) {
    let image = parts.metadata.image();
    let groups = &parts.coordinators.groups;
    match &waiting.request {
        Api::DescribeShareGroupOffsets(r) => {
            let access = parts.metadata.access(&waiting.from);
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
                &parts.metadata,
                step,
                to,
                DescribeShareGroupOffsetsResponse { groups: each.collect(), throttle_time_ms: 0 }
                    .into(),
            );
        }
        Api::DeleteShareGroupOffsets(r) => {
            reply(&parts.metadata, step, to, waiting.deleted(image, r).into())
        }
        Api::AlterShareGroupOffsets(r) => {
            // The request may have created the group.
            let replies = vec![Answer {
                to,
                response: offset_requests::altered(image, r).1.into(),
                after: vec![groups.shard_of(&r.group_id)],
            }];

            decisions::carry_out(
                parts,
                step,
                StateTopic::GroupOffsets,
                Decision { replies, ..Decision::default() },
            );
        }
        _ => {
            let version_flags = VersionFlags::default();
            let context = RequestContext { step, to, client: &waiting.from, version_flags };
            groups::group_request(context, parts, waiting.request);
        }
    }
}
