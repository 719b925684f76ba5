//! The catalog of the remote storage: which objects hold which records. It is part of the metadata,
//! so an object counts once the record that names it is committed.

pub mod changes;
pub mod manifest_numbers;
pub mod remote_log;
pub mod segment_list;
#[cfg(test)]
mod tests;
