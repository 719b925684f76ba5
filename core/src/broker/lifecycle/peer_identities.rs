//! What each other broker has said of itself in its newest handshake.

use std::collections::BTreeMap;

use crate::ids::BrokerId;
use crate::peer::handshake::PeerIdentity;

/// The most handshakes that are remembered. No cluster has more brokers than this.
pub(crate) const MAX_REMEMBERED: usize = 10_000;

/// The newest handshake of each other broker.
#[derive(Debug, Default)]
pub(crate) struct PeerIdentities {
    pub(super) newest: BTreeMap<BrokerId, PeerIdentity>,
}

impl PeerIdentities {
    /// Returns whether a broker supports this version of the protocol.
    pub(crate) fn reads(&self, broker: BrokerId, protocol: u16) -> bool {
        self.newest.get(&broker).is_some_and(|peer| peer.protocol >= protocol)
    }

    /// Returns the brokers that have shaken hands, and support this version of the protocol.
    pub(crate) fn reading(&self, protocol: u16) -> impl Iterator<Item = BrokerId> {
        self.newest.values().filter(move |peer| peer.protocol >= protocol).map(|peer| peer.id)
    }

    /// Returns a broker that has shaken hands, and belongs to this cluster.
    pub(crate) fn first_of(&self, cluster: &str) -> Option<BrokerId> {
        self.newest
            .values()
            .find(|peer| peer.cluster.as_deref() == Some(cluster))
            .map(|peer| peer.id)
    }

    /// Returns a broker that has shaken hands, and does not support this version of the protocol.
    pub(crate) fn first_below(&self, protocol: u16) -> Option<BrokerId> {
        self.newest.values().find(|peer| peer.protocol < protocol).map(|peer| peer.id)
    }
}
