//! The catalog of the remote storage: which objects hold which records. It is part of the metadata,
//! so an object counts once the record that names it is committed.

pub mod catalog;
pub mod changes;
pub mod forks;
pub mod lacks;
pub mod manifest_numbers;
pub mod remote_log;
mod restore_point;
pub mod segment_list;
pub mod shared_objects;
pub mod store_state;
#[cfg(test)]
mod tests;
