//! The transaction coordinator: it decides whether the transactions of each transactional id are
//! committed or aborted, as a state machine without I/O (KIP-98, KIP-360, KIP-890).
//!
//! A request handler decides records for `__transaction_state`, answers that wait until these
//! records are committed, and markers for the partitions of a transaction that ends. State changes
//! only when a record is applied. Soft state is lost when the coordinator changes: timers,
//! where ongoing transactions begin, and which markers are confirmed. A new coordinator sends the
//! markers of every transaction again that was ending.
//!
//! What the caller of [`Transactions`] must do:
//!
//! - Load, lead and resign from shards as [`crate::coordinator::Coordinator`] says. Append and
//!   apply the records of each [`Outcome`] before the next input.
//! - Write the markers of an outcome only when the log of their shard is committed up to its end at
//!   that time: until then, a failover could undo the decision. Split them by the leaders of the
//!   partitions. Report each part once with [`Transactions::markers_done`], also if a connection
//!   breaks or a leader is unknown. Drop markers that still wait when the shard is resigned from.
//! - While [`Transactions::wants_producer_id`], pass new producer ids to
//!   [`Transactions::producer_id_given`], or call [`Transactions::no_producer_ids`].
//! - Call [`Transactions::on_wake`] at [`Transactions::next_deadline`], and [`Transactions::gone`]
//!   when a connection closes.
//! - Handle InitProducerId without a transactional id, and check authorization.
//!
//! An epoch is checked before the state, so that a fenced producer learns that it is fenced,
//! whatever its successor does.

mod add_or_verify_partitions;
mod config;
mod context;
mod coordinator;
mod end;
mod error_responses;
pub(crate) mod id_filter;
mod init;
mod list;
mod producer_id_waits;
mod records;
mod requests;
mod send_markers;
mod shard;
mod state;
mod timers;

#[cfg(test)]
mod tests;

pub use config::TransactionConfig;
pub use context::Outcome;
pub use coordinator::Transactions;
pub(crate) use error_responses::init_failed;
pub use error_responses::taken_back;
pub(crate) use records::Id;
pub use shard::Markers;
pub use state::{Partitions, Producer, Verdict};
