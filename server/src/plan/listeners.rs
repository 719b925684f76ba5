//! The listeners of a node, each with its advertised address.

use quipu_base::config::Settings;
use quipu_base::config::value_validation::words;

use super::error::{PlanError, set};
use crate::addresses::host_name;
use crate::endpoint::{Endpoint, is_bare};

/// A local address, and the advertised one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Listener {
    /// The address to bind.
    pub(crate) listen: Endpoint,
    /// The address that clients are told to connect to. Port 0 stands for the port that was bound.
    pub(crate) advertised: Endpoint,
}

/// Returns the listeners for clients, at least one.
pub(super) fn of_clients(settings: &Settings) -> Result<Vec<Listener>, PlanError> {
    let mut listen = parsed("listeners", settings.get("listeners").unwrap_or("127.0.0.1:9092"))?;
    listen.retain(|endpoint| !is_controllers(settings, endpoint));
    if listen.is_empty() {
        return Err(PlanError::NoClientListener);
    }

    let addresses = advertised(settings)?;
    let single = listen.len() == 1;
    listen
        .into_iter()
        .map(|endpoint| reachable(with_advertised(endpoint, &addresses, single)))
        .collect()
}

/// Returns the controller listener, if there is one.
pub(super) fn of_controller(settings: &Settings) -> Result<Option<Listener>, PlanError> {
    let addresses = advertised(settings)?;
    let listen = listed(settings, "listeners")?
        .into_iter()
        .find(|endpoint| is_controllers(settings, endpoint));
    Ok(listen.map(|listen| with_advertised(listen, &addresses, false)))
}

/// Returns the index of the listener whose advertised address other brokers can reach.
pub(crate) fn between_brokers(settings: &Settings, listeners: &[Listener]) -> Option<usize> {
    let name = settings
        .get("inter.broker.listener.name")
        .or(settings.get("security.inter.broker.protocol"));
    listeners
        .iter()
        .position(|listener| listener.listen.name.eq_ignore_ascii_case(name.unwrap_or("PLAINTEXT")))
}

/// Listens at the advertised ports on all addresses, unless `listeners` is set. Kafka's images do
/// the same.
pub(super) fn listen_as_advertised(settings: &mut Settings) -> Result<(), PlanError> {
    let addresses = listed(settings, "advertised.listeners")?;
    if addresses.is_empty() || settings.get("listeners").is_some() {
        return Ok(());
    }
    let listeners: Vec<String> =
        addresses.iter().map(|at| format!("{}://:{}", at.name, at.port)).collect();
    set(settings, "listeners", &listeners.join(","))
}

/// Returns the addresses in a config.
pub(super) fn listed(settings: &Settings, name: &str) -> Result<Vec<Endpoint>, PlanError> {
    parsed(name, settings.get(name).unwrap_or_default())
}

pub(super) fn parsed(name: &str, value: &str) -> Result<Vec<Endpoint>, PlanError> {
    let invalid = |cause| PlanError::InvalidAddress { setting: name.into(), cause };
    words(value).map(|word| Endpoint::parse(word).map_err(invalid)).collect()
}

/// Returns the advertised addresses. One without a port gets port 0, which stands for the bound
/// port.
fn advertised(settings: &Settings) -> Result<Vec<Endpoint>, PlanError> {
    let one = |word: &str| if is_bare(word) { format!("{word}:0") } else { word.to_string() };
    let all: Vec<String> =
        words(settings.get("advertised.listeners").unwrap_or_default()).map(one).collect();
    parsed("advertised.listeners", &all.join(","))
}

fn is_controllers(settings: &Settings, endpoint: &Endpoint) -> bool {
    words(settings.get("controller.listener.names").unwrap_or_default())
        .any(|name| name.eq_ignore_ascii_case(&endpoint.name))
}

/// Returns the settings with complete addresses, as Kafka shows them to tools: `listeners` with the
/// name of each listener, and `advertised.listeners` even if it was not set.
pub(super) fn spelled_out(settings: &Settings, listeners: &[Listener]) -> Settings {
    let mut settings = settings.clone();
    let named = |word: &str| {
        if word.contains("://") { word.to_string() } else { format!("PLAINTEXT://{word}") }
    };
    let bound = settings
        .get("listeners")
        .map(|value| words(value).map(named).collect::<Vec<_>>().join(","));
    let addresses = listeners.iter().map(|listener| {
        let port = if listener.advertised.port == 0 {
            listener.listen.port
        } else {
            listener.advertised.port
        };
        format!("{}://{}", listener.listen.name, Endpoint { port, ..listener.advertised.clone() })
    });

    // If the system chooses a port, it is not known yet.
    let is_known = !listeners.is_empty()
        && listeners
            .iter()
            .all(|listener| listener.listen.port != 0 || listener.advertised.port != 0);
    let addresses = is_known.then(|| addresses.collect::<Vec<_>>().join(","));

    for (name, value) in [("listeners", bound), ("advertised.listeners", addresses)] {
        if let Some(value) = value {
            settings.set(name, &value).expect("a list of addresses that were read");
        }
    }

    settings
}

fn with_advertised(listen: Endpoint, addresses: &[Endpoint], single: bool) -> Listener {
    let named = addresses.iter().find(|endpoint| endpoint.name == listen.name);
    let named = named.or_else(|| addresses.first().filter(|_| single && addresses.len() == 1));
    let advertised = match named {
        Some(endpoint) => endpoint.clone(),
        None => Endpoint { port: 0, ..listen.clone() },
    };

    // If no host is configured, clients are told the host name of this machine, as in Kafka.
    let own =
        Some(&advertised).filter(|advertised| advertised.host.is_empty()).and_then(|_| host_name());
    Listener { listen, advertised: Endpoint { host: own.unwrap_or(advertised.host), ..advertised } }
}

fn reachable(listener: Listener) -> Result<Listener, PlanError> {
    let Listener { listen, advertised } = &listener;
    if advertised.is_wildcard() {
        return Err(PlanError::AdvertisedWildcard {
            host: advertised.host.to_string(),
            listener: listen.name.to_string(),
            listen: listen.clone(),
        });
    }

    Ok(listener)
}
