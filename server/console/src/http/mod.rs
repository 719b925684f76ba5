//! HTTP: the checks that every request passes, parameters and responses.

pub(crate) mod guards;
pub(crate) mod params;
pub(crate) mod responses;
