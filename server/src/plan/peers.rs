//! The address that other brokers of the cluster connect to, and the checks of all settings about
//! them.

use quipu_core::config::{BrokerConfig, Settings};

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
pub(super) fn listen(config: &BrokerConfig) -> Result<Option<Endpoint>, String> {
    let given = config.settings().get("quipu.peer.listen").filter(|address| !address.is_empty());
    if config.is_alone() {
        return match given {
            Some(_) => {
                Err("quipu.peer.listen (--peer-listen) is for other brokers, but quipu.voters \
                     (--voters) is not set: name the brokers that elect the controller there, or \
                     remove this setting"
                    .to_string())
            }
            None => Ok(None),
        };
    }
    let Some(own) = &config.peer_address else { return Ok(None) };
    let (name, address) = match given {
        Some(address) => ("quipu.peer.listen (--peer-listen)", address),
        None => ("quipu.voters (--voters)", own.as_str()),
    };
    if is_bare(address) {
        return Err(format!(
            "{name}: '{address}' has no port; write HOST:PORT, as in {address}:9192"
        ));
    }
    let listen = Endpoint::parse(address).map_err(|why| format!("{name}: {why}"))?;
    if listen.port == 0 {
        return Err(format!(
            "{name}: other brokers connect to {own}, so port 0, which picks any free port, cannot \
             be used"
        ));
    }
    Ok(Some(listen))
}

/// Checks that clients and other brokers connect to different ports.
pub(super) fn apart(peers: &Endpoint, listeners: &[Listener]) -> Result<(), String> {
    let same_host =
        |one: &Endpoint| one.host == peers.host || one.is_wildcard() || peers.is_wildcard();
    match listeners
        .iter()
        .find(|listener| listener.listen.port == peers.port && same_host(&listener.listen))
    {
        None => Ok(()),
        Some(listener) => Err(format!(
            "clients connect to {} and other brokers to {peers}: these must be different ports \
             (listeners, --listen; quipu.peer.listen, --peer-listen; quipu.voters, --voters)",
            listener.listen
        )),
    }
}
