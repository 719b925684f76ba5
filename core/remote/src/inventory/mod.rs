//! What a store has, compared in both directions with what a manifest names. Sweeps and restores begin
//! with that.

pub(crate) mod candidates;
pub(crate) mod listing;
pub(crate) mod manifests;
