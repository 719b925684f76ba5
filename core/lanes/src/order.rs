//! What the broker orders from its lanes, and the orders that wait while a log changes its
//! directory.

use quipu_protocol::ids::{LogId, Offset};
use quipu_storage::ops::StoreOp;

/// An operation on one log, with what its end means.
#[derive(Debug)]
pub enum Order<W> {
    /// An operation that nothing waits for.
    Store(StoreOp),
    /// An append, restart or truncation, with the log's end and its number of truncations after it.
    #[expect(missing_docs, reason = "the variant describes its fields")]
    Append { op: StoreOp, end: Offset, truncations: u64 },
    /// A trim, with the new log start offset.
    Trim(StoreOp, Offset),
    /// An operation that something waits for.
    Wait(StoreOp, W),
    /// No operation: the last append has carried so many bytes from a leader.
    #[expect(missing_docs, reason = "the variant describes its fields")]
    Fetched { bytes: usize, is_in_sync: bool },
}

/// The lanes that get a checkpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Coverage {
    /// Those with changes since their last one.
    Changed,
    /// All of them, as a test of the disks needs.
    All,
}

/// An order that waits for the end of a pause.
#[derive(Debug)]
pub(crate) enum Deferred<W> {
    /// An order for the paused log.
    Order(Order<W>),
    /// A checkpoint, which must cover the orders before it.
    Checkpoint(Coverage, W),
    /// The last checkpoint.
    Close { clean: bool, who: W },
}

/// The log that is being copied to another directory.
#[derive(Debug)]
pub struct MovingLog<W> {
    pub(crate) log: LogId,
    /// The lowest offset from which on the log has changed its records, until the move has seen it.
    pub rewound_to: Option<Offset>,
    /// Set while its files must not change.
    pub(crate) pause: Option<Pause<W>>,
}

/// The orders that wait while a log is paused. To its clients, the disk only seems slow.
#[derive(Debug)]
pub(crate) struct Pause<W> {
    pub(crate) deferred: Vec<Deferred<W>>,
    /// Their size, and the part of it that came from a leader.
    pub(crate) bytes: usize,
    pub(crate) fetched_bytes: usize,
}

impl<W> Order<W> {
    fn op(&self) -> Option<&StoreOp> {
        match self {
            Order::Store(op) | Order::Append { op, .. } | Order::Wait(op, _) => Some(op),
            Order::Trim(..) | Order::Fetched { .. } => None,
        }
    }
}

impl<W> MovingLog<W> {
    /// Begins to watch a log.
    pub fn new(log: LogId) -> MovingLog<W> {
        MovingLog { log, rewound_to: None, pause: None }
    }

    /// Holds the orders for the log back, until [`Lanes::end_move`](crate::lanes::Lanes::end_move).
    pub fn pause(&mut self) {
        self.pause = Some(Pause { deferred: Vec::new(), bytes: 0, fetched_bytes: 0 });
    }

    /// Notes an order for the log. Returns it unless the log is paused.
    #[cold]
    pub(crate) fn intercept(&mut self, order: Order<W>) -> Option<Order<W>> {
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

        let without_notes = pause.deferred.drain(..).map(|deferred| match deferred {
            Deferred::Order(Order::Append { op, .. } | Order::Trim(op, _)) => {
                Deferred::Order(Order::Store(op))
            }
            other => other,
        });
        pause.deferred = without_notes.collect();
    }
}
