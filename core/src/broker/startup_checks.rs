//! The operator's options for one start.

/// The operator's options for one start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StartOptions {
    /// `--new-cluster`: form a new cluster although the broker knows an existing one.
    pub new_cluster: bool,
    /// `--recover-quorum`: become the only voter, since a majority of the voters is lost for good.
    pub recover_quorum: bool,
}
