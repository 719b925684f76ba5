//! Why a broker cannot leave its cluster.

use quipu_client::TopicPartition;

use crate::text::counted;

/// The reason why a broker cannot be decommissioned.
#[derive(Debug, thiserror::Error)]
pub enum Obstacle {
    /// It has no registration, no vote and no replica.
    #[error("it is not part of this cluster, or has left already")]
    Unknown,
    /// The metadata would have no other copy.
    #[error("it is the only voter; give another broker a vote with `quipu cluster add-voter`")]
    OnlyVoter,
    /// A partition has no leader.
    #[error(
        "{0} has no leader, so its last copy may be there. Start a broker that has its records, or \
         give them up with `quipu cluster reassign --from` and `quipu cluster elect --unclean`"
    )]
    LastCopy(TopicPartition),
    /// A partition would have fewer replicas.
    #[error(
        "{partition} has {}, and no other running broker can take one. Add a broker, or lower \
         their number with `quipu cluster reassign --replication-factor`",
        counted(*.wanted, "replica")
    )]
    TooFewBrokers {
        /// The partition.
        partition: TopicPartition,
        /// The number of its replicas.
        wanted: usize,
    },
    /// The user lacks an ACL.
    #[error("it has replicas of {0}, and this user needs an ACL to describe that topic")]
    HiddenTopic(String),
}
