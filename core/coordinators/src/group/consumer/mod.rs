//! Groups with the consumer protocol (KIP-848): the coordinator assigns partitions, and moves them
//! one member at a time.
//!
//! ```text
//! a member or topic changes ──► new epoch and target ──► the old owner revokes
//!                           ──► it reports that ──► the new owner gets it
//! ```
//!
//! The epoch, the members and their current assignments are stored as records. The target is not:
//! a new coordinator computes it from the current assignments. A decision applies its records at
//! once, so that its next step sees them. Applying them a second time changes nothing.

mod assignors;
pub(super) mod classic_members;
pub(super) mod describe;
pub(super) mod heartbeat;
mod migration;
mod offset_rules;
mod reconcile;
pub(super) mod records;
mod regex;
pub(super) mod state;
mod target;
