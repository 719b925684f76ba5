//! The rules of a classic group for its committed offsets: who may commit, which must stay, and how
//! long they are kept.

use std::collections::BTreeSet;

use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::offset_commit as oc;

use super::state::{ClassicGroup, State};
use super::subscription;
use crate::group::context::ShardContext;
use crate::group::offsets::{InUse, Since};

impl ClassicGroup {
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

    /// Returns the topics that members read (`ClassicGroup.validateOffsetDelete`).
    pub(crate) fn topics_in_use(&self) -> Result<InUse<'_>, ErrorCode> {
        if self.state == State::Empty {
            return Ok(InUse::Topics(BTreeSet::new()));
        }
        if self.roster.protocol_type.as_deref() != Some(subscription::CONSUMER) {
            return Err(ErrorCode::NON_EMPTY_GROUP);
        }

        // If a member's subscription cannot be parsed, it may include any topic.
        let subscribed = subscription::of_group(&self.roster, self.protocol.as_deref());
        Ok(subscribed.map_or(InUse::All, InUse::Topics))
    }

    /// Returns when the retention time of offsets begins
    /// (`ClassicGroup.offsetExpirationCondition`).
    pub(crate) fn retention_since(&self) -> Since<'_> {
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
}
