//! The changes. Each has a form, and a function that carries it out. `routes.rs` checks the session's
//! token, the read-only mode and the confirmation before it calls that function.

mod acls;
mod balancer;
mod brokers;
mod dead_letters;
mod groups;
mod offset_plan;
pub(crate) mod outcome;
mod produce;
pub(crate) mod quotas;
mod record_deletion;
pub(crate) mod table;
mod topics;
mod transactions;
mod users;
