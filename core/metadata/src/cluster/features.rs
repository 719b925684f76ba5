//! The feature level of the metadata (Kafka: `metadata.version`, KIP-584). It determines which
//! records the metadata log may contain.
//!
//! A new cluster starts at the newest level if all its voters run this release, and otherwise at
//! the first. The active controller raises the level once every registered broker supports a later
//! one, and never lowers it. Records and snapshot formats of a later level are written only after
//! the level was raised. So brokers of two releases can share a cluster while it is upgraded one
//! broker at a time. After that, the handshake refuses the older release.
//!
//! | level | peer protocol | what it adds |
//! |---|---|---|
//! | 1 | 2 | everything from before feature levels |
//! | 2 | 3 | this level itself; runs and marks of a directory; removed voters; holders of leaderless partitions; snapshot format 4; transactions; compaction; dedicated controllers; ACLs, credentials, quotas and tokens with snapshot format 5; consumer, share and streams groups, and group configs |
//! | 3 | 4 | replicas outside the ISR are elected by a comparison of their logs |
//! | 4 | 5 | leaders with a full or failing disk ask for a hand-over |
//! | 5 | 6 | compaction watermarks, with snapshot format 6; outdated logs |
//! | 6 | 7 | several answers to a follower are in flight, on a connection of their own |
//! | 7 | 8 | reports say how far a damaged tail went; followers without room ask to leave the ISR |
//! | 8 | 9 | forwarded requests have both spellings of a certificate's user; dynamic keystores and truststores |
//! | 9 | 10 | commit markers are stored without headers |
//! | 10 | 11 | subscriptions to client metrics, with snapshot format 7; UnregisterController is forwarded |
//! | 11 | 12 | share groups write to dead-letter topics |
//! | 12 | 13 | the balancer and added voters, with snapshot format 8; reports of disks and sizes |
//! | 13 | 14 | the catalog of the remote storage, with snapshot format 9; commit markers that name the next partition |
//! | 14 | 15 | deleted topics, recoveries, doubted leaders and the settings of brokers, with snapshot format 10; copies in elections; checks before a replication factor is lowered |
//!
//! To add a level, add a row here, change [`FeatureLevel::NEWEST`], and add a peer protocol if
//! brokers have new messages.

use std::fmt;

use serde::{Deserialize, Serialize};

/// A feature level.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct FeatureLevel(pub u16);

impl FeatureLevel {
    /// The level of clusters whose log does not set one.
    pub const FIRST: FeatureLevel = FeatureLevel(1);
    /// The level from which on runs, removed voters and holders are recorded.
    pub const RUNS: FeatureLevel = FeatureLevel(2);
    /// The level from which on all brokers support transactions.
    pub const TRANSACTIONS: FeatureLevel = FeatureLevel(2);
    /// The level from which on every broker can read logs with gaps, as compaction leaves them.
    pub const GAPS: FeatureLevel = FeatureLevel(2);
    /// The level from which on no controller places replicas on a dedicated controller.
    pub const ROLES: FeatureLevel = FeatureLevel(2);
    /// The level from which on the metadata may have ACLs, credentials, quotas and delegation
    /// tokens.
    pub const SECURITY: FeatureLevel = FeatureLevel(2);
    /// The level from which on every coordinator can read groups with the consumer protocol.
    pub const CONSUMER_GROUPS: FeatureLevel = FeatureLevel(2);
    /// The level from which on every broker reports its logs of partitions without a leader.
    pub const COMPARED_LOGS: FeatureLevel = FeatureLevel(3);
    /// The level from which on every controller moves leadership away from a full or failing disk.
    pub const HAND_OVER: FeatureLevel = FeatureLevel(4);
    /// The level from which on replicas report their compactions, and the metadata has compaction
    /// watermarks.
    pub const COMPACTION_WATERMARKS: FeatureLevel = FeatureLevel(5);
    /// The level from which on followers offer their leaders a window.
    pub const WINDOWS: FeatureLevel = FeatureLevel(6);
    /// The level from which on replicas report the end of a damaged tail.
    pub const DAMAGED_TAILS: FeatureLevel = FeatureLevel(7);
    /// The level from which on every controller takes followers without room out of the ISR.
    pub const FULL_FOLLOWERS: FeatureLevel = FeatureLevel(7);
    /// The level from which on every controller matches both spellings of a certificate's user.
    pub const FORMER_USERS: FeatureLevel = FeatureLevel(8);
    /// The level from which on every broker checks and uses the keystores and truststores of its
    /// dynamic configs.
    pub const DYNAMIC_STORES: FeatureLevel = FeatureLevel(8);
    /// The level from which on commit markers are stored without headers.
    pub const PLAIN_BATCHES: FeatureLevel = FeatureLevel(9);
    /// The level from which on the metadata may have subscriptions to client metrics.
    pub const CLIENT_METRICS: FeatureLevel = FeatureLevel(10);
    /// The level from which on every controller can read the requests that Kafka 4.4 has added.
    pub const KAFKA_4_4: FeatureLevel = FeatureLevel(10);
    /// The level from which on every leader and share coordinator knows records that wait for their
    /// dead-letter topic.
    pub const DEAD_LETTERS: FeatureLevel = FeatureLevel(11);
    /// The level from which on the metadata has the state of the balancer, and the added voters.
    pub const BALANCER: FeatureLevel = FeatureLevel(12);

    /// The level from which on the metadata may have the catalog of the remote storage.
    pub const REMOTE_STORAGE: FeatureLevel = FeatureLevel(13);
    /// The level from which on the metadata has what a broker must know before it deletes records.
    pub const SAFEGUARDS: FeatureLevel = FeatureLevel(14);
    /// The level of 1.0.0, the oldest release that shares a cluster with this one.
    pub const OLDEST: FeatureLevel = FeatureLevel(14);
    /// The newest level that this release supports.
    pub const NEWEST: FeatureLevel = FeatureLevel(15);

    /// Returns the oldest peer protocol that every broker of a cluster at this level supports.
    pub fn oldest_protocol(self) -> u16 {
        self.0 + 1
    }
}

impl Default for FeatureLevel {
    fn default() -> FeatureLevel {
        FeatureLevel::FIRST
    }
}

impl fmt::Display for FeatureLevel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
