//! Translates Kafka's settings for the controller quorum into `quipu.voters` and the address for
//! other nodes.

use quipu_base::config::value_validation::words;
use quipu_base::config::{BrokerConfig, Settings};

use super::error::{PlanError, set};
use super::listeners::{self, Listener};
use super::lone_broker;
use crate::endpoint::Endpoint;

pub(super) const VOTERS: &str = "controller.quorum.voters";
pub(super) const SERVERS: &str = "controller.quorum.bootstrap.servers";
/// A node without a controller listener meets the others so far above the port of its inter-broker
/// listener.
const PEER_PORT_ABOVE: u16 = 100;

/// The voters that Kafka's settings name.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Quorum {
    /// The settings have no effect: the broker is alone, or has `quipu.voters`.
    Unused,
    /// A list of `id@host:port`.
    Voters(String),
    /// The addresses of the voters. Their ids must be asked for.
    Servers(Vec<Endpoint>),
}

/// Reads Kafka's settings. `by_variable` tells whether they come from the environment of an image.
///
/// A single voter is a cluster if it `takes_brokers`. Otherwise it mostly means a single broker, which
/// opens no port for others. In a file it always does if the voter is this node or on this machine.
/// A node with only the role of a broker joins that voter.
pub(super) fn quorum(
    config: &BrokerConfig,
    by_variable: bool,
    takes_brokers: bool,
) -> Result<Quorum, PlanError> {
    let list = |name| words(config.settings().get(name).unwrap_or_default()).collect::<Vec<_>>();
    let voters = list(VOTERS);
    let servers = list(SERVERS);
    if !config.is_alone() {
        return no_strangers(config, &voters).map(|()| Quorum::Unused);
    }

    let is_single = match (&voters[..], &servers[..]) {
        ([], []) => true,
        _ if config.cluster.is_controller_only => false,
        _ if !may_vote(config.settings()) && !lone_broker::has_run_alone(config.settings()) => {
            false
        }
        ([only], _) => {
            let (id, address) = only.split_once('@').unwrap_or((only, ""));
            let is_own = id == config.node_id.to_string();
            let is_here = is_loopback(address);
            let is_single = if by_variable { is_own && is_here } else { is_own || is_here };

            is_single && !(is_own && takes_brokers)
        }
        ([], [only]) if takes_brokers && is_own_port(config.settings(), only) => false,
        ([], [only]) => !by_variable || is_loopback(only) && is_own_port(config.settings(), only),
        _ => false,
    };
    if is_single {
        return Ok(Quorum::Unused);
    }

    if voters.is_empty() {
        return listeners::listed(config.settings(), SERVERS).map(Quorum::Servers);
    }
    Ok(Quorum::Voters(voters.join(",")))
}

/// Checks that `controller.quorum.voters` names no node that `quipu.voters` lacks. It would be
/// ignored.
fn no_strangers(config: &BrokerConfig, voters: &[&str]) -> Result<(), PlanError> {
    let is_known = |id: &str| {
        config.voters.keys().chain([&config.node_id]).any(|known| known.to_string() == id)
    };
    let ids = voters.iter().filter_map(|voter| voter.split('@').next());
    match ids.filter(|id| !is_known(id)).collect::<Vec<_>>().join(", ") {
        none if none.is_empty() => Ok(()),
        ids => Err(PlanError::UnknownVoters { ids }),
    }
}

pub(super) fn is_loopback(address: &str) -> bool {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    host.eq_ignore_ascii_case("localhost") || host.starts_with("127.") || host == "[::1]"
}

/// Returns whether an address has the port of this node's controller listener.
fn is_own_port(settings: &Settings, address: &str) -> bool {
    let own = listeners::of_controller(settings).ok().flatten();
    own.is_some_and(|own| address.ends_with(&format!(":{}", own.listen.port)))
}

/// Returns whether the node has the role of a controller, and a port for that.
pub(super) fn is_controller(settings: &Settings) -> bool {
    let listener = listeners::of_controller(settings).ok().flatten();

    words(settings.get("process.roles").unwrap_or_default()).any(|role| role == "controller")
        && listener.is_some_and(|it| it.listen.port != 0)
}

/// Returns whether all voters are named by a loopback address.
pub(super) fn is_on_loopback(settings: &Settings) -> bool {
    let mut all = [VOTERS, SERVERS]
        .into_iter()
        .flat_map(|name| words(settings.get(name).unwrap_or_default()));

    all.all(|voter| is_loopback(voter.split_once('@').map_or(voter, |(_, address)| address)))
}

pub(super) fn may_vote(settings: &Settings) -> bool {
    !words(settings.get("process.roles").unwrap_or_default()).eq(["broker"])
}

/// Returns the address to bind for other nodes, and the one at which they reach a node that is no
/// voter.
pub(super) fn peer_listener(settings: &Settings) -> Result<Listener, PlanError> {
    let mut listener = match listeners::of_controller(settings)? {
        Some(listener) => listener,
        None => {
            let all = listeners::of_clients(settings)?;
            let mut listener = all[listeners::between_brokers(settings, &all).unwrap_or(0)].clone();
            listener.listen.port =
                listener.listen.port.checked_add(PEER_PORT_ABOVE).ok_or(PlanError::NoPeerPort)?;
            listener.advertised.port = 0;
            listener
        }
    };

    if let Some(given) = listeners::listed(settings, "quipu.peer.listen")?.pop() {
        (listener.listen, listener.advertised.port) = (given, 0);
    }

    if listener.advertised.port == 0 {
        listener.advertised.port = listener.listen.port;
    }
    Ok(listener)
}

/// Sets `quipu.voters`, and the addresses for other nodes unless they are set.
pub(super) fn adopt(settings: &mut Settings, voters: &str) -> Result<(), PlanError> {
    set(settings, "quipu.voters", voters)?;
    let config = BrokerConfig::new(settings.clone());
    if config.voters.len() != words(voters).count() {
        return Err(PlanError::InvalidVoters { voters: voters.to_string() });
    }
    if config.is_voter() && !may_vote(settings) {
        let id = config.node_id;
        return Err(PlanError::VoterWithoutRole { id, voters: voters.to_string() });
    }

    if config.is_voter() && listeners::of_controller(settings)?.is_none() {
        return Ok(());
    }

    let listener = peer_listener(settings)?;
    if settings.get("quipu.peer.listen").is_none() {
        set(settings, "quipu.peer.listen", &listener.listen.to_string())?;
    }

    if !config.is_voter() && settings.get("quipu.peer.advertised").is_none() {
        set(settings, "quipu.peer.advertised", &listener.advertised.to_string())?;
    }
    Ok(())
}

/// Checks `process.roles` and the cluster id.
pub(super) fn check(config: &BrokerConfig) -> Result<(), PlanError> {
    let roles = config.settings().get("process.roles").unwrap_or_default();
    if !roles.is_empty()
        && !config.cluster.is_controller_only
        && words(roles).all(|role| role != "broker")
    {
        return Err(PlanError::InvalidRoles { roles: roles.to_string() });
    }

    if config.cluster.is_controller_only
        && config.is_alone()
        && config.settings().get(SERVERS).is_none_or(|list| words(list).next().is_none())
    {
        return Err(PlanError::ControllerAlone);
    }

    match &config.cluster.id {
        Some(id)
            if id.len() > 128
                || id.contains("crc32c=")
                || !id.bytes().all(|b| b.is_ascii_graphic()) =>
        {
            Err(PlanError::InvalidClusterId { id: id.to_string() })
        }
        _ => Ok(()),
    }
}
