//! Groups with the classic protocol: the members join, their leader assigns the partitions, and
//! each member syncs its part.

pub(super) mod answers;
mod heartbeat;
pub(super) mod join;
mod leave;
pub(super) mod members;
mod offset_rules;
mod protocol_selection;
mod rebalance;
pub(super) mod state;
mod static_members;
pub(super) mod subscription;
mod sync;
