//! The lanes of the disk: each has a queue of the machine's operations, and workers that run them.

pub(crate) mod queue;
mod round_syncs;
mod sync_delay;
pub(crate) mod worker;
