//! Heartbeat: it keeps the session of a member alive, and tells it of a rebalance. A member that
//! has sent nothing for its session timeout is expelled.

use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::heartbeat::HeartbeatRequest;

use super::state::{ClassicGroup, State};
use crate::group::context::ShardContext;
use crate::group::records::Id;

impl ClassicGroup {
    /// Handles a heartbeat (`classicGroupHeartbeatToClassicGroup`). During a rebalance, the error
    /// tells the member to join again. While the leader's assignment is awaited, there is no error:
    /// the member has already joined.
    pub(crate) fn heartbeat(
        &mut self,
        context: &mut ShardContext<'_>,
        request: &HeartbeatRequest,
    ) -> ErrorCode {
        let id = Id::from(request.member_id.as_str());
        if let Err(error) = self.roster.check(&id, request.group_instance_id.as_deref()) {
            return error;
        }
        if request.generation_id != self.generation {
            return ErrorCode::ILLEGAL_GENERATION;
        }

        self.heard_of(context, &id);
        match self.state {
            State::Empty => ErrorCode::UNKNOWN_MEMBER_ID,
            State::PreparingRebalance => ErrorCode::REBALANCE_IN_PROGRESS,
            State::CompletingRebalance | State::Stable => ErrorCode::NONE,
        }
    }

    /// Handles the session timeout of a member, or of an unused member id.
    pub(crate) fn on_session_alarm(&mut self, context: &mut ShardContext<'_>, id: &Id) {
        if self.roster.pending.remove(id) {
            context.note(&self.id, format!("member id {id} was never used"));
            self.complete_join_if_all_in(context);
        } else if let Some(member) = self.roster.members.get(id)
            && !member.waits()
        {
            let reason = format!("session timeout of {} ms", member.session_timeout_ms);
            self.remove(context, id, &reason);
            self.rebalance(context, "a member's session ended");
        }
    }
}
