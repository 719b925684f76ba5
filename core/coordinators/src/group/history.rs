//! The recent events of a group, which show operators why it rebalanced.

use quipu_protocol::quoted::quoted;

use super::context::{History, ShardContext};
use super::records::Id;

/// How many events are kept for each group.
const HISTORY_KEPT: usize = 24;
/// The most bytes of an event, so that all fit into one string of the protocol.
const EVENT_BYTES: usize = 1_000;

impl ShardContext<'_> {
    fn history(&mut self, group: &Id) -> &mut History {
        self.histories.entry(group.clone()).or_default()
    }

    /// Returns whether a rebalance of a group has begun and not ended.
    pub(crate) fn is_rebalancing(&self, group: &Id) -> bool {
        self.histories.get(group).is_some_and(|history| history.rebalance.is_some())
    }

    /// Notes a cause of a new rebalance, or another one of that in progress.
    pub(crate) fn rebalance_begins(&mut self, group: &Id, cause: &str) {
        let now = self.now.mono;
        match &mut self.history(group).rebalance {
            none @ None => *none = Some((now, cause.into())),
            Some((_, causes)) if causes.len() < EVENT_BYTES => causes.extend(["; ", cause]),
            Some(_) => {}
        }

        self.note(group, cause.into());
    }

    /// Logs the rebalance in progress, with its duration and its causes.
    pub(crate) fn rebalance_ends(&mut self, group: &Id, members: usize) {
        let Some((began, causes)) = self.history(group).rebalance.take() else { return };
        let plural = if members == 1 { "" } else { "s" };
        let took_ms = self.now.mono.since(began).as_millis();
        let event = format!("rebalanced to {members} member{plural} in {took_ms} ms: {causes}");
        self.note(group, event);

        let last = self.history(group).events.back();
        let logged = last.map(|(_, event)| format!("group '{}' {event}", quoted(group)));
        self.out.rebalances.extend(logged);
    }

    /// Adds an event to the history that operators can read.
    pub(crate) fn note(&mut self, group: &Id, event: String) {
        let now = self.now.wall;
        let events = &mut self.history(group).events;
        if events.len() == HISTORY_KEPT {
            events.pop_front();
        }

        let (kept, rest) = event.split_at(event.floor_char_boundary(EVENT_BYTES));
        let more = if rest.is_empty() { "" } else { "..." };
        events.push_back((now, kept.replace(char::is_control, " ") + more));
    }
}
