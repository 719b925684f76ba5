//! The address that other brokers of the cluster connect to, and the checks of all settings about
//! them.

use quipu_base::config::{BrokerConfig, Settings};

use super::error::PlanError;
use super::listeners::Listener;
use crate::endpoint::{Endpoint, is_bare};

/// Adds missing ports to the addresses for other brokers.
///
/// `quipu.peer.listen` gets the port that `quipu.voters` has for this broker, and
/// `quipu.peer.advertised` gets that of `quipu.peer.listen`. A broker that is not among the voters
/// has to name its port.
pub(super) fn add_ports(settings: &mut Settings) {
    let config = BrokerConfig::new(settings.clone());
    let own = config.voters.get(&config.node_id).and_then(|address| port_of(address));
    add_port(settings, "quipu.peer.listen", own);
    let listen = settings.get("quipu.peer.listen").and_then(port_of);
    add_port(settings, "quipu.peer.advertised", listen);
}

fn add_port(settings: &mut Settings, name: &str, port: Option<u16>) {
    let address = settings.get(name).filter(|address| !address.is_empty() && is_bare(address));
    if let Some((address, port)) = address.zip(port) {
        let whole = format!("{address}:{port}");
        settings.set(name, &whole).expect("an address is a text, with a port too");
    }
}

fn port_of(address: &str) -> Option<u16> {
    address.rsplit_once(':')?.1.parse().ok()
}

/// Returns the address to bind for other brokers: `quipu.peer.listen`, or else the address of this
/// broker in `quipu.voters`. Returns `None` for a single broker, and if no address is set. Each
/// config has already been checked by itself.
pub(super) fn listen(config: &BrokerConfig) -> Result<Option<Endpoint>, PlanError> {
    let given = config.settings().get("quipu.peer.listen").filter(|address| !address.is_empty());
    if config.is_alone() {
        return match given {
            Some(_) => Err(PlanError::PeerListenAlone),
            None => Ok(None),
        };
    }

    let Some(own) = &config.peer_address else { return Ok(None) };
    let (name, address) = match given {
        Some(address) => ("quipu.peer.listen (--peer-listen)", address),
        None => ("quipu.voters (--voters)", own.as_str()),
    };
    if is_bare(address) {
        return Err(PlanError::PeerWithoutPort { setting: name, address: address.to_string() });
    }

    let listen = Endpoint::parse(address)
        .map_err(|cause| PlanError::InvalidAddress { setting: name.to_string(), cause })?;
    if listen.port == 0 {
        return Err(PlanError::PeerPortZero { setting: name, own: own.to_string() });
    }

    Ok(Some(listen))
}

/// Checks that clients and other brokers connect to different ports.
pub(super) fn apart(peers: &Endpoint, listeners: &[Listener]) -> Result<(), PlanError> {
    let same_host =
        |one: &Endpoint| one.host == peers.host || one.is_wildcard() || peers.is_wildcard();
    match listeners
        .iter()
        .find(|listener| listener.listen.port == peers.port && same_host(&listener.listen))
    {
        None => Ok(()),
        Some(listener) => {
            Err(PlanError::SharedPort { clients: listener.listen.clone(), peers: peers.clone() })
        }
    }
}
