//! SyncGroup: stores the leader's assignment and returns each member its part.

use std::collections::BTreeMap;

use bytes::Bytes;
use quipu_base::caller::ReplyTo;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::sync_group::{SyncGroupRequest, SyncGroupRequestAssignment};
use quipu_protocol::wire::version_flags::VersionFlags;

use super::answers::{sync_refused, synced};
use super::state::{ClassicGroup, State};
use crate::group::context::ShardContext;
use crate::group::records::{Id, group_stored};

impl ClassicGroup {
    /// Handles a SyncGroup request (`classicGroupSyncToClassicGroup`).
    pub(crate) fn sync(
        &mut self,
        context: &mut ShardContext<'_>,
        to: ReplyTo,
        version_flags: VersionFlags,
        request: SyncGroupRequest,
    ) {
        let id = Id::from(request.member_id.as_str());
        // From version 5 on, the request must name the protocol (KIP-559).
        if version_flags.sync_names_protocol
            && (request.protocol_type.is_none() || request.protocol_name.is_none())
        {
            return context.answer(to, sync_refused(ErrorCode::INCONSISTENT_GROUP_PROTOCOL));
        }
        if let Err(error) = self.check_sync(&id, &request) {
            return context.answer(to, sync_refused(error));
        }

        match self.state {
            State::Empty => context.answer(to, sync_refused(ErrorCode::UNKNOWN_MEMBER_ID)),
            State::PreparingRebalance => {
                context.answer(to, sync_refused(ErrorCode::REBALANCE_IN_PROGRESS))
            }
            State::CompletingRebalance => {
                self.wait_for_sync(context, to, &id);
                if self.roster.is_leader(&id) {
                    self.assign(context, request.assignments);
                }
            }
            State::Stable => {
                self.has_synced(context, &id);
                context.answer(to, synced(self, self.assignment(&id)));
            }
        }
    }

    fn check_sync(&self, id: &Id, request: &SyncGroupRequest) -> Result<(), ErrorCode> {
        self.roster.check(id, request.group_instance_id.as_deref())?;
        if request.generation_id != self.generation {
            return Err(ErrorCode::ILLEGAL_GENERATION);
        }

        let differ = |theirs: &Option<String>, ours: &Option<String>| {
            theirs.is_some() && ours.is_some() && theirs != ours
        };
        if differ(&request.protocol_type, &self.roster.protocol_type)
            || differ(&request.protocol_name, &self.protocol)
        {
            return Err(ErrorCode::INCONSISTENT_GROUP_PROTOCOL);
        }

        Ok(())
    }

    fn wait_for_sync(&mut self, context: &mut ShardContext<'_>, to: ReplyTo, id: &Id) {
        self.has_synced(context, id);
        let parked = context.park(to, &self.id, id);
        let member = self.roster.members.get_mut(id).expect("checked by the caller");

        if let Some(earlier) = member.syncing.replace(parked) {
            // The client has given up its earlier request and sent a new one, but the earlier one
            // still needs an answer.
            context.release(earlier, sync_refused(ErrorCode::REBALANCE_IN_PROGRESS));
        }
    }

    /// Notes that a member has requested its assignment. Once all have, the sync timer is
    /// cancelled.
    fn has_synced(&mut self, context: &mut ShardContext<'_>, id: &Id) {
        self.roster.members.get_mut(id).expect("checked by the caller").owes_sync = false;
        if !self.roster.members.values().any(|m| m.owes_sync) {
            context.alarms.cancel(&self.sync_alarm());
        }
    }

    /// Stores the leader's assignment as a record, and answers all waiting members once it is
    /// committed. A member without an assignment gets an empty one, not an error.
    fn assign(
        &mut self,
        context: &mut ShardContext<'_>,
        assignments: Vec<SyncGroupRequestAssignment>,
    ) {
        let shares: BTreeMap<String, Bytes> =
            assignments.into_iter().map(|a| (a.member_id, a.assignment)).collect();
        let share = |id: &str| shares.get(id).cloned().unwrap_or_default();
        let record = group_stored(&self.id, &self.to_store(context.now.wall, share));

        if record.bytes() > context.config.max_record_bytes() {
            context.warn_too_large(
                &self.id,
                "its record with the leader's assignment",
                record.bytes(),
            );

            context.note(
                &self.id,
                format!("the assignment needs {} bytes, more than a record", record.bytes()),
            );
            self.answer_syncs(context, |_, _| sync_refused(ErrorCode::UNKNOWN_SERVER_ERROR));
            return self.prepare_rebalance(context, "the assignment is too large to be stored");
        }

        context.record(record);
        self.state = State::Stable;
        context.rebalance_ends(&self.id, self.roster.members.len());
        self.answer_syncs(context, |group, id| synced(group, share(id)));
    }
}
