//! The connection of a client: its login, the task that reads its requests, and writing its
//! responses.

pub(crate) mod close_reason;
mod disk_reads;
mod frames;
mod large_requests;
pub(crate) mod login;
pub(crate) mod outbox;
mod quota_mute;
mod read_ahead;
mod read_allowance;
mod remote_reads;
pub(crate) mod request_reader;
pub(crate) mod response_writer;
pub(crate) mod state;
pub(crate) mod timeouts;
mod transfer;
