//! Validates the batches of producers before they are appended, like Kafka's `LogValidator` and
//! `UnifiedLog`.

mod header;
mod log_validator;
mod max_message_bytes;
mod records;
mod refused;
mod rules;
mod timestamp_bounds;

pub use log_validator::{CheckContext, check, demand};
pub use refused::{Refused, RefusedKind};
pub use rules::{
    CompressionType, DEFAULT_MAX_DECOMPRESSED_BYTES, DEFAULT_MAX_MESSAGE_BYTES,
    DEFAULT_MAX_RECORD_BYTES, DEFAULT_TIMESTAMP_AFTER_MAX_MS, Itself, NodeIdentity, Rules,
    TimestampType, TopicRules,
};

#[cfg(test)]
mod tests;
