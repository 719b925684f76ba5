//! The lanes of the disk: each has a queue of the machine's operations, and workers that run them.

mod jobs;
pub(crate) mod owner;
pub(crate) mod queue;
mod sync_delay;
pub(crate) mod worker;
