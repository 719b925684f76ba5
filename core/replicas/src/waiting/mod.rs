//! Requests that wait for the disk or for the followers.

pub(crate) mod completion;
pub(crate) mod delayed_answers;
pub(crate) mod offset_lookups;
pub(crate) mod timeouts;
