//! The reasons to refuse a batch, with the error codes that Kafka's clients know.

/// The refusal of a batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refused {
    /// The kind of error.
    pub kind: RefusedKind,
    /// The error message for the user of the client.
    pub message: String,
    /// The invalid records by index within the batch (KIP-467). The Java client fails only these
    /// records. Empty if the whole batch is refused.
    pub record_errors: Vec<(i32, Option<String>)>,
}

impl Refused {
    /// Refuses a batch as a whole.
    pub fn batch(kind: RefusedKind, message: impl Into<String>) -> Refused {
        Refused { kind, message: message.into(), record_errors: Vec::new() }
    }

    /// Returns the error code for the response.
    pub fn code(&self) -> i16 {
        self.kind as i16
    }
}

/// The error codes with which batches are refused (`org.apache.kafka.common.protocol.Errors`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RefusedKind {
    /// CORRUPT_MESSAGE: the checksum or the length does not match the bytes. A retry may help.
    CorruptMessage = 2,
    /// MESSAGE_TOO_LARGE: the batch is too large. The Java client splits it and sends the parts.
    MessageTooLarge = 10,
    /// INVALID_TIMESTAMP: a timestamp is out of the topic's bounds, or of a type that only the
    /// broker sets.
    InvalidTimestamp = 32,
    /// UNSUPPORTED_COMPRESSION_TYPE: the codec does not exist, or the version of the request does
    /// not allow it.
    UnsupportedCompressionType = 76,
    /// TRANSACTIONAL_ID_AUTHORIZATION_FAILED: the batch belongs to a transaction that the request
    /// does not name, or that the client may not write to.
    Transactional = 53,
    /// TOPIC_AUTHORIZATION_FAILED: the client may not write to the topic.
    Denied = 29,
    /// INVALID_RECORD: the batch breaks any other rule of the format or the topic.
    InvalidRecord = 87,
}
