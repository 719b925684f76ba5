//! The errors of encoding and decoding, and the field in which they occur.

use std::fmt;

/// The most elements in all arrays of one request. The work and the memory for a request and for
/// its response grow with them.
pub const MAX_REQUEST_ELEMENTS: usize = 250_000;

/// Why bytes cannot be decoded as a message, or why a message cannot be encoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Fault {
    /// The bytes end inside a field.
    #[error("needs {wanted} bytes but {left} are left")]
    Truncated {
        /// Bytes that the field needs.
        wanted: usize,
        /// Bytes left in the frame.
        left: usize,
    },
    /// A length or count below -1, or a string longer than 32767 bytes.
    #[error("has the impossible length {0}")]
    BadLength(i64),
    /// An array claims more elements than the rest of the frame can hold.
    #[error("claims {count} elements but {left} bytes are left")]
    TooMany {
        /// Number of elements claimed.
        count: usize,
        /// Bytes left in the frame.
        left: usize,
    },
    /// A request has more than [`MAX_REQUEST_ELEMENTS`].
    #[error("takes the request beyond {MAX_REQUEST_ELEMENTS} entries; send it in parts")]
    TooManyEntries,
    /// A varint is longer than 32 bits.
    #[error("has a variable-length integer of more than 32 bits")]
    Varint,
    /// A string is not valid UTF-8, and is too long once the invalid bytes are replaced with
    /// U+FFFD.
    #[error("is not UTF-8 and too long to be mended")]
    NotUtf8,
    /// A field is null, which this version does not allow.
    #[error("is null but must not be in this version")]
    Null,
    /// The marker of a nullable structure is neither -1 nor 1.
    #[error("has the null marker {0}, neither -1 nor 1")]
    BadMarker(i8),
    /// Bytes remain after the message, or after the contents of a tagged field.
    #[error("is followed by {0} bytes that belong to nothing")]
    Trailing(usize),
    /// Encoding only: a field is set that this version lacks and that must not be dropped (Kafka's
    /// `UnsupportedVersionException`).
    #[error("is set but version {0} has no such field")]
    NotInVersion(i16),
    /// Encoding only: a value is too long for its length field.
    #[error("is {0} bytes long, too long for its length field")]
    TooLong(usize),
}

/// A [`Fault`] with the structure and the field in which it occurred.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WireError {
    /// The fault.
    pub fault: Fault,
    /// The message, or the structure within it (`TopicProduceData`). Empty if not known yet.
    pub message: &'static str,
    /// The field (`partition_data`). Empty if the fault concerns the whole message.
    pub field: &'static str,
}

impl WireError {
    /// Adds the place of the fault, unless a more exact place is already set.
    #[must_use]
    pub fn at(mut self, message: &'static str, field: &'static str) -> WireError {
        if self.message.is_empty() {
            self.message = message;
            self.field = field;
        }
        self
    }
}

impl From<Fault> for WireError {
    fn from(fault: Fault) -> WireError {
        WireError { fault, message: "", field: "" }
    }
}

impl fmt::Display for WireError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.message, self.field) {
            ("", _) => write!(f, "the message {}", self.fault),
            (message, "") => write!(f, "{message} {}", self.fault),
            (message, field) => write!(f, "{message}.{field} {}", self.fault),
        }
    }
}

impl std::error::Error for WireError {}
