//! Static members (KIP-345): after a restart, such a member gets its place back under a new member
//! id, without a rebalance if possible.

use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::join_group::JoinGroupResponse;

use super::answers::{join_refused, joined, members, sync_refused};
use super::join::Join;
use super::state::{ClassicGroup, State};
use super::subscription;
use crate::group::classic::members::Roster;
use crate::group::context::ShardContext;
use crate::group::records::{Id, StoredGroup, group_stored};
use crate::group::timers::Alarm;

impl ClassicGroup {
    /// Replaces a static member by a new one with the same instance id
    /// (`updateStaticMemberThenRebalanceOrCompleteJoin`).
    pub(crate) fn replace_static(
        &mut self,
        context: &mut ShardContext<'_>,
        join: Join,
        old: &Id,
        new: &Id,
    ) {
        let old_leader = self.roster.leader.clone();
        self.fence(context, old);
        self.roster.rename(old, new);
        self.renew_member(context, &join, new);

        let member = self.roster.members.get_mut(new).expect("it was renamed a line above");
        member.is_new = false;
        member.client_id.clone_from(&join.client_id);
        member.client_host.clone_from(&join.client_host);
        self.heard_of(context, new);
        context.note(&self.id, join.explain(format!("member {old} came back as {new}")));

        if self.state == State::Stable
            && let Some(stored) = self.kept_assignment(context, old, new)
        {
            context.record(group_stored(&self.id, &stored));
            return context.answer(join.to, self.welcome_back(&join, new, old_leader));
        }

        self.wait_for_join(context, &join, new);
        let reason = match self.state {
            State::Stable => "a static member came back with other metadata",
            // The leader may know only the old member id. Its assignment would then not include the
            // new one (KAFKA-9801).
            State::CompletingRebalance => {
                "a static member came back while its assignment was awaited"
            }
            State::PreparingRebalance | State::Empty => {
                return self.complete_join_if_all_in(context);
            }
        };
        self.prepare_rebalance(context, reason);
    }

    /// Fences the old member id: its waiting requests fail. Otherwise two clients could continue as
    /// the same member (KAFKA-8500).
    fn fence(&mut self, context: &mut ShardContext<'_>, old: &Id) {
        context.alarms.cancel(&Alarm::Session { group: self.id.clone(), member: old.clone() });
        let member = self.roster.members.get_mut(old).expect("a static member's id names a member");
        let joining = member.joining.take();
        let syncing = member.syncing.take();

        if let Some(parked) = joining {
            let answer = join_refused(old, ErrorCode::FENCED_INSTANCE_ID);
            context.release(parked, answer);
        }

        if let Some(parked) = syncing {
            context.release(parked, sync_refused(ErrorCode::FENCED_INSTANCE_ID));
        }
    }

    /// Returns the group to store, with the new member id in place of the old one and all
    /// assignments unchanged. Returns `None` if a rebalance is needed, because the selected
    /// protocol or the consumer's topics have changed. Other metadata, such as the owned
    /// partitions, differs after every restart and does not matter. (Kafka does not compare the
    /// topics. With KIP-814 it leaves that to the leader.)
    fn kept_assignment(
        &self,
        context: &ShardContext<'_>,
        old: &Id,
        new: &Id,
    ) -> Option<StoredGroup> {
        let stored = self.stored.as_ref()?;
        if self.roster.select_protocol() != self.protocol {
            return None;
        }

        if self.roster.protocol_type.as_deref() == Some(subscription::CONSUMER) {
            let before = subscription::topics(&stored.members.get(old)?.subscription);
            let after = self.roster.members[new].metadata(self.protocol.as_deref());
            if before != after.and_then(|metadata| subscription::topics(metadata)) {
                return None;
            }
        }

        let assigned = |id: &str| self.assignment(if *id == **new { old } else { id });
        let kept = self.to_store(stored.since.unwrap_or(context.now.wall), assigned);
        (group_stored(&self.id, &kept).bytes() <= context.config.max_record_bytes()).then_some(kept)
    }

    /// Returns the response to a static member that keeps its place. Before version 9, it must not
    /// become the leader under its new id, because it would send assignments that no member waits
    /// for. From version 9 on it may lead, and the response tells it to skip the assignment.
    fn welcome_back(&self, join: &Join, new: &Id, old_leader: Option<Id>) -> JoinGroupResponse {
        let answer = JoinGroupResponse { members: Vec::new(), ..joined(self, new) };
        if !join.version_flags.join_skips_assignment {
            let leader = old_leader.as_deref().unwrap_or("").to_owned();
            JoinGroupResponse { leader, ..answer }
        } else if self.roster.is_leader(new) {
            JoinGroupResponse { members: members(self), skip_assignment: true, ..answer }
        } else {
            answer
        }
    }
}

impl Roster {
    /// Returns the member id of a static member.
    pub(crate) fn of_instance(&self, instance: &str) -> Option<&Id> {
        self.statics.get(instance)
    }

    /// Checks the member id and the instance id of a request (`ClassicGroup.validateMember`).
    pub(crate) fn check(&self, id: &str, instance: Option<&str>) -> Result<(), ErrorCode> {
        if let Some(instance) = instance {
            match self.of_instance(instance) {
                None => return Err(ErrorCode::UNKNOWN_MEMBER_ID),
                Some(known) if **known != *id => return Err(ErrorCode::FENCED_INSTANCE_ID),
                Some(_) => {}
            }
        }

        if self.members.contains_key(id) { Ok(()) } else { Err(ErrorCode::UNKNOWN_MEMBER_ID) }
    }
}
