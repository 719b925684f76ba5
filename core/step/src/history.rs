//! The recent elections, ISR changes and rebalances that this broker has seen, with their reasons.
//! They are kept in memory for operators. No decision depends on them.

use std::collections::VecDeque;

use quipu_base::status::{ClusterEvent, EventKind};

/// The most bytes of the text of an event.
const TEXT_BYTES: usize = 1_000;
/// The most bytes that the line of an event has besides its text.
const OVERHEAD_BYTES: usize = 60;
/// The most bytes of the events about brokers and partitions, and of those about groups. Together
/// they fit into one string of the protocol.
const CLUSTER_BYTES: usize = 20_000;
const GROUP_BYTES: usize = 10_000;

/// The newest events. Rebalances have a bound of their own, so that they push out no elections.
#[derive(Debug, Default)]
pub struct History {
    of_cluster: Events,
    of_groups: Events,
}

#[derive(Debug, Default)]
struct Events {
    kept: VecDeque<ClusterEvent>,
    bytes: usize,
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
    pub fn events(&self) -> impl Iterator<Item = &ClusterEvent> {
        self.of_cluster.kept.iter().chain(&self.of_groups.kept)
    }
}

impl Events {
    fn push(&mut self, event: ClusterEvent, limit_bytes: usize) {
        self.bytes += line_bytes(&event);
        self.kept.push_back(event);

        while self.bytes > limit_bytes
            && let Some(oldest) = self.kept.pop_front()
        {
            self.bytes -= line_bytes(&oldest);
        }
    }
}

fn line_bytes(event: &ClusterEvent) -> usize {
    event.text.len() + OVERHEAD_BYTES
}

#[cfg(test)]
mod tests {
    use quipu_protocol::ids::Offset;
    use quipu_protocol::time::Timestamp;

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
