//! The requests of the group coordinator's APIs.

use std::collections::BTreeSet;

use quipu_base::caller::{Client, ReplyTo};
use quipu_protocol::ids::ProducerId;
use quipu_protocol::time::Now;
use quipu_protocol::wire::version_flags::VersionFlags;
use quipu_protocol::wire::{ErrorCode, Request, Response, messages as m};

use super::classic::answers::{join_refused, sync_refused};
use super::classic::join::Join;
use super::consumer::records::Kind;
use super::context::Origin;
use super::coordinator_shard::Shard;
use super::error_responses::refusal;
use super::groups::Groups;
use super::heartbeat_requests::group_of;
use super::records::Id;
use super::state::Group;
use super::{describe_list_delete, offset_reads, offsets};
use crate::coordinator::{Answer, Decision, GroupTopics};

impl Groups {
    /// Handles a request: JoinGroup, SyncGroup, Heartbeat, LeaveGroup, DescribeGroups, ListGroups,
    /// DeleteGroups, OffsetCommit, TxnOffsetCommit, OffsetFetch, OffsetDelete or one in
    /// `heartbeat_requests.rs`. Panics on any other.
    ///
    /// JoinGroup and SyncGroup may wait. Each request is answered exactly once, by this call or a
    /// later one, unless its connection is closed first.
    pub fn handle(
        &mut self,
        now: Now,
        to: impl Into<ReplyTo>,
        from: &Client,
        version_flags: VersionFlags,
        request: Request,
        topics: &dyn GroupTopics,
    ) -> Decision {
        let to = to.into();
        let mut out = Decision::default();
        let origin = Origin { now, to, from, version_flags, topics };

        if let Some(response) = self.refuse_heartbeat(&request, version_flags, &mut out) {
            out.replies.push(Answer { to, response, after: Vec::new() });
            return self.shards.decided(out);
        }

        match request {
            Request::DescribeGroups(r) => self.describe(origin, r, &mut out),
            Request::ConsumerGroupDescribe(_)
            | Request::ShareGroupDescribe(_)
            | Request::StreamsGroupDescribe(_) => {
                out.replies.push(self.describe_by_kind(to, request, topics))
            }
            Request::ListGroups(r) => self.list(origin, &r, &mut out),
            Request::DeleteGroups(r) => self.delete(origin, r, &mut out),
            Request::OffsetCommit(r) => {
                let (answer, after) = self.decide_commit(origin, r, &mut out);
                out.replies.push(Answer { to, response: answer.into(), after });
            }
            // The coordinator of the transaction has confirmed that the offsets belong to it.
            Request::TxnOffsetCommit(r) => {
                out.transaction = Some((ProducerId(r.producer_id), r.producer_epoch));
                let (answer, after) = self.decide_commit(origin, offsets::as_commit(r), &mut out);
                let response = offsets::as_txn_response(answer).into();
                out.replies.push(Answer { to, response, after });
            }
            Request::OffsetFetch(r) => self.fetch(origin, r, &mut out),
            of_one_group => match self.admit(&of_one_group) {
                Ok(shard) => self.take(shard, origin, of_one_group, &mut out),
                Err(error) => {
                    let response = while_loading(&of_one_group, error)
                        .unwrap_or_else(|| refusal(&of_one_group, error));
                    out.replies.push(Answer { to, response, after: Vec::new() });
                }
            },
        }

        self.shards.decided(out)
    }

    /// Validates a request about one group, and returns its shard if this broker leads it.
    fn admit(&self, request: &Request) -> Result<i32, ErrorCode> {
        let group_id = group_of(request);
        // Clients may commit and fetch offsets with an empty group id, for historical reasons, but
        // not join a group.
        if group_id.is_empty() {
            return Err(ErrorCode::INVALID_GROUP_ID);
        }

        if let Request::JoinGroup(r) = request {
            let allowed = self.config.min_session_timeout_ms..=self.config.max_session_timeout_ms;
            if !allowed.contains(&r.session_timeout_ms) {
                return Err(ErrorCode::INVALID_SESSION_TIMEOUT);
            }
        }

        self.shards.check(group_id)
    }

