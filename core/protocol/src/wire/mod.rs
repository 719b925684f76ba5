//! Kafka's protocol. One structure per message covers all versions; versions matter only where
//! bytes are read or written.

pub mod api;
pub mod api_versions;
pub mod by_id;
pub mod consumer_protocol;
pub mod error;
pub mod fault;
mod field;
mod field_context;
pub mod frame;
#[cfg(test)]
mod frame_tests;
pub mod messages;
mod older;
mod older_offsets;
pub mod otlp;
pub mod out;
mod protobuf;
mod reader;
pub mod records;
pub mod resource_type;
mod schema;
mod schema_rows;
mod table;
mod throttle_time;
pub mod version_flags;

pub use api::{ApiKey, Request, Response};
pub use error::ErrorCode;
pub use fault::WireError;
pub use frame::{
    RequestHeader, Unreadable, decode_request, decode_response, encode_request, encode_response,
    response_correlation_id,
};
pub use out::Out;
pub use records::Records;
pub use schema::schema_lines;
