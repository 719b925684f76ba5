//! The requests that coordinators and partition leaders send to each other.

pub(crate) mod broker_requests;
pub(crate) mod broker_responses;
