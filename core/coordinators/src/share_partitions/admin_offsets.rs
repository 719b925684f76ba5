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
use quipu_step::authorization::refusals::refusal;
use quipu_step::share::snapshot::{ShareStateRequest, Verdict};

use crate::Coordinators;
use crate::coordinator::{Answer, Decision};
use crate::peer_requests::broker_requests::{RequestPurpose, ShareRequester};
use crate::runtime::node::{Node, Requester};
use crate::share_partitions::offset_requests::{self, OffsetRequest, OffsetStage};
use crate::share_partitions::{Alarm, Shares};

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

impl Coordinators {
    /// Begins a request that needs the share coordinator before it can be answered.
    pub(crate) fn begin_offsets(&mut self, node: &mut Node, from: &Requester, request: Api) {
        let waiting = OffsetRequest {
            to: Some(from.to),
            from: Arc::clone(&from.client),
            request,
            steps: VecDeque::new(),
            deadline: node.step.now.mono.after_ms(PATIENCE_MS),
            groups: BTreeMap::new(),
            ends: BTreeMap::new(),
        };

        self.plan_offsets(node, waiting);
    }

    /// Begins the steps that a request needs now, or answers it. A group may have become empty
    /// during the earlier ones.
    fn plan_offsets(&mut self, node: &mut Node, mut waiting: OffsetRequest) {
        let Some(to) = waiting.to else { return };
        let mut questions = match self.offset_questions(node, &waiting.request) {
            Ok(questions) => questions,
            Err(code) => {
                return node.reply(to, refusal(&waiting.request, code, code.message()));
            }
        };

        questions.retain(|(group, _)| !waiting.groups.contains_key(group));
        if questions.is_empty() {
            return self.answer_offsets(node, to, waiting);
        } else if self.shares.offset_requests.len() >= MAX_WAITING {
            let code = ErrorCode::COORDINATOR_LOAD_IN_PROGRESS;
            return node.reply(to, refusal(&waiting.request, code, "Too many such requests wait."));
        }

        waiting.groups.extend(questions.iter().map(|(group, _)| (group.clone(), Vec::new())));
        waiting.steps.extend(
            questions.into_iter().map(|(group, question)| OffsetStage::State(group, question)),
        );

        let number = self.shares.next_number();
        self.shares.offset_requests.insert(number, waiting);
        self.continue_offsets(node, number);
    }

    /// Takes the next step of a request.
    pub(crate) fn continue_offsets(&mut self, node: &mut Node, number: u64) {
        let Some(waiting) =
            self.shares.offset_requests.get(&number).filter(|_| node.metadata.is_ready())
        else {
            return;
        };

        let is_late = waiting.deadline <= node.step.now.mono;
        // At another group coordinator, members may have joined.
        let has_moved = |group: &str| self.groups.check(group).is_err();

        let is_sent = match waiting.steps.front().cloned() {
            Some(OffsetStage::State(group, _)) if is_late || has_moved(&group) => {
                let OffsetRequest { to, request, .. } =
                    self.shares.offset_requests.remove(&number).expect("it waits");
                let why = "The share coordinator has not answered; check the replicas of \
                           __share_group_state.";
                let refused = || refusal(&request, ErrorCode::COORDINATOR_NOT_AVAILABLE, why);
                return to.into_iter().for_each(|to| node.reply(to, refused()));
            }
            Some(OffsetStage::State(group, question)) => {
                let asker = ShareRequester::Operator(number);
                self.ask_share_coordinator(node, &group, question, asker)
            }
            Some(OffsetStage::Ends(leader, logs)) if !is_late => {
                let request = list_ends(node.metadata, &logs).into();
                let purpose = RequestPurpose::ShareLag(number);
                self.requests.ask_broker(node, leader, &request, None, purpose).is_some()
            }
            Some(OffsetStage::Ends(..)) | None => {
                let waiting = self.shares.offset_requests.remove(&number).expect("it waits");
                let finished = OffsetRequest { steps: Default::default(), ..waiting };
                return self.plan_offsets(node, finished);
            }
        };

        if !is_sent {
            self.offsets_answered(node, number, Verdict::Unavailable);
        }
    }

