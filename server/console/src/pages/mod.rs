//! The pages. They only read.

mod balancer;
pub(crate) mod downloads;
pub(crate) mod export;
mod group;
mod groups;
pub(crate) mod login;
mod overview;
mod overview_charts;
mod record;
mod records;
mod replica_rows;
mod replicas;
mod schemas;
mod security;
mod subject;
pub(crate) mod table;
mod topic;
mod topics;
mod transactions;
