//! The recent events of a group, which show operators why it rebalanced.

use std::collections::VecDeque;

use quipu_protocol::quoted::quoted;
use quipu_protocol::time::{Instant, Now, Timestamp};

use super::context::ShardContext;
use super::records::Id;

/// How many events are kept for each group.
const HISTORY_KEPT: usize = 24;
/// The most bytes of an event, so that all fit into one string of the protocol.
const EVENT_BYTES: usize = 1_000;

/// The last events of a group. They are soft state, and outlast a change of its protocol.
#[derive(Debug)]
pub(crate) struct History {
    group: Id,
    /// When the rebalance in progress began, and its first causes.
    rebalance: Option<(Instant, String)>,
    events: VecDeque<(Timestamp, String)>,
}

impl History {
    pub(crate) fn new(group: Id) -> History {
        History { group, rebalance: None, events: VecDeque::new() }
    }

    /// Returns whether a rebalance has begun and not ended.
    pub(crate) fn is_rebalancing(&self) -> bool {
        self.rebalance.is_some()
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

        let plural = if members == 1 { "" } else { "s" };
        let took_ms = context.now.mono.since(began).as_millis();
        let event = format!("rebalanced to {members} member{plural} in {took_ms} ms: {causes}");
        self.note(context.now, event);

        let logged =
            self.events.back().map(|(_, event)| format!("group '{}' {event}", quoted(&self.group)));
        context.out.rebalances.extend(logged);
    }

    /// Adds an event to the history that operators can read.
    pub(crate) fn note(&mut self, now: Now, event: String) {
        if self.events.len() == HISTORY_KEPT {
            self.events.pop_front();
        }
        let (kept, rest) = event.split_at(event.floor_char_boundary(EVENT_BYTES));
        let more = if rest.is_empty() { "" } else { "..." };
        self.events.push_back((now.wall, kept.replace(char::is_control, " ") + more));
    }

    /// Returns the last events, oldest first.
    pub(crate) fn events(&self) -> impl Iterator<Item = &(Timestamp, String)> {
        self.events.iter()
    }
}
