//! The claims about a cluster under heavy load. They apply to plans with
//! [`Expectations`](crate::plan::costs::Expectations), in which only costs take time. Those about
//! the whole cluster are in `world/load_checks.rs`.
//!
//! `plan/draw/costs.rs` computes the deadline of B2 and the throughput of B4 from the costs of each
//! plan. B3 allows neither a leader nor the controller to change.

pub(crate) mod bounded_backlog;
pub(crate) mod metadata_does_not_wait;
pub(crate) mod syncs_in_series;
pub(crate) mod work_per_step;

/// The id and the text of a claim.
pub(crate) type Named = (&'static str, &'static str);
