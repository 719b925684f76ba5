//! The partition of an internal topic that holds a group or a transactional id, found without the
//! broker's help.

/// Returns the shard of an id, by Java's hash of it.
pub(super) fn shard_of(id: &str, shards: usize) -> i32 {
    let hash =
        id.bytes().fold(0i32, |hash, byte| hash.wrapping_mul(31).wrapping_add(i32::from(byte)));
    hash.abs() % shards as i32
}
