//! HTTP: connections, the checks that every request passes, parameters and responses.

pub(crate) mod connections;
pub(crate) mod guards;
pub(crate) mod params;
pub(crate) mod responses;
