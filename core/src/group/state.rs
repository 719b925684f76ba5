//! One consumer group: its stored state and its current membership.

use std::collections::VecDeque;

use bytes::Bytes;

use super::consumer::records::Kind;
use super::consumer::state::ConsumerGroup;
use super::context::ShardContext;
use super::members::{Member, Roster};
use super::records::{Id, StoredGroup, StoredMember};
use super::timers::Alarm;
use crate::quoted::quoted;
use crate::time::{Instant, Now, Timestamp};

/// How many events are kept for each group.
const HISTORY_KEPT: usize = 24;
/// The most bytes of an event, so that all fit into one string of the protocol.
const EVENT_BYTES: usize = 1_000;

/// The state of a group (Kafka: `ClassicGroupState`). A group that does not exist is Dead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum State {
    /// The group has no members.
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
        match self {
            State::Empty => "Empty",
            State::PreparingRebalance => "PreparingRebalance",
            State::CompletingRebalance => "CompletingRebalance",
            State::Stable => "Stable",
        }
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

/// A group. `stored` is hard state: it results from the log, and only `apply` changes it. All other
/// fields are soft state, which is rebuilt from `stored` after a failover.
#[derive(Debug)]
pub(crate) struct Group {
    pub id: Id,
    /// The last record about the group.
    pub stored: Option<StoredGroup>,
    pub state: State,
    pub initial: Option<Initial>,
    pub generation: i32,
    pub protocol: Option<String>,
    pub roster: Roster,
    /// If this is active, the fields above are those of an empty group.
    pub consumer: ConsumerGroup,
    /// When the rebalance in progress began, and its first causes.
    pub rebalance: Option<(Instant, String)>,
    history: VecDeque<(Timestamp, String)>,
}

impl Group {
    pub(crate) fn new(id: Id) -> Group {
        Group {
            id,
            stored: None,
            state: State::Empty,
            initial: None,
            generation: 0,
            protocol: None,
            roster: Roster::default(),
            consumer: ConsumerGroup::default(),
            rebalance: None,
            history: VecDeque::new(),
        }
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

    /// Resets the classic part of a deleted or upgraded group. Its history stays.
    pub(crate) fn start_over(&mut self) {
        let old = std::mem::replace(self, Group::new(self.id.clone()));
        self.history = old.history;
        self.consumer = old.consumer;
        self.rebalance = old.rebalance;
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

    /// Returns whether the group has no state that is worth keeping, apart from committed offsets.
    pub(crate) fn is_nothing(&self) -> bool {
        self.stored.is_none()
            && !self.consumer.is_active()
            && self.consumer.kind == Kind::Consumer
            && self.is_empty()
            && self.roster.pending.is_empty()
    }

    /// Returns whether the group has no members of either protocol.
    pub(crate) fn is_empty(&self) -> bool {
        self.state == State::Empty && self.consumer.members.is_empty()
    }

    /// Notes a cause of a new rebalance, or another one of that in progress.
    pub(crate) fn rebalance_begins(&mut self, now: Now, cause: &str) {
        match &mut self.rebalance {
            None => self.rebalance = Some((now.mono, cause.into())),
            Some((_, causes)) if causes.len() < EVENT_BYTES => causes.extend(["; ", cause]),
            Some(_) => {}
        }
        self.note(now, cause.into());
    }

    /// Logs the rebalance in progress, with its duration and its causes.
    pub(crate) fn rebalance_ends(&mut self, context: &mut ShardContext<'_>, members: usize) {
        let Some((began, causes)) = self.rebalance.take() else { return };
        self.note(
            context.now,
            format!(
                "rebalanced to {members} member{} in {} ms: {causes}",
                if members == 1 { "" } else { "s" },
                context.now.mono.since(began).as_millis()
            ),
        );
        context.out.rebalances.extend(
            self.history.back().map(|(_, event)| format!("group '{}' {event}", quoted(&self.id))),
        );
    }

    /// Adds an event to the history that operators can read.
    pub(crate) fn note(&mut self, now: Now, event: String) {
        if self.history.len() == HISTORY_KEPT {
            self.history.pop_front();
        }
        let (kept, rest) = event.split_at(event.floor_char_boundary(EVENT_BYTES));
        let more = if rest.is_empty() { "" } else { "..." };
        self.history.push_back((now.wall, kept.replace(char::is_control, " ") + more));
    }

    /// Returns the last events, oldest first.
    pub(crate) fn history(&self) -> impl Iterator<Item = &(Timestamp, String)> {
        self.history.iter()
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
        is_new: false,
        joining: None,
        syncing: None,
        owes_sync: false,
    }
}
