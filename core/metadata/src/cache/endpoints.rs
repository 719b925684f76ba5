//! The addresses that clients get for brokers, the controller and group coordinators, and the
//! addresses between brokers.

use std::collections::{BTreeMap, BTreeSet};

use quipu_base::caller::Client;
use quipu_protocol::ids::{BrokerId, Offset};

use crate::cluster::image::MetadataImage;
use crate::cluster::records::MetadataRecord;
use crate::cluster::registered_broker::{Endpoint, PeerAddress, Registration};
use crate::{Metadata, peer_address};

/// A broker as clients see it: its id, host, port and rack.
pub type Reached = (BrokerId, String, u16, Option<String>);

/// The addresses at which nodes are reached, as `host:port`. `None` if they are the same as before.
pub struct ChangedAddresses {
    /// Those of all other nodes.
    pub peers: Option<BTreeMap<BrokerId, String>>,
    /// Those of the voters.
    pub voters: Option<BTreeMap<BrokerId, String>>,
}

impl Metadata {
    /// Returns the active brokers, with their addresses for the client's listener. A standalone
    /// broker returns only itself. If no broker is active, returns all registered ones, since a
    /// client without any address cannot ask again.
    pub fn reached_by(&self, from: &Client) -> Vec<Reached> {
        if self.is_alone() {
            let (host, port) = from.advertised.clone();
            return vec![(self.me, host, port, None)];
        }
        let reached = self.advertised(from, |_, fenced| !fenced);
        if reached.is_empty() { self.fenced(from) } else { reached }
    }

    /// Returns the brokers that are registered but fenced, such as those that are down.
    pub fn fenced(&self, from: &Client) -> Vec<Reached> {
        self.advertised(from, |_, fenced| fenced)
    }

    /// Notes that a committed record may have changed the address of a broker.
    pub(crate) fn learn_endpoints(&mut self, record: &MetadataRecord) {
        self.addresses_stale |= match record {
            MetadataRecord::BrokerRegistered { broker, .. } => {
                self.peer_address_of(*broker).as_ref() != self.peer_addresses.get(broker)
            }
            MetadataRecord::BrokerUnregistered { .. } | MetadataRecord::VoterRemoved { .. } => true,
            _ => false,
        };
    }

    /// Takes the address of the quorum's leader from a voter. It counts until the metadata has one.
    pub fn note_leader_address(&mut self, leader: BrokerId, address: String) {
        if !self.peer_addresses.contains_key(&leader) {
            self.leader_address = Some((leader, address));
            self.addresses_stale = true;
        }
    }

    /// Returns the addresses that have changed since the last call.
    #[inline]
    pub fn take_changed_addresses(&mut self) -> Option<ChangedAddresses> {
        std::mem::take(&mut self.addresses_stale).then(|| self.update_addresses())
    }

    fn update_addresses(&mut self) -> ChangedAddresses {
        let with_address = |id: &BrokerId| Some((*id, self.peer_address_of(*id)?));
        let voters: BTreeMap<BrokerId, String> =
            self.draft().voters().keys().filter_map(with_address).collect();

        let known = self.image().brokers().keys().chain(self.config.voters.keys());
        let mut all: BTreeMap<BrokerId, String> = known.filter_map(with_address).collect();
        all.extend(voters.clone());
        self.leader_address.take_if(|(leader, _)| all.contains_key(leader));
        all.extend(self.leader_address.clone());
        all.remove(&self.me);

        let changed = ChangedAddresses {
            peers: Some(all).filter(|all| *all != self.peer_addresses),
            voters: Some(voters).filter(|all| *all != self.voter_addresses && !all.is_empty()),
        };
        if let Some(peers) = &changed.peers {
            self.peer_addresses.clone_from(peers);
        }
        if let Some(voters) = &changed.voters {
            self.voter_addresses.clone_from(voters);
        }

        changed
    }

    /// Returns where a broker is reached. `quipu.voters` takes precedence over the registration,
    /// unless the vote was removed, the list is only what a member has said, or a voter that was added
    /// since has called from there. A broker without an address here is answered at the one in its hello.
    pub fn peer_address_of(&self, id: BrokerId) -> Option<String> {
        let image = self.image_with_address_of(id);
        let is_current = |it: &&Registration| self.moved_at.is_none_or(|moved| it.at >= moved);
        let registered = image.brokers().get(&id).filter(is_current).and_then(address_in);
        let listed = self.config.voters.get(&id).filter(|_| !image.is_removed_voter(id)).cloned();
        let has_left_list =
            image.is_added_voter(id) && self.hello_addresses.get(&id) == registered.as_ref();

        match self.config.cluster.has_joined || has_left_list {
            true => registered.or(listed),
            false => listed.or(registered),
        }
    }

