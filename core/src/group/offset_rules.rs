//! The rules of a classic group for its committed offsets: who may commit, which must stay, and how
//! long they are kept.

use std::collections::BTreeSet;

use super::consumer::records::{GroupRecord, Kind};
use super::context::ShardContext;
use super::offsets::{self, InUse, Since};
use super::records::group_removed;
use super::state::{Group, State};
use super::subscription;
use crate::wire::ErrorCode;
use crate::wire::messages::offset_commit as oc;

impl Group {
    /// Checks whether the member may commit offsets in this generation
    /// (`ClassicGroup.validateOffsetCommit`).
    pub(crate) fn check_commit(&self, request: &oc::OffsetCommitRequest) -> Result<(), ErrorCode> {
        let generation = request.generation_id_or_member_epoch;
        let instance = request.group_instance_id.as_deref();
        if generation < 0 && self.state == State::Empty {
            // An administrator or a consumer without group membership may commit while the group is
            // empty.
            return Ok(());
        }
        if generation < 0 && request.member_id.is_empty() && instance.is_none() {
            return Err(ErrorCode::UNKNOWN_MEMBER_ID);
        }
        self.roster.check(&request.member_id, instance)?;
        if generation != self.generation {
            return Err(ErrorCode::ILLEGAL_GENERATION);
        }
        if self.state == State::CompletingRebalance {
            return Err(ErrorCode::REBALANCE_IN_PROGRESS);
        }
        Ok(())
    }

    /// Checks whether the member may commit offsets in a transaction. Unlike other commits, this is
    /// allowed while the group completes a rebalance, and old versions of the request do not name
    /// the member.
    pub(crate) fn check_txn_commit(
        &self,
        request: &oc::OffsetCommitRequest,
    ) -> Result<(), ErrorCode> {
        let is_nameless = request.member_id.is_empty() && request.group_instance_id.is_none();
        match self.check_commit(request) {
            Err(ErrorCode::UNKNOWN_MEMBER_ID)
                if is_nameless && request.generation_id_or_member_epoch < 0 =>
            {
                Ok(())
            }
            Err(ErrorCode::REBALANCE_IN_PROGRESS) => Ok(()),
            checked => checked,
        }
    }

    /// Renews the session of a member that commits offsets.
    pub(crate) fn commit_is_heartbeat(&self, context: &mut ShardContext<'_>, member: &str) {
        if matches!(self.state, State::Stable | State::PreparingRebalance)
            && let Some((id, _)) = self.roster.members.get_key_value(member)
        {
            self.heard_of(context, id);
        }
    }

    /// Returns the topics whose committed offsets cannot be deleted, because members read them.
    /// Fails if members may read any topic (`ClassicGroup.validateOffsetDelete`).
    pub(crate) fn topics_in_use(&self) -> Result<InUse<'_>, ErrorCode> {
        self.consumer.check_has_offsets()?;
        if self.consumer.is_active() {
            return Ok(self.consumer.subscribed().map_or(InUse::All, InUse::Topics));
        }
        if self.state == State::Empty {
            return Ok(InUse::None);
        }
        if self.roster.protocol_type.as_deref() != Some(subscription::CONSUMER) {
            return Err(ErrorCode::NON_EMPTY_GROUP);
        }
        // If a member's subscription cannot be parsed, it may include any topic.
        let subscribed = subscription::of_group(&self.roster, self.protocol.as_deref());
        Ok(subscribed.map_or(InUse::All, InUse::Topics))
    }

    /// Returns from when on the group's offsets are kept for the retention time
    /// (`ClassicGroup.offsetExpirationCondition`).
    pub(crate) fn retention_since(&self) -> Since<'_> {
        if self.consumer.is_active() {
            let emptied = self.consumer.emptied.filter(|_| self.is_empty());
            return emptied.map_or_else(
                || self.consumer.subscribed().map_or(Since::Never, Since::Commit),
                Since::Moment,
            );
        }
        if self.roster.protocol_type.is_none() {
            return Since::Commit(BTreeSet::new());
        }
        match self.state {
            State::Empty => match self.stored.as_ref().and_then(|s| s.since) {
                Some(moment) => Since::Moment(moment),
                // Brokers before Kafka 2.1 did not store this time.
                None => Since::Commit(BTreeSet::new()),
            },
            State::Stable => subscription::of_group(&self.roster, self.protocol.as_deref())
                .map_or(Since::Never, Since::Commit),
            State::PreparingRebalance | State::CompletingRebalance => Since::Never,
        }
    }

    /// Deletes expired offsets, and the group if nothing else is left of it. A share group stays
    /// until it is deleted.
    pub(crate) fn expire(&self, context: &mut ShardContext<'_>) {
        if !context.config.clock_is_trusted || self.consumer.kind == Kind::Share {
            return;
        }
        let left = offsets::expire(context, &self.id, &self.retention_since());
        let idle = self.is_empty() && self.roster.pending.is_empty();
        if !left && idle && !self.is_nothing() {
            self.delete(context);
        }
    }

    /// Deletes an empty group.
    pub(crate) fn delete(&self, context: &mut ShardContext<'_>) {
        context.record(if self.consumer.is_active() {
            GroupRecord::Epoch(None).encode(&self.id)
        } else {
            group_removed(&self.id)
        });
        if self.consumer.kind != Kind::Consumer {
            context.record(GroupRecord::Kind(Kind::Consumer).encode(&self.id));
        }
    }
}