    /// Handles a request about one group in a shard that is led here.
    fn take(&mut self, shard: i32, origin: Origin<'_>, request: Request, out: &mut Decision) {
        match request {
            Request::JoinGroup(r) => self.join(shard, origin, r, out),
            Request::SyncGroup(r) => self.sync(shard, origin, r, out),
            Request::Heartbeat(r) => {
                let (groups, mut context) = self.context(shard, origin.now, out);
                let group = groups.get_mut(r.group_id.as_str());
                let error_code =
                    group.map_or(ErrorCode::UNKNOWN_MEMBER_ID, |g| match g.consumer.is_active() {
                        true => g
                            .classic_heartbeat(&mut context, &r, origin.topics)
                            .err()
                            .unwrap_or(ErrorCode::NONE),
                        false => g.classic.heartbeat(&mut context, &r),
                    });

                context.answer(
                    origin.to,
                    m::heartbeat::HeartbeatResponse { error_code, ..Default::default() },
                );
            }
            Request::LeaveGroup(r) => self.leave(shard, origin, r, out),
            Request::OffsetDelete(r) => {
                let (groups, mut context) = self.context(shard, origin.now, out);
                let group = groups.get(r.group_id.as_str());
                let answer = match group
                    .map_or(Err(ErrorCode::GROUP_ID_NOT_FOUND), Group::topics_in_use)
                {
                    Ok(in_use) => offsets::delete(&mut context, r, &in_use, origin.topics).into(),
                    Err(error) => refusal(&Request::OffsetDelete(r), error),
                };

                context.answer(origin.to, answer);
            }
            other => {
                let response = self.heartbeat_by_kind(shard, origin, other, out);
                out.replies.push(Answer { to: origin.to, response, after: vec![shard] });
            }
        }
    }

    fn join(
        &mut self,
        shard: i32,
        origin: Origin<'_>,
        request: m::join_group::JoinGroupRequest,
        out: &mut Decision,
    ) {
        let id = Id::from(request.group_id.as_str());
        let (groups, mut context) = self.context(shard, origin.now, out);
        let full = groups.len() >= context.config.max_groups_per_shard;
        if let Err(error) = may_create(groups.contains_key(&id), full, &request.member_id) {
            return context.answer(origin.to, join_refused(&request.member_id, error));
        }

        let group = groups.entry(id.clone()).or_insert_with(|| Group::new(id.clone()));
        let join = Join::new(origin.to, origin.from, origin.version_flags, request);
        if group.consumer.is_active()
            && !(group.is_empty() && group.downgrade(&mut context, origin.topics))
        {
            let answer = group.classic_join(&mut context, &join, origin.topics);
            return context.answer(
                origin.to,
                answer.unwrap_or_else(|error| join_refused(&join.member_id, error)),
            );
        }

        group.classic.join(&mut context, join);
        if out.records.is_empty() {
            self.shards.state_mut(shard).tidy(&id);
        }
    }

    fn sync(
        &mut self,
        shard: i32,
        origin: Origin<'_>,
        r: m::sync_group::SyncGroupRequest,
        out: &mut Decision,
    ) {
        let (groups, mut context) = self.context(shard, origin.now, out);
        match groups.get_mut(r.group_id.as_str()) {
            Some(group) if group.consumer.is_active() => {
                let answer = group.consumer.classic_sync(&mut context, &r, origin.topics);
                context.answer(origin.to, answer.unwrap_or_else(sync_refused));
            }
            Some(group) => group.classic.sync(&mut context, origin.to, origin.version_flags, r),
            None => context.answer(origin.to, sync_refused(ErrorCode::UNKNOWN_MEMBER_ID)),
        }
    }

    fn leave(
        &mut self,
        shard: i32,
        origin: Origin<'_>,
        request: m::leave_group::LeaveGroupRequest,
        out: &mut Decision,
    ) {
        let (groups, mut context) = self.context(shard, origin.now, out);
        let members = match groups.get_mut(request.group_id.as_str()) {
            Some(group) if group.consumer.is_active() => request
                .members
                .into_iter()
                .map(|one| group.consumer.classic_leave(&mut context, one))
                .collect(),
            Some(group) => group.classic.leave(&mut context, request.members),
            None => request.members.into_iter().map(unknown_leaver).collect(),
        };

        context.answer(
            origin.to,
            m::leave_group::LeaveGroupResponse { members, ..Default::default() },
        );

        if out.records.is_empty() {
            self.shards.state_mut(shard).tidy(&request.group_id);
        }
    }

