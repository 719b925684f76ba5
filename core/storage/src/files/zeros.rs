//! The search for zeros, which fill preallocated space and sectors that were never written.

/// Returns whether all bytes are zero. The loop has no early exit, so that the compiler can
/// vectorize it.
pub(crate) fn are_zeros(bytes: &[u8]) -> bool {
    bytes.iter().fold(0, |bits, byte| bits | byte) == 0
}
