//! What the broker orders from its lanes, and the orders that wait while a log changes its
//! directory.

use quipu_protocol::ids::{LogId, Offset};
use quipu_storage::ops::StoreOp;

use crate::cleanup::deletions::Deletion;
use crate::lanes::lane::Completion;

/// An operation on one log, with what its end means.
#[derive(Debug)]
pub(crate) enum Order {
    /// An operation that nothing waits for.
    Store(StoreOp),
    /// An append, restart or truncation, with the log's end and its number of truncations after it.
    Append { op: StoreOp, end: Offset, truncations: u64 },
    /// A new log start offset.
    Trim(Offset),
    /// An operation that something waits for.
    Wait(StoreOp, Completion),
    /// No operation: the last append has carried so many bytes from a leader.
    Fetched { bytes: usize, is_in_sync: bool },
}

/// An order that waits for the end of a pause.
#[derive(Debug)]
pub(crate) enum Deferred {
    /// An order for the paused log.
    Order(Order),
    /// A checkpoint, which must cover the orders before it.
    Checkpoint(Completion),
    /// The last checkpoint.
    Close { clean: bool },
}

/// The log that is being copied to another directory.
#[derive(Debug)]
pub(crate) struct MovingLog {
    pub(crate) log: LogId,
    /// The lowest offset from which on the log has changed its records, until the move has seen it.
    pub(crate) rewound_to: Option<Offset>,
    /// Set while its files must not change.
    pub(crate) pause: Option<Pause>,
}

/// The orders that wait while a log is paused. To its clients, the disk only seems slow.
#[derive(Debug, Default)]
pub(crate) struct Pause {
    pub(crate) deferred: Vec<Deferred>,
    /// Their size, and the part of it that came from a leader.
    pub(crate) bytes: usize,
    pub(crate) fetched_bytes: usize,
}

impl Order {
    fn op(&self) -> Option<&StoreOp> {
        match self {
            Order::Store(op) | Order::Append { op, .. } | Order::Wait(op, _) => Some(op),
            Order::Trim(_) | Order::Fetched { .. } => None,
        }
    }
}

impl MovingLog {
    /// Notes an order for the log. Returns it unless the log is paused.
    #[cold]
    pub(crate) fn intercept(&mut self, order: Order) -> Option<Order> {
        if let Some(pause) = &mut self.pause {
            pause.bytes += order.op().map_or(0, StoreOp::weight);
            if let Order::Fetched { bytes, .. } = order {
                pause.fetched_bytes += bytes;
            }
            pause.deferred.push(Deferred::Order(order));
            return None;
        }

        let rewound_to = match order.op() {
            Some(StoreOp::Truncate { to, .. }) => Some(*to),
            Some(StoreOp::Restart { .. } | StoreOp::BeginCopy { .. }) => Some(Offset(-1)),
            _ => None,
        };
        self.rewound_to = self.rewound_to.into_iter().chain(rewound_to).min();
        Some(order)
    }

    /// Keeps the deferred operations, but lets their ends say nothing about the log.
    pub(crate) fn forget(&mut self) {
        let Some(pause) = &mut self.pause else { return };

        let log = self.log;
        let without_notes = pause.deferred.drain(..).map(|deferred| match deferred {
            Deferred::Order(Order::Append { op, .. }) => Deferred::Order(Order::Store(op)),
            Deferred::Order(Order::Trim(start)) => {
                Deferred::Order(Order::Store(Deletion::BelowStart(start).of(log)))
            }
            other => other,
        });
        pause.deferred = without_notes.collect();
    }
}