    /// Notes whether this broker has another address than before, once its log is replayed to `end`.
    /// One without a registration goes by the addresses of the voters.
    pub fn check_own_address(&mut self, end: Offset) {
        let brokers = self.draft().brokers();
        let is_elsewhere = |(id, listed): (&BrokerId, &String)| {
            brokers.get(id).and_then(address_in).is_some_and(|registered| registered != *listed)
        };
        let has_moved = match brokers.get(&self.me) {
            Some(own) => own.peer.as_ref().is_some_and(|it| *it != peer_address(&self.config)),
            None => self.config.voters.iter().any(is_elsewhere),
        };

        self.moved_at = has_moved.then_some(end);
        self.addresses_stale = true;

        for (id, address) in self.hello_addresses.clone() {
            self.note_hello(id, address);
        }
    }

    /// Returns a warning if this voter has left the address at which the others look for it.
    pub fn new_address_warning(&self) -> Option<String> {
        let me = self.me;
        let listed = self.config.voters.get(&me).filter(|_| self.moved_at.is_some())?;

        // A single broker has registered without a port for other brokers.
        let registered = self.draft().brokers().get(&me)?.peer.as_ref();
        let PeerAddress { host, port } = registered.filter(|peer| peer.port != 0)?;

        Some(format!(
            "the address of this voter has changed. Brokers that have {me}@{host}:{port} in \
             their --voters cannot reach it: restart them, one at a time, with {me}@{listed}. \
             If this is a copy beside its original, change nothing"
        ))
    }

    /// Notes the address in a broker's hello. If that broker has stayed where it was, the cluster has
    /// not moved.
    pub fn note_hello(&mut self, id: BrokerId, address: String) {
        let registered = self.draft().brokers().get(&id);
        let since =
            registered.filter(|it| address_in(it).as_ref() == Some(&address)).map(|it| it.at);
        let has_stayed =
            self.moved_at.take_if(|moved| since.is_some_and(|at| at < *moved)).is_some();

        self.addresses_stale |= has_stayed || self.draft().is_added_voter(id);
        self.hello_addresses.insert(id, address);
    }

    /// A voter's registration counts before it is committed, since a commit may need that voter.
    fn image_with_address_of(&self, id: BrokerId) -> &MetadataImage {
        if self.draft().voters().contains_key(&id) { self.draft() } else { self.image() }
    }

    /// Returns the addresses of these brokers, as the client reaches them.
    pub fn found_at(
        &self,
        from: &Client,
        brokers: &BTreeSet<BrokerId>,
    ) -> impl Iterator<Item = Reached> {
        let all = if brokers.is_empty() { Vec::new() } else { self.reached_by(from) };
        all.into_iter().filter(|(id, ..)| brokers.contains(id))
    }

    /// Returns the registered brokers that are `wanted`, given their id and whether they are fenced.
    pub fn advertised(
        &self,
        from: &Client,
        wanted: impl Fn(BrokerId, bool) -> bool,
    ) -> Vec<Reached> {
        let brokers = self.image().brokers().iter().filter(|(id, r)| wanted(**id, r.fenced));
        let advertised = brokers.filter_map(|(id, registration)| {
            let at = self.endpoint_for(from, &registration.endpoints)?;
            Some((*id, at.host.clone(), at.port, registration.rack.clone()))
        });
        advertised.collect()
    }

    /// Returns the endpoint with the name of the listener that this client uses (Kafka:
    /// `listener.name`), or the first one if there is none of that name.
    fn endpoint_for<'a>(&self, from: &Client, endpoints: &'a [Endpoint]) -> Option<&'a Endpoint> {
        let (host, port) = &from.advertised;
        let own = self.endpoints.iter().find(|e| e.host == *host && e.port == *port);
        let name = own.map(|e| e.listener.as_str());

        endpoints.iter().find(|e| Some(e.listener.as_str()) == name).or(endpoints.first())
    }
}

fn address_in(registration: &Registration) -> Option<String> {
    registration.peer.as_ref().map(|peer| format!("{}:{}", peer.host, peer.port))
}
