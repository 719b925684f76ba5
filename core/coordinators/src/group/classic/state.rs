//! The state of a classic group: its stored generation and its current membership.

use bytes::Bytes;
use quipu_protocol::time::Timestamp;

use super::members::{Member, Roster};
use crate::group::context::ShardContext;
use crate::group::records::{Id, StoredGroup, StoredMember};
use crate::group::timers::Alarm;

/// The state of a group (Kafka: `ClassicGroupState`). A group that does not exist is Dead.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, strum::IntoStaticStr)]
pub(crate) enum State {
    /// The group has no members.
    #[default]
    Empty,
    /// Members are joining.
    PreparingRebalance,
    /// All members have joined, and wait for the leader's assignment.
    CompletingRebalance,
    /// The assignment is decided.
    Stable,
}

impl State {
    /// Returns the name as in Kafka.
    pub(crate) fn name(self) -> &'static str {
        self.into()
    }
}

/// The first rebalance of an empty group, which is delayed to let more members join.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Initial {
    /// How much longer the delay may be extended.
    pub remaining_ms: i32,
    /// Whether a member has joined since the timer was set.
    pub extend: bool,
}

/// A group with the classic protocol (Kafka: `ClassicGroup`). `stored` is hard state: it results
/// from the log. The other fields are soft state, which is rebuilt from it after a failover.
#[derive(Debug, Default)]
pub(crate) struct ClassicGroup {
    pub id: Id,
    /// The generation that was stored last.
    pub stored: Option<StoredGroup>,
    pub state: State,
    pub(super) initial: Option<Initial>,
    pub generation: i32,
    pub protocol: Option<String>,
    pub roster: Roster,
}

impl ClassicGroup {
    pub(crate) fn new(id: Id) -> ClassicGroup {
        ClassicGroup { id, ..ClassicGroup::default() }
    }

    /// Forgets a group that was deleted, or upgraded to the consumer protocol.
    pub(crate) fn start_over(&mut self) {
        *self = ClassicGroup::new(self.id.clone());
    }

    /// Restores the state from the stored generation after loading. All members get a new session.
    pub(crate) fn resume(&mut self, context: &mut ShardContext<'_>) {
        let Some(stored) = &self.stored else { return };
        self.generation = stored.generation;
        self.protocol = stored.protocol.clone();
        self.roster = Roster::default();
        self.roster.protocol_type = stored.protocol_type.clone();
        self.state = if stored.members.is_empty() { State::Empty } else { State::Stable };

        let protocol = stored.protocol.clone().unwrap_or_default();
        let protocol_type = stored.protocol_type.clone().unwrap_or_default();
        for (id, member) in &stored.members {
            let doubled =
                member.instance.as_deref().is_some_and(|i| self.roster.of_instance(i).is_some());
            if !doubled {
                self.roster.add(id.clone(), resumed(member, &protocol), &protocol_type);
                let alarm = Alarm::Session { group: self.id.clone(), member: id.clone() };
                context.alarm(alarm, member.session_timeout_ms);
            }
        }

        // `add` has made the first member the leader. The stored leader takes its place, if it is
        // still a member.
        let leads = stored.leader.clone().filter(|id| self.roster.members.contains_key(id));
        self.roster.leader = leads.or(self.roster.leader.take());
    }

    /// Returns the group as it should be stored, with the assignment of each member.
    pub(crate) fn to_store(
        &self,
        since: Timestamp,
        assigned: impl Fn(&str) -> Bytes,
    ) -> StoredGroup {
        let members = self.roster.members.iter().map(|(id, member)| {
            let subscription =
                member.metadata(self.protocol.as_deref()).cloned().unwrap_or_default();
            let stored = StoredMember {
                instance: member.instance.clone(),
                client_id: member.client_id.clone(),
                client_host: member.client_host.clone(),
                rebalance_timeout_ms: member.rebalance_timeout_ms,
                session_timeout_ms: member.session_timeout_ms,
                subscription,
                assignment: assigned(id),
            };

            (id.clone(), stored)
        });

        StoredGroup {
            protocol_type: self.roster.protocol_type.clone(),
            generation: self.generation,
            protocol: self.protocol.clone(),
            leader: self.roster.leader.clone(),
            since: Some(since),
            members: members.collect(),
        }
    }

    /// Returns the assignment of a member in the stored generation.
    pub(crate) fn assignment(&self, member: &str) -> Bytes {
        let stored = self.stored.as_ref().and_then(|s| s.members.get(member));
        stored.map(|m| m.assignment.clone()).unwrap_or_default()
    }

    /// Renews the session of a member.
    pub(crate) fn heard_of(&self, context: &mut ShardContext<'_>, member: &Id) {
        if let Some(known) = self.roster.members.get(member) {
            let alarm = Alarm::Session { group: self.id.clone(), member: member.clone() };
            context.alarm(alarm, known.session_timeout_ms);
        }
    }
}

/// Returns a stored member in its state after loading.
fn resumed(stored: &StoredMember, protocol: &str) -> Member {
    Member {
        instance: stored.instance.clone(),
        client_id: stored.client_id.clone(),
        client_host: stored.client_host.clone(),
        rebalance_timeout_ms: stored.rebalance_timeout_ms,
        session_timeout_ms: stored.session_timeout_ms,
        protocols: vec![(protocol.to_owned(), stored.subscription.clone())],
        ..Member::default()
    }
}
