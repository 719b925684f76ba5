//! S25: a guest is denied exactly what the ACLs deny. A forwarded request may also be denied by the
//! controller's ACLs. No broker allows anything by ACLs that have been out of date for longer than
//! `quipu.acl.max.staleness.ms`. A request that waits is decided either when it arrives or when it
//! is answered, so they must be too old at both times.

use std::collections::BTreeMap;

use quipu_base::caller::Caller;
use quipu_base::security::acl::Operation::{self, *};
use quipu_base::security::acl::ResourceType::{self, *};
use quipu_base::security::acl::{Acl, CLUSTER, PatternType, Permission};
use quipu_core::broker::Broker;
use quipu_protocol::ids::Offset;
use quipu_protocol::time::Instant;
use quipu_protocol::wire::{ErrorCode, Request as Api, Response};
use quipu_step::interface::{Effect, Input, Request};

use crate::claims::{Claim, Verdict};
use crate::log_model::BrokerModel;
use crate::scene::Scene;
use crate::workload::guest::{GUEST, OWN_NETWORK, STALENESS_MS};

/// An operation on a resource.
type Action = (Operation, ResourceType, String);

/// The claim.
#[derive(Default)]
pub struct AclsDecide {
    open: BTreeMap<(usize, Caller), Probe>,
    /// The newest position of the committed metadata at any broker.
    newest: Offset,
    /// For each broker, a position that it has not reached, and since when by its clock that is
    /// committed.
    behind: BTreeMap<usize, (Offset, Instant)>,
    /// True once committed metadata may be lost.
    has_lost: bool,
}

struct Probe {
    user: String,
    action: Action,
    is_forwarded: bool,
    /// Whether some ACLs have allowed it, and denied it, since it was sent.
    may_pass: bool,
    may_fail: bool,
    /// Whether the broker's ACLs were too old when it arrived. `None` until the end of that step.
    met_stale_acls: Option<bool>,
}

impl AclsDecide {
    fn look(&mut self, server: usize, broker: &Broker) {
        for ((asked, _), probe) in
            self.open.iter_mut().filter(|((at, _), probe)| *at == server || probe.is_forwarded)
        {
            let is_allowed = allows(broker, &probe.user, &probe.action);
            probe.may_pass |= is_allowed && *asked == server;
            probe.may_fail |= !is_allowed;
        }
    }

    fn is_stale(&self, scene: &Scene<'_>) -> bool {
        let behind = self
            .behind
            .get(&scene.server)
            .filter(|(position, _)| scene.broker.metadata_position() < *position);
        !self.has_lost
            && behind.is_some_and(|(_, since)| since.after_ms(STALENESS_MS) < scene.now.mono)
    }
}

impl Claim for AclsDecide {
    fn id(&self) -> &'static str {
        "S25"
    }

    fn says(&self) -> &'static str {
        "a client is denied exactly what the current ACLs deny"
    }

    fn damaged(&mut self, _: usize) {
        self.has_lost = true;
    }

    fn asking(&mut self, server: usize, broker: &Broker, input: &Input) {
        match input {
            Input::Request { to, from, request, .. } if from.user_name().starts_with(GUEST) => {
                let is_forwarded = matches!(
                    request,
                    Request::Api(Api::CreatePartitions(_) | Api::ListPartitionReassignments(_))
                );
                let probe = |action| Probe {
                    user: from.user_name().into(),
                    action,
                    is_forwarded,
                    may_pass: false,
                    may_fail: false,
                    met_stale_acls: None,
                };
                self.open.extend(action(request).map(|action| ((server, *to), probe(action))));
            }
            Input::Gone { conn } => {
                self.open.retain(|(at, to), _| (*at, to.conn) != (server, *conn))
            }
            _ => {}
        }
        self.look(server, broker);
    }

    fn told(&mut self, scene: &Scene<'_>, _: &BrokerModel, effect: &Effect) -> Verdict {
        let Effect::Reply { to, response } = effect else { return Ok(()) };
        self.look(scene.server, scene.broker);
        let Some(probe) = self.open.remove(&(scene.server, *to)) else { return Ok(()) };
        let is_stale = self.is_stale(scene) && probe.met_stale_acls != Some(false);

        let wrong = match is_denied(response) {
            Some(true) if !probe.may_fail => "denied, but the ACLs allow it",
            Some(false) if !probe.may_pass => "allowed, but the ACLs deny it",
            Some(false) if !probe.is_forwarded && is_stale => "allowed by ACLs that are too old",
            _ => return Ok(()),
        };
        Err(format!(
            "{} of {} at broker {}: {:?} is {wrong}",
            response.key(),
            probe.user,
            scene.server + 1,
            probe.action
        ))
    }

    fn stepped(&mut self, scene: &Scene<'_>, _: &BrokerModel) -> Verdict {
        let is_stale = self.is_stale(scene);
        for (_, probe) in self.open.iter_mut().filter(|((at, _), _)| *at == scene.server) {
            probe.met_stale_acls.get_or_insert(is_stale);
        }

        let own = scene.broker.metadata_position();
        self.newest = self.newest.max(own);
        if self.behind.get(&scene.server).is_none_or(|(position, _)| *position <= own) {
            self.behind.insert(scene.server, (self.newest, scene.now.mono));
        }
        Ok(())
    }

    fn ended(&mut self, server: usize, _: bool) {
        self.open.retain(|(at, _), _| *at != server);
        self.behind.remove(&server);
    }
}