    /// Decides an offset commit. Returns the response, and the shards that it waits for.
    fn decide_commit(
        &mut self,
        origin: Origin<'_>,
        request: m::offset_commit::OffsetCommitRequest,
        out: &mut Decision,
    ) -> (m::offset_commit::OffsetCommitResponse, Vec<i32>) {
        let in_transaction = out.transaction.is_some();
        let shard = self.shard_of(&request.group_id);
        let standing = self.shards.check(&request.group_id);
        let (groups, mut context) = self.context(shard, origin.now, out);
        let group = groups.get(request.group_id.as_str());
        let full = groups.len() >= context.config.max_groups_per_shard;
        let verdict = standing.and_then(|_| match group {
            Some(group)
                if origin.version_flags.commit_lacks_member_epoch
                    && group.consumer.has_own_member(&request.member_id) =>
            {
                Err(ErrorCode::UNSUPPORTED_VERSION)
            }
            Some(group) if group.consumer.is_active() => {
                let checked = group.consumer.check_commit(&request, in_transaction, origin.topics);
                checked.map_err(|code| match in_transaction {
                    true => origin.version_flags.txn_error(code),
                    false => code,
                })
            }
            Some(group) if in_transaction => group.classic.check_txn_commit(&request),
            Some(group) => group.classic.check_commit(&request),
            None if request.generation_id_or_member_epoch < 0 && full => {
                Err(ErrorCode::COORDINATOR_NOT_AVAILABLE)
            }
            None if request.generation_id_or_member_epoch < 0 => Ok(()),
            None if origin.version_flags.commit_tells_missing_group => {
                Err(ErrorCode::GROUP_ID_NOT_FOUND)
            }
            None => Err(ErrorCode::ILLEGAL_GENERATION),
        });

        if let (Ok(()), Some(group)) = (verdict, group) {
            group.classic.commit_is_heartbeat(&mut context, &request.member_id);
        }

        let answer = offsets::commit(&mut context, request, verdict, origin.topics);
        (answer, if standing.is_ok() { vec![shard] } else { Vec::new() })
    }

    /// Returns the state of a group's shard. If the group has uncommitted changes, adds the shard to
    /// those that the answer waits for.
    pub(super) fn look_up(
        &self,
        group_id: &str,
        after: &mut Vec<i32>,
    ) -> Result<&Shard, ErrorCode> {
        let shard = self.shards.check(group_id)?;
        let state = self.shards.state(shard);

        if !state.is_settled(group_id) && !after.contains(&shard) {
            after.push(shard);
        }
        Ok(state)
    }

    fn fetch(
        &self,
        origin: Origin<'_>,
        request: m::offset_fetch::OffsetFetchRequest,
        out: &mut Decision,
    ) {
        let mut after = BTreeSet::new();
        let mut barriers = BTreeSet::new();
        let groups = request.groups.into_iter().map(|mut of_group| {
            let asked = of_group.topics.take();
            let group_id = of_group.group_id.as_str();
            let found = self.shards.check(group_id).and_then(|shard| {
                let state = self.shards.state(shard);
                let read = offset_reads::read(state, &of_group, request.require_stable, || {
                    origin.topics.can_commit(shard)
                });

                let needs_barrier = request.require_stable
                    && offset_reads::needs_barrier(state, group_id)
                    && origin.topics.is_replicated(shard)
                    && origin.topics.can_commit(shard);

                barriers.extend(needs_barrier.then_some(shard));
                after.extend((read.must_wait || needs_barrier).then_some(shard));
                Ok((state, read.offsets?))
            });

            let (topics, error_code) = match found {
                Ok((shard, known)) => {
                    let mut topics = offsets::fetched(Some(&known), asked);
                    if request.require_stable {
                        offsets::hide_unstable(&mut topics, group_id, shard.offsets.pending());
                    }

                    (topics, ErrorCode::NONE)
                }
                Err(error) if origin.version_flags.fetch_offsets_tells_group_error => {
                    (Vec::new(), error)
                }
                // Version 1 has only errors per partition, so those are listed (KAFKA-19439).
                Err(error) => (offsets::fetched(None, asked), error),
            };

            m::offset_fetch::OffsetFetchResponseGroup {
                group_id: of_group.group_id,
                topics,
                error_code,
            }
        });

        let groups = groups.collect();
        let answer = m::offset_fetch::OffsetFetchResponse { groups, ..Default::default() };
        let after = after.into_iter().collect();
        out.records.extend(barriers.into_iter().map(|shard| (shard, offset_reads::barrier())));
        out.replies.push(Answer { to: origin.to, response: answer.into(), after });
    }

