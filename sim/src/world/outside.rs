//! The part of a world that is lent to a client while it handles an event.

use super::event::Event;
use super::event_queue::EventQueue;
use super::network::Network;
use crate::history::History;
use crate::trace::Trace;

/// The part of the world that a client acts upon.
pub struct Outside<'a> {
    /// The planned events.
    pub queue: &'a mut EventQueue<Event>,
    /// The network.
    pub network: &'a mut Network,
    /// The history of the run.
    pub history: &'a mut History,
    /// The trace of the run.
    pub trace: &'a mut Trace,
    /// Whether the load continues. If not, clients only finish what they have begun.
    pub loading: bool,
    /// The factor by which clients wait longer between their actions than planned.
    pub ease: u64,
    /// The number of brokers.
    pub servers: usize,
}
