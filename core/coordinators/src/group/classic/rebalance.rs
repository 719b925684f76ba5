//! Rebalances: how long the group waits for its members, and how the next generation begins.

use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::sync_group::SyncGroupResponse;

use super::answers::{join_refused, joined, sync_refused};
use super::members::Member;
use super::state::{ClassicGroup, Initial, State};
use crate::group::context::ShardContext;
use crate::group::records::{Id, group_stored};
use crate::group::timers::Alarm;

impl ClassicGroup {
    /// Starts a rebalance, or completes the one in progress if possible
    /// (`maybePrepareRebalanceOrCompleteJoin`).
    pub(crate) fn rebalance(&mut self, context: &mut ShardContext<'_>, reason: &str) {
        if self.state == State::PreparingRebalance {
            self.complete_join_if_all_in(context);
        } else {
            self.prepare_rebalance(context, reason);
        }
    }

    /// Starts a rebalance. From now on, members must join again.
    pub(crate) fn prepare_rebalance(&mut self, context: &mut ShardContext<'_>, reason: &str) {
        // A member that has joined or left is the more exact cause.
        if !context.is_rebalancing(&self.id) {
            context.rebalance_begins(&self.id, reason);
        }

        if self.state == State::CompletingRebalance {
            self.answer_syncs(context, |_, _| sync_refused(ErrorCode::REBALANCE_IN_PROGRESS));
        }

        for member in self.roster.members.values_mut() {
            member.owes_sync = false;
        }

        context.alarms.cancel(&self.sync_alarm());
        let was_empty = self.state == State::Empty;
        self.state = State::PreparingRebalance;

        if was_empty {
            self.begin_initial(context);
        } else if self.roster.all_joined() {
            self.complete_join(context);
        } else {
            context.alarm(self.join_alarm(), self.roster.rebalance_timeout_ms());
        }
    }

    /// Delays the first rebalance of an empty group. More members are likely to join soon, and each
    /// would cause another rebalance.
    fn begin_initial(&mut self, context: &mut ShardContext<'_>) {
        let delay_ms = context.config.initial_rebalance_delay_ms.max(0);
        let remaining_ms = self.roster.rebalance_timeout_ms().saturating_sub(delay_ms).max(0);
        if delay_ms == 0 {
            self.complete_join(context);
        } else {
            self.initial = Some(Initial { remaining_ms, extend: false });
            context.alarm(self.join_alarm(), delay_ms);
        }
    }

    /// Handles the end of the join time.
    pub(crate) fn on_join_alarm(&mut self, context: &mut ShardContext<'_>) {
        if self.state != State::PreparingRebalance {
            return;
        }

        match &mut self.initial {
            Some(initial) if initial.extend && initial.remaining_ms > 0 => {
                let delay_ms = context.config.initial_rebalance_delay_ms.min(initial.remaining_ms);
                *initial = Initial { remaining_ms: initial.remaining_ms - delay_ms, extend: false };
                context.alarm(self.join_alarm(), delay_ms);
            }
            _ => self.complete_join(context),
        }
    }

    /// Completes the join phase if all members have joined, but not before the initial delay is
    /// over.
    pub(crate) fn complete_join_if_all_in(&mut self, context: &mut ShardContext<'_>) {
        if self.state == State::PreparingRebalance
            && self.initial.is_none()
            && self.roster.all_joined()
        {
            self.complete_join(context);
        }
    }

    /// Completes the join phase. Members that have not joined are removed, except static ones,
    /// which stay until their sessions time out.
    fn complete_join(&mut self, context: &mut ShardContext<'_>) {
        context.alarms.cancel(&self.join_alarm());
        self.initial = None;
        let absent = |m: &Member| m.joining.is_none() && m.instance.is_none();
        let late: Vec<Id> = self
            .roster
            .members
            .iter()
            .filter(|(_, m)| absent(m))
            .map(|(id, _)| id.clone())
            .collect();

        for id in late {
            self.remove(context, &id, "did not rejoin within the rebalance timeout");
        }

        if self.roster.members.is_empty() {
            self.become_empty(context);
        } else if self.elect() {
            self.begin_generation(context);
        } else {
            // The group has only static members, and none has joined. Wait until one joins or their
            // sessions time out.
            context.alarm(self.join_alarm(), self.roster.rebalance_timeout_ms().max(1));
        }
    }

