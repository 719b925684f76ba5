//! Copies of logs in an object store: the objects, their names, and the work that writes, reads and
//! deletes them, over any [`ObjectStore`](store::ObjectStore).
//!
//! Invariants:
//! - An object is written once, under a key that no other attempt has.
//! - An upload succeeds only after all its bytes were read back.
//! - Every block is checked before it is served.
//! - Nothing is written or deleted under a prefix that another cluster owns.

pub mod keys;
pub mod manifest;
pub mod object;
pub mod orders;
pub mod owner;
pub mod read;
mod salvage;
pub mod segment;
pub mod store;
pub mod survey;
pub mod upload;
