//! The topic with the schemas: reading it to its end, and writing to it in transactions.

pub(crate) mod calls;
mod checks;
mod fetching;
pub(crate) mod reader;
mod reserved_ids;
mod transaction;
pub(crate) mod writer;
