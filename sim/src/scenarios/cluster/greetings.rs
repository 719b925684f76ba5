//! Greetings between the brokers of a scenario.
//!
//! Where brokers greet one another, they do so before the first message between two of their runs.
//! Without greetings, no broker knows the release or the runs of another.

use std::collections::BTreeSet;

use quipu_protocol::ids::BrokerId;
use quipu_step::interface::Input;
use quipu_step::peer::handshake::{Me, PeerIdentity};

use super::Cluster;
use super::network::Letter;
use super::node::Node;

/// The pairs of machines that have greeted one another, each with the `face` that it had then.
pub(super) type Met = BTreeSet<[(usize, u64); 2]>;

impl Node {
    /// Returns what its broker says of itself in greetings.
    fn identity(&self) -> Option<PeerIdentity> {
        let Me { id, directory, incarnation, runs, .. } = self.broker()?.me();
        let cluster = self.process.as_ref()?.cluster.clone();
        let protocol = self.supports.oldest_protocol();
        Some(PeerIdentity { id, cluster, directory, incarnation, protocol, runs, address: None })
    }
}

impl Cluster {
    /// Exchanges greetings between the sender and the receiver of a message, unless they have done
    /// so.
    pub(super) fn greet(&mut self, letter: &Letter) {
        let (from, to) = (letter.from, letter.to);
        let pair = [from.min(to), from.max(to)].map(|at| (at, self.nodes[at].face));
        let identities = [from, to].map(|at| self.nodes[at].identity());
        let ([Some(one), Some(other)], Some(met)) = (identities, &mut self.met) else { return };
        if !met.insert(pair) {
            return;
        }
        let protocol = one.protocol.min(other.protocol);
        self.step(to, Input::Greeted { by: PeerIdentity { protocol, ..one } });
        self.step(from, Input::Greeted { by: PeerIdentity { protocol, ..other } });
    }

    /// Tells a broker that its streams to another one are gone.
    pub(super) fn unlink(&mut self, at: usize, broker: BrokerId) {
        self.step(at, Input::Unlinked { broker });
    }
}
