//! Share groups as queues (KIP-932): which records a group has finished, and which member holds
//! each of the others.
//!
//! ```text
//! member ──ShareFetch──► leader of the partition ──state──► share coordinator
//!                                                         └─► __share_group_state
//! ```
//!
//! The leader has the locks. It claims the stored state, which fences all earlier leaders, and
//! stores it again before it delivers a record or confirms an acknowledgement. The members of a
//! group are in `group/`.

pub mod clamp;
pub mod coordinator;
pub(crate) mod in_flight;
pub(crate) mod records;
pub(crate) mod sessions;
#[cfg(test)]
mod tests;
