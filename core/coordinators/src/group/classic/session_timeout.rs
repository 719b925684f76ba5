//! Expels a member that has sent nothing for its session timeout.

use super::state::ClassicGroup;
use crate::group::context::ShardContext;
use crate::group::history::History;
use crate::group::records::Id;

impl ClassicGroup {
    /// Handles the session timeout of a member, or of an unused member id.
    pub(crate) fn on_session_alarm(
        &mut self,
        context: &mut ShardContext<'_>,
        history: &mut History,
        id: &Id,
    ) {
        if self.roster.pending.remove(id) {
            history.note(context.now, format!("member id {id} was never used"));
            self.complete_join_if_all_in(context, history);
        } else if let Some(member) = self.roster.members.get(id)
            && !member.waits()
        {
            let reason = format!("session timeout of {} ms", member.session_timeout_ms);
            self.remove(context, history, id, &reason);
            self.after_removal(context, history, "a member's session ended");
        }
    }
}
