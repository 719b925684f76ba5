//! The recent elections, ISR changes and rebalances that this broker has seen, with their reasons.
//! They are kept in memory for operators. No decision depends on them.

use std::collections::VecDeque;
use std::fmt;

use crate::ids::Offset;
use crate::time::Timestamp;

/// The most bytes of the text of an event.
const TEXT_BYTES: usize = 1_000;
/// The most bytes that the line of an event has besides its text.
const OVERHEAD_BYTES: usize = 60;
/// The most bytes of the events about brokers and partitions, and of those about groups. Together
/// they fit into one string of the protocol.
const CLUSTER_BYTES: usize = 20_000;
const GROUP_BYTES: usize = 10_000;

/// What an event is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum EventKind {
    /// A broker has started, is stopping, or was fenced.
    Broker,
    /// A partition or the metadata quorum has another leader, or none.
    Election,
    /// The in-sync replicas or the replicas of a partition have changed.
    Isr,
    /// A group has rebalanced.
    Rebalance,
}

/// A change in the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterEvent {
    /// When this broker learned of it.
    pub at: Timestamp,
    /// The offset of the change in the metadata log. All brokers describe such a change with the
    /// same events. `None` for an event that only one broker knows.
    pub position: Option<Offset>,
    /// What it is about.
    pub kind: EventKind,
    /// What has happened, and why.
    pub text: String,
}

/// The newest events. Rebalances have a bound of their own, so that they push out no elections.
#[derive(Debug, Default)]
pub(crate) struct History {
    of_cluster: Events,
    of_groups: Events,
}

#[derive(Debug, Default)]
struct Events {
    kept: VecDeque<ClusterEvent>,
    bytes: usize,
}

impl EventKind {
    const ALL: [EventKind; 4] = [Self::Broker, Self::Election, Self::Isr, Self::Rebalance];

    /// Returns the word for this kind.
    pub fn name(self) -> &'static str {
        match self {
            EventKind::Broker => "broker",
            EventKind::Election => "election",
            EventKind::Isr => "isr",
            EventKind::Rebalance => "rebalance",
        }
    }
}

impl ClusterEvent {
    /// Reads a line as `Display` writes it. Returns `None` if it has another form or kind.
    pub fn parse(line: &str) -> Option<ClusterEvent> {
        let mut words = line.splitn(4, ' ');
        let at = Timestamp(words.next()?.parse().ok()?);
        let position = words.next()?.parse().ok().map(Offset);
        let name = words.next()?;
        let kind = EventKind::ALL.into_iter().find(|kind| kind.name() == name)?;

        Some(ClusterEvent { at, position, kind, text: words.next()?.to_owned() })
    }

    fn bytes(&self) -> usize {
        self.text.len() + OVERHEAD_BYTES
    }
}

/// Formats the event as one line: the time in milliseconds, the position or `-`, the kind, the text.
impl fmt::Display for ClusterEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let position = self.position.map_or("-".to_owned(), |position| position.0.to_string());
        write!(f, "{} {position} {} {}", self.at.0, self.kind.name(), self.text)
    }
}

impl History {
    /// Adds an event, and drops the oldest ones beyond the bound.
    pub(crate) fn note(&mut self, mut event: ClusterEvent) {
        let (kept, rest) = event.text.split_at(event.text.floor_char_boundary(TEXT_BYTES));
        let more = if rest.is_empty() { "" } else { "..." };
        event.text = kept.replace(char::is_control, " ") + more;

        match event.kind {
            EventKind::Rebalance => self.of_groups.push(event, GROUP_BYTES),
            _ => self.of_cluster.push(event, CLUSTER_BYTES),
        }
    }

    /// Returns the events about brokers and partitions, then those about groups, each oldest first.
    pub(crate) fn events(&self) -> impl Iterator<Item = &ClusterEvent> {
        self.of_cluster.kept.iter().chain(&self.of_groups.kept)
    }
}

impl Events {
    fn push(&mut self, event: ClusterEvent, limit_bytes: usize) {
        self.bytes += event.bytes();
        self.kept.push_back(event);

        while self.bytes > limit_bytes
            && let Some(oldest) = self.kept.pop_front()
        {
            self.bytes -= oldest.bytes();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(kind: EventKind, text: &str) -> ClusterEvent {
        let position = Some(Offset(i64::MIN));
        ClusterEvent { at: Timestamp(i64::MIN), position, kind, text: text.into() }
    }

    #[test]
    fn history_fits_into_a_string_and_rebalances_keep_elections() {
        let mut history = History::default();
        for _ in 0..1_000 {
            history.note(event(EventKind::Isr, "a"));
        }
        history.note(event(EventKind::Election, "the last election"));
        for _ in 0..1_000 {
            history.note(event(EventKind::Rebalance, &"é\n".repeat(5_000)));
        }

        let text: String = history.events().map(|event| format!("{event}\n")).collect();
        assert!(text.len() < i16::MAX as usize && text.contains("the last election"));

        let read: Vec<ClusterEvent> = text.lines().filter_map(ClusterEvent::parse).collect();
        assert!(read.iter().eq(history.events()));
    }
}
