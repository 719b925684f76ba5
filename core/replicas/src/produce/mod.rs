//! Produce requests: their appends and acknowledgements.

pub(crate) mod forgotten_producers;
pub(crate) mod produce_acks;
pub(crate) mod produce_appends;
