//! Admin operations for a cluster of Quipu or of any other Kafka. They return values and typed
//! errors.
//!
//! Nothing here parses flags, prints, ends the process or keeps process-wide state. Each operation
//! takes a [`connection::Connection`], which holds the credentials, so one process can be logged in
//! as several users at once. The operations need a tokio runtime.

pub mod acls;
pub mod balancer;
pub mod broker_activity;
pub mod broker_reports;
pub mod brokers;
pub mod bucket;
pub mod cluster_view;
pub mod configs;
pub mod connection;
pub mod decommission;
mod direct;
pub mod elections;
pub mod envelope;
pub mod error;
pub mod filter;
pub mod group_offsets;
pub mod group_view;
pub mod groups;
pub mod hanging_transactions;
pub mod health;
pub mod lag;
pub mod log_sizes;
pub mod maintenance;
pub mod moment;
pub mod offset_reset;
pub mod offsets;
pub mod pace;
pub mod paged_metadata;
mod probe;
pub mod production;
pub mod quotas;
pub mod reassignments;
mod record_age;
pub mod record_deletion;
pub mod records;
pub mod share_groups;
pub mod topics;
pub mod transaction_abort;
pub mod transactions;
mod truncated_offsets;
pub mod users;
pub mod voters;
