//! Membership: the other brokers, the active controller, and the messages between brokers.

pub(super) mod active_controller;
pub(super) mod broker_lifecycle;
pub(super) mod broker_requests;
pub(super) mod clock_check;
pub(super) mod cluster_id;
pub(super) mod endpoints;
pub(super) mod fence_requests;
pub(super) mod forwarding;
mod full_followers;
pub(super) mod greetings;
pub(super) mod hand_over;
pub(super) mod incarnations;
pub(super) mod log_comparisons;
mod own_pauses;
pub(super) mod peer_messages;
pub(super) mod pending_requests;
pub(super) mod registrations;
pub(super) mod seen_requests;
pub(super) mod self_fencing;
