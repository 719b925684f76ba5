//! Which requests of clients are served now. Those that arrive during startup wait, and so do those
//! for a leader that may be gone. A broker that stops or is cut off sends its clients away.

use quipu_base::caller::Client;
use quipu_metadata::Metadata;
use quipu_metadata::cache::endpoints::Reached;
use quipu_metadata::cache::phase::Phase;
use quipu_protocol::ids::BrokerId;
use quipu_protocol::time::Instant;
use quipu_replicas::Replicas;
use quipu_step::interface::HeldRequest;
use quipu_step::step_context::StepContext;

use crate::lifecycle::{cut_off, self_fencing};
use crate::{Membership, describe_quorum};

impl Membership {
    /// Returns whether no request has to wait or is refused, so that none needs [`Membership::admit`].
    #[inline]
    pub fn admits_all(&self, metadata: &Metadata, replicas: &Replicas) -> bool {
        metadata.is_ready()
            && !self.lifecycle.has_withdrawn
            && !replicas.is_cut_off()
            && self.delayed_metadata.brokers.is_empty()
    }

    /// Returns a client's request if it is to be served now. Otherwise it waits here, or was refused.
    #[inline]
    pub fn admit(
        &mut self,
        metadata: &Metadata,
        replicas: &Replicas,
        step: &mut StepContext,
        held: HeldRequest,
    ) -> Option<HeldRequest> {
        let held = self.delayed_metadata.delay(metadata, step.now.mono, held)?;

        self.admit_undelayed(metadata, replicas, step, held)
    }

    /// Takes the next request that has waited for the start, once that has ended.
    #[inline]
    pub fn next_held(&mut self, metadata: &Metadata) -> Option<HeldRequest> {
        self.held.pop_front_if(|_| metadata.is_ready())
    }

    /// Takes the next request for leaders that has waited long enough, or any once no broker is in
    /// doubt: a broker that is gone is fenced by then, and others lead.
    #[inline]
    pub fn next_delayed(
        &mut self,
        metadata: &Metadata,
        replicas: &Replicas,
        step: &mut StepContext,
    ) -> Option<HeldRequest> {
        while self.delayed_metadata.next_deadline()? <= step.now.mono
            || !self.delayed_metadata.has_doubt(step.now.mono)
        {
            let (_, held) = self.delayed_metadata.waiting.pop_front()?;
            if let Some(admitted) = self.admit_undelayed(metadata, replicas, step, held) {
                return Some(admitted);
            }
        }

        None
    }

    #[inline]
    fn admit_undelayed(
        &mut self,
        metadata: &Metadata,
        replicas: &Replicas,
        step: &mut StepContext,
        held: HeldRequest,
    ) -> Option<HeldRequest> {
        if self_fencing::turns_away(metadata, replicas, &self.lifecycle, step, &held)
            || cut_off::sends_away(replicas, &mut self.lifecycle, step, &held)
        {
            return None;
        }

        match metadata.phase() {
            Phase::Ready => return Some(held),
            Phase::Found | Phase::Replaying | Phase::Starting => {
                let unanswered = describe_quorum::explain_lost_votes(metadata, self, step, held);
                self.held.extend(unanswered);
            }
            Phase::Stopping => step.close(held.to, "the broker is stopping"),
            Phase::Dead(why) => step.close(held.to, format!("the broker cannot serve: {why}")),
        }
        None
    }

    /// Returns the controller id for clients. It may be any broker, since any broker accepts
    /// requests for the controller.
    pub fn advertised_controller(&self, metadata: &Metadata) -> BrokerId {
        let is_broker =
            |id: &BrokerId| metadata.alive().contains_key(id) && !metadata.is_controller_only(*id);
        self.metadata_log.known_controller().filter(is_broker).unwrap_or(metadata.me())
    }

    /// Returns the brokers for a Metadata response: the active ones, and for librdkafka also those
    /// that were active a moment ago. Other clients would keep trying a dead broker while it is listed.
    pub fn listed_brokers(&self, metadata: &Metadata, now: Instant, from: &Client) -> Vec<Reached> {
        let lingers = |broker| self.delayed_metadata.was_there(broker, now) && is_librdkafka(from);
        let listed = metadata.advertised(from, |broker, fenced| !fenced || lingers(broker));

        if listed.is_empty() { metadata.reached_by(from) } else { listed }
    }
}

/// Returns whether a client is built on librdkafka. Its bindings have names of their own: Confluent's
/// begin alike, and the others mention the library in their name or version.
fn is_librdkafka(client: &Client) -> bool {
    client.software.contains("rdkafka") || client.software.starts_with("confluent-kafka")
}
