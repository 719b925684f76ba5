//! The history and the traffic of a broker, which it reports among its configs.

use std::fmt;

use quipu_protocol::ids::Offset;
use quipu_protocol::time::Timestamp;
use strum::{EnumString, IntoStaticStr};

/// The name of the config by which the history of a group is asked for. Each line has a time in
/// milliseconds and an event.
pub const HISTORY: &str = "quipu.history";

/// The counters of the broker's connections. The shell has them, and fills in the value.
pub const TRAFFIC: &str = "quipu.traffic";

/// What an event is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, EnumString, IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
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

impl EventKind {
    /// Returns the word for this kind.
    pub fn name(self) -> &'static str {
        self.into()
    }
}

impl ClusterEvent {
    /// Reads a line as `Display` writes it. Returns `None` if it has another form or kind.
    pub fn parse(line: &str) -> Option<ClusterEvent> {
        let mut words = line.splitn(4, ' ');
        let at = Timestamp(words.next()?.parse().ok()?);
        let position = words.next()?.parse().ok().map(Offset);
        let kind: EventKind = words.next()?.parse().ok()?;

        Some(ClusterEvent { at, position, kind, text: words.next()?.to_owned() })
    }
}

/// Formats the event as one line: the time in milliseconds, the position or `-`, the kind, the text.
impl fmt::Display for ClusterEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let position = self.position.map_or("-".to_owned(), |position| position.0.to_string());
        write!(f, "{} {position} {} {}", self.at.0, self.kind.name(), self.text)
    }
}