/// Decides by looking at every ACL.
fn allows(broker: &Broker, user: &str, (operation, resource, name): &Action) -> bool {
    let applies = |acl: &Acl<&str>| {
        let names = if acl.pattern == PatternType::Prefixed {
            name.starts_with(acl.name)
        } else {
            [name, "*"].contains(&acl.name)
        };
        acl.resource == *resource
            && names
            && [user, "*"].contains(&&acl.principal[5..])
            && [OWN_NETWORK, "*"].contains(&acl.host)
    };
    let has = |permission, operations: &[Operation]| {
        let mut all = broker.image().security().acls.all().filter(applies);
        all.any(|acl| {
            acl.permission == permission
                && (acl.operation == All || operations.contains(&acl.operation))
        })
    };
    let enough: &[Operation] = match operation {
        Describe => &[Describe, Read, Write, Delete, Alter],
        DescribeConfigs => &[DescribeConfigs, AlterConfigs],
        same => &[*same],
    };
    has(Permission::Allow, enough) && !has(Permission::Deny, &[*operation])
}

/// Returns what a guest's request does. It names one resource.
fn action(request: &Request) -> Option<Action> {
    let (operation, resource, name): (_, _, &str) = match request {
        Request::Produce(r) => (Write, Topic, &r.topics.first()?.name),
        Request::Api(Api::Fetch(r)) => (Read, Topic, &r.topics.first()?.topic),
        Request::Api(Api::DescribeProducers(r)) => (Read, Topic, &r.topics.first()?.name),
        Request::Api(Api::DescribeTopicPartitions(r)) => (Describe, Topic, &r.topics.first()?.name),
        Request::Api(Api::DescribeConfigs(r)) => {
            (DescribeConfigs, Topic, &r.resources.first()?.resource_name)
        }
        Request::Api(Api::CreatePartitions(r)) => (Alter, Topic, &r.topics.first()?.name),
        Request::Api(Api::Heartbeat(r)) => (Read, Group, &r.group_id),
        Request::Api(Api::ListPartitionReassignments(_)) => (Describe, Cluster, CLUSTER),
        Request::Api(_) | Request::Telemetry(_) => return None,
    };
    Some((operation, resource, name.into()))
}

/// Returns `None` if the broker has not decided.
fn is_denied(response: &Response) -> Option<bool> {
    let code = match response {
        Response::Produce(r) => r.responses[0].partition_responses[0].error_code,
        Response::Fetch(r) => r.responses[0].partitions[0].error_code,
        Response::DescribeProducers(r) => r.topics[0].partitions[0].error_code,
        Response::DescribeTopicPartitions(r) => r.topics[0].error_code,
        Response::DescribeConfigs(r) => r.results[0].error_code,
        Response::CreatePartitions(r) => r.results[0].error_code,
        Response::Heartbeat(r) => r.error_code,
        Response::ListPartitionReassignments(r) => r.error_code,
        _ => return None,
    };
    (code != ErrorCode::REPLICA_NOT_AVAILABLE)
        .then(|| code.name().ends_with("AUTHORIZATION_FAILED"))
}
