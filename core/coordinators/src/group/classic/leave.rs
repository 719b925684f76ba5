//! LeaveGroup: members leave, or an operator removes them.

use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::leave_group::{MemberIdentity, MemberResponse};

use super::state::ClassicGroup;
use crate::group::context::ShardContext;
use crate::group::records::Id;
use crate::group::timers::Alarm;

impl ClassicGroup {
    /// Removes several members, then rebalances once (`classicGroupLeaveToClassicGroup`).
    pub(crate) fn leave(
        &mut self,
        context: &mut ShardContext<'_>,
        leaving: Vec<MemberIdentity>,
    ) -> Vec<MemberResponse> {
        let before = self.roster.members.len();
        let answers: Vec<MemberResponse> =
            leaving.into_iter().map(|identity| self.leave_one(context, identity)).collect();

        if self.roster.members.len() < before {
            self.rebalance(context, "members left");
        } else if answers.iter().any(|a| a.error_code == ErrorCode::NONE) {
            self.complete_join_if_all_in(context);
        }

        answers
    }

    fn leave_one(
        &mut self,
        context: &mut ShardContext<'_>,
        leaving: MemberIdentity,
    ) -> MemberResponse {
        let error_code = match self.who_leaves(&leaving) {
            Ok(id) => {
                let reason = leaving.reason.as_deref().unwrap_or("LeaveGroup");
                if self.roster.pending.remove(&id) {
                    context.alarms.cancel(&Alarm::Session { group: self.id.clone(), member: id });
                } else {
                    self.remove(context, &id, &reason[..reason.floor_char_boundary(255)]);
                }
                ErrorCode::NONE
            }
            Err(error) => error,
        };

        let MemberIdentity { member_id, group_instance_id, .. } = leaving;
        MemberResponse { member_id, group_instance_id, error_code }
    }

    /// Returns the id of the leaving member. An administrator may identify a static member by its
    /// instance id alone; all others must send the member id.
    fn who_leaves(&self, leaving: &MemberIdentity) -> Result<Id, ErrorCode> {
        let instance = leaving.group_instance_id.as_deref();
        if leaving.member_id.is_empty() {
            let of_instance = instance.and_then(|i| self.roster.of_instance(i));
            return of_instance.cloned().ok_or(ErrorCode::UNKNOWN_MEMBER_ID);
        }

        let id = Id::from(leaving.member_id.as_str());
        if !self.roster.pending.contains(&id) {
            self.roster.check(&id, instance)?;
        }
        Ok(id)
    }
}
