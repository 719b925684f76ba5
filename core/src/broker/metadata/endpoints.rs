//! The addresses that clients get for brokers, the controller and group coordinators, and the
//! addresses between brokers.

use std::collections::{BTreeMap, BTreeSet};

use crate::broker::interface::Effect;
use crate::broker::metadata::state::Metadata;
use crate::broker::metadata_log::state::MetadataLog;
use crate::broker::step_context::StepContext;
use crate::broker::waiting::state::DelayedRequests;
use crate::caller::Client;
use crate::cluster::records::MetadataRecord;
use crate::cluster::registered_broker::Endpoint;
use crate::ids::BrokerId;
use crate::time::Instant;

/// A broker as clients see it: its id, host, port and rack.
pub(crate) type Reached = (BrokerId, String, u16, Option<String>);

impl Metadata {
    /// Returns the active brokers, with their addresses for the client's listener. A standalone
    /// broker returns only itself. If no broker is active, returns all registered ones, since a
    /// client without any address cannot ask again.
    pub(crate) fn reached_by(&self, from: &Client) -> Vec<Reached> {
        if self.is_alone() {
            let (host, port) = from.advertised.clone();
            return vec![(self.me, host, port, None)];
        }
        let reached = self.advertised(from, |_, fenced| !fenced);
        if reached.is_empty() { self.fenced(from) } else { reached }
    }

    /// Returns the brokers that are registered but fenced, such as those that are down.
    pub(crate) fn fenced(&self, from: &Client) -> Vec<Reached> {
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
    pub(crate) fn note_leader_address(&mut self, leader: BrokerId, address: String) {
        if !self.peer_addresses.contains_key(&leader) {
            self.leader_address = Some((leader, address));
            self.addresses_stale = true;
        }
    }

    /// Publishes the addresses of the other brokers and of the voters, if they have changed.
    #[inline]
    pub(crate) fn publish_peer_addresses(&mut self, step: &mut StepContext) {
        if std::mem::take(&mut self.addresses_stale) {
            self.publish_changed_addresses(step);
        }
    }

    fn publish_changed_addresses(&mut self, step: &mut StepContext) {
        let with_address = |id: &BrokerId| Some((*id, self.peer_address_of(*id)?));
        let voters: BTreeMap<BrokerId, String> =
            self.draft().voters().keys().filter_map(with_address).collect();

        let known = self.image().brokers().keys().chain(self.config.voters.keys());
        let mut all: BTreeMap<BrokerId, String> = known.filter_map(with_address).collect();
        all.extend(voters.clone());
        self.leader_address.take_if(|(leader, _)| all.contains_key(leader));
        all.extend(self.leader_address.clone());
        all.remove(&self.me);

        if self.peer_addresses != all {
            self.peer_addresses.clone_from(&all);
            step.emit(Effect::Peers(all));
        }
        if self.voter_addresses != voters && !voters.is_empty() {
            self.voter_addresses.clone_from(&voters);
            step.emit(Effect::Voters(voters));
        }
    }

    /// Returns where a broker is reached. `quipu.voters` takes precedence over the registration,
    /// unless the vote was removed or the list is only what a member has said. A voter's registration
    /// counts before it is committed, since a commit may need that voter.
    pub(crate) fn peer_address_of(&self, id: BrokerId) -> Option<String> {
        let image =
            if self.draft().voters().contains_key(&id) { self.draft() } else { self.image() };
        let peer = image.brokers().get(&id).and_then(|registration| registration.peer.as_ref());
        let registered = peer.map(|peer| format!("{}:{}", peer.host, peer.port));
        let listed = self.config.voters.get(&id).filter(|_| !image.is_removed_voter(id)).cloned();

        match self.config.cluster.has_joined || image.is_added_voter(id) {
            true => registered.or(listed),
            false => listed.or(registered),
        }
    }

    /// Returns the addresses of these brokers, as the client reaches them.
    pub(crate) fn found_at(
        &self,
        from: &Client,
        brokers: &BTreeSet<BrokerId>,
    ) -> impl Iterator<Item = Reached> {
        let all = if brokers.is_empty() { Vec::new() } else { self.reached_by(from) };
        all.into_iter().filter(|(id, ..)| brokers.contains(id))
    }

    fn advertised(&self, from: &Client, wanted: impl Fn(BrokerId, bool) -> bool) -> Vec<Reached> {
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
        let mine = self.endpoints.iter();
        let name = mine
            .filter(|e| {
                (e.host.as_str(), e.port) == (from.advertised.0.as_str(), from.advertised.1)
            })
            .map(|e| e.listener.as_str())
            .next();

        endpoints.iter().find(|e| Some(e.listener.as_str()) == name).or(endpoints.first())
    }
}

/// Returns the controller id for clients. It may be any broker, since any broker accepts
/// requests for the controller.
pub(crate) fn advertised_controller(metadata: &Metadata, metadata_log: &MetadataLog) -> i32 {
    let active = metadata_log
        .known_controller()
        .filter(|id| metadata.alive.contains_key(id) && !metadata.is_controller_only(*id));
    active.unwrap_or(metadata.me()).0
}

/// Returns the brokers for a Metadata response: the active ones, and for librdkafka also those
/// that were active a moment ago. Other clients would keep trying a dead broker while it is listed.
pub(crate) fn listed(
    metadata: &Metadata,
    waiting: &DelayedRequests,
    now: Instant,
    from: &Client,
) -> Vec<Reached> {
    let lingers = |broker| waiting.metadata.was_there(broker, now) && is_librdkafka(from);
    let listed = metadata.advertised(from, |broker, fenced| !fenced || lingers(broker));

    if listed.is_empty() { metadata.reached_by(from) } else { listed }
}

/// Returns whether a client is built on librdkafka. Its bindings have names of their own:
/// Confluent's begin alike, and the others mention the library in their name or version.
fn is_librdkafka(client: &Client) -> bool {
    client.software.contains("rdkafka") || client.software.starts_with("confluent-kafka")
}
