//! Copies of logs in an object store: the objects, their names, and the work that writes and reads
//! them, over any [`ObjectStore`](store::ObjectStore).
//!
//! Invariants:
//! - An object is written once, under a key that no other attempt has. Only a manifest with secrets is
//!   replaced, and replicas may store equivalent notes of an [end](ends).
//! - An upload succeeds only after all its bytes were read back.
//! - Every block is checked before it is served.
//! - No records are written under a prefix that another cluster owns.

pub mod check;
pub mod damaged;
pub mod draft;
pub mod ends;
pub mod keys;
pub mod manifest;
pub mod object;
pub mod orders;
pub mod owner;
pub mod read;
pub mod segment;
pub mod shared;
pub mod sign_of_life;
pub mod store;
pub mod upload;
