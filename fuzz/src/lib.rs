//! Fuzz targets: they give bytes from outside to the codec, the record batches, the files on disk,
//! the objects in a bucket, the configs, logins and credentials, schemas, and a complete broker. If a target does not return, it has
//! found a bug.
//!
//! `cargo test -p quipu-fuzz` replays the committed inputs on stable Rust.
//! `cargo xtask fuzz TARGET` searches for new ones, and `cargo xtask prove` does that with every
//! target.

pub mod actions;
pub mod batch;
mod broken_claims;
pub mod bucket;
pub mod config;
pub mod disk;
pub mod frame;
pub mod jaas;
pub mod keystore;
pub mod machine;
pub mod mapping_rules;
pub mod peer;
pub mod registry;
pub mod response;
pub mod rights;
mod round_trip;
pub mod sasl;

/// A fuzz target. It accepts any bytes, and panics if a property does not hold.
pub type Target = fn(&[u8]);

/// All targets by name. The binary of a target, its folder of seeds and its folder of regressions
/// have the same name.
pub const TARGETS: &[(&str, Target)] = &[
    ("frame", frame::run),
    ("response", response::run),
    ("batch", batch::run),
    ("peer", peer::run),
    ("config", config::run),
    ("disk", disk::run),
    ("bucket", bucket::run),
    ("machine", machine::run),
    ("rights", rights::run),
    ("jaas", jaas::run),
    ("keystore", keystore::run),
    ("mapping_rules", mapping_rules::run),
    ("sasl", sasl::run),
    ("registry", registry::run),
];
