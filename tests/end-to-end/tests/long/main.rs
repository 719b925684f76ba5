//! Tests that take minutes. Run one at a time, as in
//! `cargo test --workspace --test long -- chaos:: --nocapture`.

mod chaos;
mod failover;
mod many_connections;
mod upgrade;
