//! The memory for large requests without records. What is decoded from one, and its response, can be
//! a hundred times as large as its frame.

use quipu_protocol::wire::ApiKey;

/// The size from which a frame is large, in bytes.
const LARGE_BYTES: usize = 64 * 1024;
/// The memory that is counted for each byte of such a frame.
const BYTES_PER_BYTE: usize = 128;

/// The requests that carry records, or wait for other clients. They would hold the memory for long.
const EXEMPT: [ApiKey; 6] = [
    ApiKey::Produce,
    ApiKey::Fetch,
    ApiKey::ShareFetch,
    ApiKey::OffsetCommit,
    ApiKey::JoinGroup,
    ApiKey::SyncGroup,
];

/// Returns the memory that a request takes until its response is written, if it is large.
pub(super) fn memory_bytes(frame: &[u8]) -> Option<usize> {
    let key = i16::from_be_bytes(*frame.first_chunk()?);
    let is_large = frame.len() > LARGE_BYTES && !EXEMPT.iter().any(|it| *it as i16 == key);

    is_large.then(|| frame.len().saturating_mul(BYTES_PER_BYTE))
}
