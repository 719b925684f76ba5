//! Finds the coordinators of consumer groups and of transactions.

use std::collections::BTreeMap;

use quipu_protocol::ids::BrokerId;
use quipu_protocol::time::Instant;
use quipu_protocol::wire::Response;
use quipu_protocol::wire::messages::find_coordinator::{
    FindCoordinatorRequest, FindCoordinatorResponse,
};

use super::address::Address;
use super::connections::Net;
use super::interface::Failure;
use super::requests::{Done, Owner, RequestId};

/// What a coordinator is responsible for.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Coordinated {
    /// A consumer group.
    Group(String),
    /// The transactions of a transactional id.
    Transactions(String),
}

impl Coordinated {
    /// Returns FindCoordinator's key type, the key, and a name for messages.
    fn key(&self) -> (i8, &String, &'static str) {
        match self {
            Coordinated::Group(group) => (0, group, "group"),
            Coordinated::Transactions(id) => (1, id, "transactional id"),
        }
    }
}

/// The known coordinators, and the searches in progress.
#[derive(Debug, Default)]
pub(crate) struct Coordinators {
    searches: BTreeMap<Coordinated, Search>,
}

#[derive(Debug, Default)]
struct Search {
    found: Option<BrokerId>,
    pending_request: Option<RequestId>,
    not_before: Instant,
    attempts: u32,
    failure: Option<Failure>,
}

impl Coordinators {
    /// Returns the coordinator. If it is not known, sends a FindCoordinator request.
    pub(crate) fn of(&mut self, net: &mut Net, what: &Coordinated) -> Option<BrokerId> {
        let search = self.searches.entry(what.clone()).or_default();
        if search.found.is_none() && search.pending_request.is_none() && net.due(search.not_before)
        {
            let (key_type, key, _) = what.key();
            let request = FindCoordinatorRequest {
                key_type,
                coordinator_keys: vec![key.clone()],
                ..Default::default()
            };

            let peer = net.any();
            search.pending_request =
                Some(net.send_on_main(peer, Owner::Coordinators, request.into()));
        }

        search.found
    }

    /// Forgets a coordinator, because it has moved or cannot be reached.
    pub(crate) fn doubt(&mut self, what: &Coordinated) {
        if let Some(search) = self.searches.get_mut(what) {
            search.found = None;
        }
    }

    /// Returns the last error of the search for a coordinator.
    pub(crate) fn last_error(&self, what: &Coordinated) -> Option<&Failure> {
        self.searches.get(what).and_then(|s| s.failure.as_ref())
    }

    pub(crate) fn answered(&mut self, net: &mut Net, done: Done) {
        let Some((what, search)) =
            self.searches.iter_mut().find(|(_, s)| s.pending_request == Some(done.request_id))
        else {
            return;
        };

        search.pending_request = None;
        let found = match done.result {
            Ok(Response::FindCoordinator(r)) => read(r, what),
            Ok(_) => Err(Failure::local("a broker sent the wrong response to FindCoordinator")),
            Err(lost) => Err(lost.failure()),
        };

        match found {
            Ok((id, addr)) => {
                net.add_address(id, addr);
                *search = Search { found: Some(id), ..Search::default() };
            }
            Err(failure) => {
                search.failure = Some(failure);
                search.not_before = net.retry_at(search.attempts);
                search.attempts = search.attempts.saturating_add(1);
            }
        }
    }
}

fn read(r: FindCoordinatorResponse, what: &Coordinated) -> Result<(BrokerId, Address), Failure> {
    let (_, key, kind) = what.key();
    // Old versions do not repeat the key, but they carry only one.
    let Some(found) = r.coordinators.into_iter().find(|c| c.key == *key || c.key.is_empty()) else {
        return Err(Failure::local(format!(
            "a broker sent the coordinator of another {kind} than {key}"
        )));
    };
    if found.error_code.is_err() {
        return Err(Failure::broker(found.error_code, format_args!("coordinator of {kind} {key}")));
    }

    match u16::try_from(found.port) {
        Ok(port) if found.node_id >= 0 => {
            Ok((BrokerId(found.node_id), Address { host: found.host, port }))
        }
        _ => Err(Failure::local(format!("{kind} {key} has no coordinator at the moment"))),
    }
}