    /// Makes sure that the leader is a member that has joined. Returns false if none has.
    fn elect(&mut self) -> bool {
        let joined = |id: &Id| self.roster.members.get(id).is_some_and(|m| m.joining.is_some());
        if !self.roster.leader.as_ref().is_some_and(joined) {
            let Some(leader) = self.roster.members.keys().find(|id| joined(id)) else {
                return false;
            };
            self.roster.leader = Some(leader.clone());
        }

        true
    }

    fn become_empty(&mut self, context: &mut ShardContext<'_>) {
        self.next_generation();
        self.protocol = None;
        self.state = State::Empty;
        context.rebalance_ends(&self.id, 0);
        let stored = self.to_store(context.now.wall, |_| Default::default());
        context.record(group_stored(&self.id, &stored));
    }

    fn begin_generation(&mut self, context: &mut ShardContext<'_>) {
        self.next_generation();
        self.protocol = self.roster.select_protocol();
        assert!(
            self.protocol.is_some(),
            "a member is let in only if it shares a protocol with all others"
        );
        self.state = State::CompletingRebalance;

        let ids: Vec<Id> = self.roster.members.keys().cloned().collect();
        for id in &ids {
            let member = self.roster.members.get_mut(id).expect("its key was just listed");
            member.is_new = false;
            member.owes_sync = true;
            if let Some(parked) = member.joining.take() {
                context.release(parked, joined(self, id));
                self.heard_of(context, id);
            }
        }

        context.alarm(self.sync_alarm(), self.roster.rebalance_timeout_ms());
    }

    fn next_generation(&mut self) {
        // On the wire, a negative generation means "none", so after the largest one the count
        // starts again at 0.
        self.generation = self.generation.checked_add(1).unwrap_or(0);
    }

    /// Handles the end of the sync time: removes the members that have not requested their
    /// assignment (KAFKA-12890).
    pub(crate) fn on_sync_alarm(&mut self, context: &mut ShardContext<'_>) {
        if !matches!(self.state, State::CompletingRebalance | State::Stable) {
            return;
        }

        let owing = self.roster.members.iter().filter(|(_, m)| m.owes_sync);
        let owing: Vec<Id> = owing.map(|(id, _)| id.clone()).collect();
        if !owing.is_empty() {
            for id in &owing {
                self.remove(context, id, "did not sync within the rebalance timeout");
            }
            self.prepare_rebalance(context, "members did not sync");
        }
    }

    /// Removes a member. Its waiting requests are answered with UNKNOWN_MEMBER_ID, so that it joins
    /// again if it is alive.
    pub(crate) fn remove(&mut self, context: &mut ShardContext<'_>, id: &Id, reason: &str) {
        context.alarms.cancel(&Alarm::Session { group: self.id.clone(), member: id.clone() });
        let Some(member) = self.roster.remove(id) else { return };
        context.rebalance_begins(&self.id, &format!("member {id} left: {reason}"));

        if let Some(parked) = member.joining {
            let answer = join_refused("", ErrorCode::UNKNOWN_MEMBER_ID);
            context.release(parked, answer);
        }

        if let Some(parked) = member.syncing {
            context.release(parked, sync_refused(ErrorCode::UNKNOWN_MEMBER_ID));
        }
    }

    /// Answers all waiting SyncGroup requests, and renews the sessions of their members.
    pub(crate) fn answer_syncs(
        &mut self,
        context: &mut ShardContext<'_>,
        response: impl Fn(&ClassicGroup, &Id) -> SyncGroupResponse,
    ) {
        let waiting = self.roster.members.iter().filter(|(_, m)| m.syncing.is_some());
        let waiting: Vec<Id> = waiting.map(|(id, _)| id.clone()).collect();
        for id in &waiting {
            let member = self.roster.members.get_mut(id).expect("its key was just listed");
            if let Some(parked) = member.syncing.take() {
                context.release(parked, response(self, id));
                self.heard_of(context, id);
            }
        }
    }

    pub(crate) fn join_alarm(&self) -> Alarm {
        Alarm::Join { group: self.id.clone() }
    }

    pub(crate) fn sync_alarm(&self) -> Alarm {
        Alarm::Sync { group: self.id.clone() }
    }
}