    fn describe(
        &self,
        origin: Origin<'_>,
        request: m::describe_groups::DescribeGroupsRequest,
        out: &mut Decision,
    ) {
        let mut after = Vec::new();
        let asked = request.include_authorized_operations;
        let mut look_up = |id: &str| {
            Ok(self
                .look_up(id, &mut after)?
                .groups
                .get(id)
                .filter(|g| g.consumer.kind == Kind::Consumer))
        };

        let groups = request.groups.into_iter().map(|group_id| match look_up(&group_id) {
            Ok(Some(group)) if group.consumer.is_active() => {
                let name = |id| {
                    origin
                        .topics
                        .name(id)
                        .filter(|name| origin.topics.is_visible(name))
                        .map(Into::into)
                };

                m::describe_groups::DescribedGroup {
                    group_id,
                    ..group.consumer.describe_as_classic(&self.config, &name)
                }
            }
            Ok(Some(group)) => describe_list_delete::describe(&group.classic),
            Ok(None) => describe_list_delete::describe_missing(
                group_id,
                origin.version_flags.describe_tells_missing_group,
            ),
            Err(error_code) => {
                m::describe_groups::DescribedGroup { error_code, group_id, ..Default::default() }
            }
        });

        let groups =
            groups.map(|group| describe_list_delete::with_operations(group, asked)).collect();
        let answer = m::describe_groups::DescribeGroupsResponse { groups, ..Default::default() };
        out.replies.push(Answer { to: origin.to, response: answer.into(), after });
    }

    /// Lists the groups of all shards that are led here. While one of them is loading, the list
    /// would be incomplete.
    fn list(
        &self,
        origin: Origin<'_>,
        request: &m::list_groups::ListGroupsRequest,
        out: &mut Decision,
    ) {
        let mut answer = m::list_groups::ListGroupsResponse::default();
        let mut after = Vec::new();
        if self.shards.any_loading() {
            answer.error_code = ErrorCode::COORDINATOR_LOAD_IN_PROGRESS;
        } else {
            for shard in self.shards.led() {
                let (groups, is_committed) = self.shards.state(shard).list();
                answer.groups.extend(groups);
                after.extend((!is_committed).then_some(shard));
            }
            answer.groups.retain(|group| describe_list_delete::is_listed(group, request));
        }

        out.replies.push(Answer { to: origin.to, response: answer.into(), after });
    }

    fn delete(
        &mut self,
        origin: Origin<'_>,
        request: m::delete_groups::DeleteGroupsRequest,
        out: &mut Decision,
    ) {
        let mut after = Vec::new();
        let mut results = Vec::new();
        for group_id in request.groups_names {
            let error_code = match self.shards.check(&group_id) {
                Ok(shard) => {
                    after.push(shard);
                    let (groups, mut context) = self.context(shard, origin.now, out);
                    describe_list_delete::delete(&mut context, groups.get(group_id.as_str()))
                }
                Err(error) => error,
            };

            results.push(describe_list_delete::deletion_result(group_id, error_code));
        }

        after.sort_unstable();
        after.dedup();
        let answer = m::delete_groups::DeleteGroupsResponse { results, ..Default::default() };
        out.replies.push(Answer { to: origin.to, response: Response::from(answer), after });
    }
}

/// Checks whether a JoinGroup request may continue. Only one without a member id may create a
/// group.
fn may_create(known: bool, full: bool, member_id: &str) -> Result<(), ErrorCode> {
    match (known, member_id.is_empty()) {
        (true, _) => Ok(()),
        (false, false) => Err(ErrorCode::UNKNOWN_MEMBER_ID),
        (false, true) if full => Err(ErrorCode::COORDINATOR_NOT_AVAILABLE),
        (false, true) => Ok(()),
    }
}

/// Returns the responses to use instead of COORDINATOR_LOAD_IN_PROGRESS where clients do not expect
/// that error (Kafka: `GroupCoordinator.handleSyncGroup`, `handleHeartbeat`).
///
/// A heartbeat succeeds, since the member's session starts anew after loading. A sync fails with
/// REBALANCE_IN_PROGRESS, since the rebalance in progress is lost and the member must join again.
/// The Java client would stop the consumer if a sync returned the loading error.
fn while_loading(request: &Request, error: ErrorCode) -> Option<Response> {
    match request {
        _ if error != ErrorCode::COORDINATOR_LOAD_IN_PROGRESS => None,
        Request::Heartbeat(_) => Some(m::heartbeat::HeartbeatResponse::default().into()),
        Request::SyncGroup(_) => Some(refusal(request, ErrorCode::REBALANCE_IN_PROGRESS)),
        _ => None,
    }
}

fn unknown_leaver(leaving: m::leave_group::MemberIdentity) -> m::leave_group::MemberResponse {
    m::leave_group::MemberResponse {
        member_id: leaving.member_id,
        group_instance_id: leaving.group_instance_id,
        error_code: ErrorCode::UNKNOWN_MEMBER_ID,
    }
}
