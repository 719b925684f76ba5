//! The balancer in the active controller.
//!
//! ```text
//! reports of disks and sizes ─► a round: scan the partitions, plan ─► a queue ─► reassignments
//! ```
//!
//! A step does a bounded part of that. A new controller has only the metadata, and plans again.
//!
//! A plan is not stored, because sizes change and it would be stale. Only the moves in progress,
//! drains, maintenance and the choices of operators are records.

pub(crate) mod commands;
mod drain_room;
mod leader_turns;
mod moves;
pub(crate) mod reports;
mod rounds;
mod standings;
pub(crate) mod state;
pub(crate) mod status;
pub(crate) mod tick;
mod trouble;
