//! The connection of a client: its login, the task that reads its requests, and writing its
//! responses.

mod disk_reads;
pub(crate) mod end;
mod frames;
pub(crate) mod login;
pub(crate) mod outbox;
mod read_ahead;
pub(crate) mod request_reader;
pub(crate) mod response_writer;
pub(crate) mod state;
