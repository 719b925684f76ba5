//! Messages and requests between brokers.

pub(super) mod broker_requests;
pub(super) mod broker_responses;
pub(super) mod forwarding;
pub(super) mod forwards;
pub(super) mod frames;
pub(super) mod messages;
pub(super) mod pending_requests;
pub(super) mod received_requests;
pub(super) mod seen_requests;
pub(super) mod silent_peers;
pub(super) mod to_controller;
