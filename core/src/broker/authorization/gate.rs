//! Where every request of a client is authorized before its handler, and its response is amended
//! after it.

use std::sync::Arc;

use crate::broker::Broker;
use crate::broker::authorization::amendments::Amendment;
use crate::broker::authorization::check::{Check, Stop, denial};
use crate::broker::authorization::{parts, table, visibility};
use crate::broker::interface::{Client, Effect, Request};
use crate::broker::membership::forwarding::is_forwarded;
use crate::broker::step_context::StepContext;
use crate::broker::waiting::HeldRequest;
use crate::security::acl::{Operation, ResourceType};
use crate::security::authorizer::is_restricted;
use crate::wire::messages::fetch::FetchResponse;
use crate::wire::{ApiKey, ErrorCode, Response};

const STALE: &str = "this broker has not reached the controller for quipu.acl.max.staleness.ms, \
                     so its ACLs may be out of date; check that a majority of the voters runs";

impl Broker {
    /// Takes out of a request what its client may not do. Returns false if the request is done
    /// with.
    pub(crate) fn authorize(&mut self, step: &mut StepContext, held: &mut HeldRequest) -> bool {
        let HeldRequest { to, from, version_flags, request } = held;
        if !is_restricted(from, &self.cluster.config.security) {
            return true;
        }
        // The answer to a forwarded request waits for a commit, which a stale controller does not
        // get.
        if self.cluster.has_stale_acls(step.now.mono) && !is_forwarded(*to) {
            step.close(to.conn, STALE);
            return false;
        }
        let mut check = Check::new(&self.cluster, from, *version_flags);
        let key = if let Request::Api(api) = request { api.key() } else { ApiKey::Produce };
        let checked = table::needs(key).ok_or(Stop::Unlisted).and_then(|needs| {
            needs.iter().try_for_each(|need| match request {
                Request::Produce(produce) => check.produce(*need, produce),
                Request::Api(api) => check.api(*need, api),
            })
        });
        *version_flags = check.version_flags;
        check
            .denials
            .iter()
            .for_each(|what| self.audit_log.denied(step, &format!("{what}: {key}"), from));
        let viewer = (check.is_reduced || key == ApiKey::Fetch).then(|| Arc::clone(from));
        if viewer.is_some() || !check.refused.is_empty() {
            self.amendments
                .insert(*to, Amendment { viewer, refused: check.refused, throttle_ms: 0 });
        }
        match checked {
            Ok(()) | Err(Stop::Waived) => return true,
            Err(Stop::Answered(response)) => step.reply(*to, *response),
            Err(Stop::Unlisted) => step.close(to.conn, format!("only super users may send {key}")),
        }
        false
    }

    /// Amends the replies of this step. `first` is the index of the step's first effect.
    pub(crate) fn amend_replies(&mut self, step: &mut StepContext, first: usize) {
        if self.amendments.is_empty() {
            return;
        }
        let mut denials = Vec::new();
        for effect in &mut step.out[first..] {
            let Effect::Reply { to, response } = effect else { continue };
            let Some(Amendment { viewer, refused, throttle_ms }) = self.amendments.remove(to)
            else {
                continue;
            };
            match (viewer, &*response) {
                (Some(from), Response::Fetch(fetched)) => {
                    denials.extend(self.denied_reads(fetched, &from))
                }
                (Some(from), _) => visibility::reduce(response, &self.cluster.access(&from)),
                (None, _) => {}
            }
            refused.into_iter().for_each(|more| parts::merge(response, more));
            response.throttle(throttle_ms);
        }
        denials.into_iter().for_each(|(what, from)| self.audit_log.denied(step, &what, &from));
    }

    /// Returns the lines of the audit log for a fetch.
    fn denied_reads(
        &self,
        fetched: &FetchResponse,
        from: &Arc<Client>,
    ) -> Vec<(String, Arc<Client>)> {
        let is_denied = |code| code == ErrorCode::TOPIC_AUTHORIZATION_FAILED;
        let denied = fetched
            .responses
            .iter()
            .filter(|t| t.partitions.first().is_some_and(|p| is_denied(p.error_code)));
        let names = denied.map(|t| {
            self.cluster.image().topic_by_id(t.topic_id).map_or(&t.topic, |topic| &topic.name)
        });
        names
            .map(|name| {
                (denial(Operation::Read, ResourceType::Topic, name) + ": Fetch", Arc::clone(from))
            })
            .collect()
    }
}
