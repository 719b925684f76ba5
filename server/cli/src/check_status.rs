//! The result of one check of `quipu doctor`.

/// The result of a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Status {
    /// The check has passed.
    Good,
    /// Worth knowing, but nothing fails because of it now.
    Warning,
    /// The check has failed.
    Bad,
}
