//! Compares a message with itself after it was encoded and decoded again.

use std::fmt::Debug;

/// Checks that both messages are the same. A quota may be NaN, which is not equal to itself but
/// prints the same.
pub(crate) fn assert_same<T: PartialEq + Debug>(again: &T, original: &T) {
    if again != original {
        assert_eq!(
            format!("{again:?}"),
            format!("{original:?}"),
            "encoding and decoding changes a message"
        );
    }
}