    /// Handles the share coordinator's answer to the first step.
    pub(crate) fn offsets_answered(&mut self, node: &mut Node, number: u64, verdict: Verdict) {
        let Some(waiting) = self.shares.offset_requests.get_mut(&number) else { return };
        if verdict == Verdict::Unavailable {
            let again = node.step.now.mono.after_ms(PAUSE_MS);
            return self.shares.alarms.set(Alarm::Offsets(number), again);
        }

        if let (Some(OffsetStage::State(group, question)), Verdict::Partitions(all)) =
            (waiting.steps.pop_front(), verdict)
        {
            let mut by_leader: BTreeMap<BrokerId, Vec<LogId>> = BTreeMap::new();
            for log in
                all.iter().map(|one| one.log).filter(|_| question == ShareStateRequest::Describe)
            {
                let leader = node.metadata.image().partition(log).and_then(|state| state.leader);
                leader
                    .into_iter()
                    .for_each(|leader| by_leader.entry(leader).or_default().push(log));
            }

            waiting.steps.extend(
                by_leader.into_iter().map(|(leader, logs)| OffsetStage::Ends(leader, logs)),
            );
            waiting.groups.insert(group, all);
        }

        self.continue_offsets(node, number);
    }

    /// Handles a leader's answer to the first step. Without one, the lag of its partitions is
    /// unknown.
    pub(crate) fn ends_listed(&mut self, node: &mut Node, number: u64, response: Option<Response>) {
        if let (Some(waiting), Some(Response::ListOffsets(listed))) =
            (self.shares.offset_requests.get_mut(&number), response)
        {
            for topic in &listed.topics {
                let known = topic.partitions.iter().filter(|part| part.error_code.is_none());
                waiting.ends.extend(known.filter_map(|part| {
                    Some((
                        node.metadata.log_of(&topic.name, part.partition_index).ok()?,
                        part.offset,
                    ))
                }));
            }
        }

        self.offsets_answered(node, number, Verdict::Stored);
    }

    fn offset_questions(
        &mut self,
        node: &mut Node,
        request: &Api,
    ) -> Result<Vec<(String, ShareStateRequest)>, ErrorCode> {
        let groups = &mut self.groups;
        let image = node.metadata.image();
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
                let created = groups.need_empty_share_group(node.step.now, &r.group_id)?;
                let (starts, _) = offset_requests::altered(image, r);
                self.carry_out(node, StateTopic::GroupOffsets, created);
                vec![(r.group_id.clone(), ShareStateRequest::Reset(starts))]
            }
            other => panic!("{} is not about offsets of share groups", other.key()),
        })
    }

    fn answer_offsets(&mut self, node: &mut Node, to: ReplyTo, waiting: OffsetRequest) {
        let image = node.metadata.image();
        let groups = &self.groups;
        match &waiting.request {
            Api::DescribeShareGroupOffsets(r) => {
                let access = node.metadata.access(&waiting.from);
                let sees =
                    |name: &str| access.allows(Operation::Describe, ResourceType::Topic, name);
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

                let groups = each.collect();
                node.reply(to, DescribeShareGroupOffsetsResponse { groups, throttle_time_ms: 0 });
            }
            Api::DeleteShareGroupOffsets(r) => node.reply(to, waiting.deleted(image, r)),
            Api::AlterShareGroupOffsets(r) => {
                // The request may have created the group.
                let replies = vec![Answer {
                    to,
                    response: offset_requests::altered(image, r).1.into(),
                    after: vec![groups.shard_of(&r.group_id)],
                }];

                let decision = Decision { replies, ..Decision::default() };
                self.carry_out(node, StateTopic::GroupOffsets, decision);
            }
            _ => {
                let version_flags = VersionFlags::default();
                let from = &Requester { to, client: waiting.from, version_flags };
                self.group_request(node, from, waiting.request);
            }
        }
    }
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
