//! The result of one check of `quipu doctor`.

/// The result of a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Status {
    Good,
    /// Worth knowing, but nothing fails because of it now.
    Warning,
    Bad,
}
