//! The cluster as one login sees it: its client, what it has last asked for, and its samples.
//!
//! A page asks the brokers only about the rows that it shows. Lists of everything are kept, and
//! asked for again the less often the longer they are.

pub(crate) mod activity;
pub(crate) mod cached;
pub(crate) mod catalog;
pub(crate) mod client;
pub(crate) mod groups;
pub(crate) mod offsets;
pub(crate) mod sampler;
pub(crate) mod samples;
pub(crate) mod series;
pub(crate) mod state;
pub(crate) mod topic_configs;
