//! Turns keys and values into text. Anybody who may produce chooses these bytes, and the console may
//! run inside a broker, so the depth and the size of every result are bounded.

pub(crate) mod decoder;
mod internal_topics;
pub(crate) mod numbers;
