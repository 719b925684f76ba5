//! What the banner and the console need to know of a registry that answers.

pub(crate) struct RunningRegistry {
    /// The URL for clients.
    pub(crate) url: String,
    pub(crate) has_logins: bool,
}
