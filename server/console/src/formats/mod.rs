//! Turns keys and values into text. Anybody who may produce chooses these bytes, and the console may
//! run inside a broker, so the depth and the size of every result are bounded.

mod avro;
mod avro_schema;
pub(crate) mod decoder;
mod internal_topics;
pub(crate) mod json;
pub(crate) mod numbers;
mod protobuf;
mod protobuf_size;
mod registry;
