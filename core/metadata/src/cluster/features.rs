//! The feature level of the metadata (Kafka: `metadata.version`, KIP-584). It determines which
//! records the metadata log may contain.
//!
//! A new cluster starts at the newest level, unless it is formed with a broker of the previous
//! release. The active controller raises the level once every registered broker supports a later
//! one, and never lowers it. Records and snapshot formats of a later level are written only after
//! the level was raised. So brokers of two releases can share a cluster while it is upgraded one
//! broker at a time. After that, the handshake refuses the older release.
//!
//! | level | release | peer protocol |
//! |---|---|---|
//! | 14 | 1.0.0 | 15 |
//! | 15 | 1.1.0 | 16 |
//!
//! A controller that finds a lower level raises it in its first record, and no broker registers
//! before that. A standalone broker stores no level, so it stays at the first.
//!
//! Each release that changes a format adds one level and one peer protocol. Code that writes such
//! a format compares the level of its image with that one.

use std::fmt;

use serde::{Deserialize, Serialize};

/// A feature level.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct FeatureLevel(pub u16);

impl FeatureLevel {
    /// The level of metadata whose log does not set one.
    pub const FIRST: FeatureLevel = FeatureLevel(1);
    /// The level of 1.0.0, the oldest release that shares a cluster with this one.
    pub const OLDEST: FeatureLevel = FeatureLevel(14);
    /// The newest level that this release supports.
    pub const NEWEST: FeatureLevel = FeatureLevel(15);

    /// Returns the oldest peer protocol that every broker of a cluster at this level supports.
    pub fn oldest_protocol(self) -> u16 {
        self.max(FeatureLevel::OLDEST).0 + 1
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
