//! The features that a run has really used. A plan may have a bucket from which nothing is read.

/// What has happened at least once.
#[derive(Clone, Copy, Debug, Default)]
pub struct Reach {
    /// A client that has logged in got a response.
    pub(super) has_login: bool,
    /// A fetch has had its records downloaded from the bucket.
    pub(super) has_download: bool,
    /// A broker has records on another disk than its first.
    pub(super) has_further_disk: bool,
}

impl Reach {
    /// The names of the features.
    pub const NAMES: [&str; 3] = ["SASL", "reads from a bucket", "a second disk"];

    /// Returns the names of those that were used.
    pub fn names(self) -> Vec<&'static str> {
        let used = [self.has_login, self.has_download, self.has_further_disk];

        Reach::NAMES.into_iter().zip(used).filter_map(|(name, is)| is.then_some(name)).collect()
    }
}
