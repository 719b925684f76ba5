//! Decides how each listener and the links between nodes are secured, and loads their certificates.

use std::collections::BTreeMap;
use std::sync::Arc;

use quipu_base::config::value_validation::words;
use quipu_base::config::{BrokerConfig, Settings};
use quipu_cli::settings::{Given, Origin, is_secret};
use quipu_security::dynamic_stores::DynamicStores;
use quipu_security::error::SecurityError;
use quipu_security::java_options::JavaOptions;
use quipu_security::settings::{Protocol, SecuritySettings};
use quipu_security::used_settings::{Purpose, SecuredPort};
use quipu_security::{HTTP_LISTENER, admits_anyone, of_http, of_listener, of_peers};
use quipu_transport::security::Security;

use super::error::PlanError;
use super::kraft::is_loopback;
use super::listeners::{self, Listener};

/// The security of a node.
#[derive(Debug, Default)]
pub(crate) struct Protection {
    /// By the name of the listener.
    pub(crate) listeners: BTreeMap<String, Security>,
    pub(crate) peers: Security,
    pub(crate) http: Security,
    pub(crate) stores: Arc<DynamicStores>,
    ports: Vec<SecuredPort>,
    /// What is left open, one line each.
    pub(crate) warnings: Vec<String>,
}

impl Protection {
    /// `layers` are the sources of `settings`. They also have the settings of single listeners.
    /// `http` is the address of the HTTP endpoint, if the node has one.
    pub(super) fn load(
        settings: &Settings,
        layers: &[Vec<Given>],
        java: JavaOptions,
        listeners: &[Listener],
        http: Option<&str>,
        is_alone: bool,
    ) -> Result<Protection, PlanError> {
        let all =
            SecuritySettings::new(layers.iter().flatten().map(|given| (&given.name, &given.value)));
        let all = all.with_java_options(java);
        let acls = BrokerConfig::new(settings.clone()).security;
        let mut protection =
            Protection { stores: DynamicStores::new(&all).into(), ..Protection::default() };

        if settings.get("quipu.http.tls").is_some_and(|is_on| is_on.eq_ignore_ascii_case("true")) {
            protection.http = of_http(HTTP_LISTENER, &all, &protection.stores)
                .map_err(|cause| PlanError::HttpTls { cause })?;
            protection
                .ports
                .push(SecuredPort { listener: HTTP_LISTENER.into(), purpose: Purpose::Http });
        } else if http.is_some()
            && let Some(name) = asks_for_https(settings, layers, HTTP_LISTENER)
        {
            return Err(PlanError::HttpWithoutTls { setting: name });
        }

        for at in listeners.iter().map(|listener| &listener.listen) {
            let named = |why| PlanError::Listener {
                name: at.name.to_string(),
                at: at.clone(),
                cause: Box::new(why),
            };

            let protocol = protocol(settings, &at.name).map_err(named)?;
            let security = of_listener(all.of_listener(&at.name), protocol, &protection.stores);
            let security = security.map_err(|why| named(why.into()))?;
            protection.listeners.insert(at.name.clone(), security);
            protection.ports.push(SecuredPort {
                listener: at.name.clone(),
                purpose: Purpose::Clients(protocol),
            });

            let is_guarded = acls.restricts("ANONYMOUS") && !acls.allows_without_acl;
            if !is_guarded
                && admits_anyone(&all.of_listener(&at.name), protocol)
                && !is_loopback(&at.to_string())
            {
                protection.warnings.push(format!(
                    "listener {}://{at}: whoever reaches it can read, write and delete \
                     everything; see docs/guides/security.md",
                    at.name
                ));
            }
        }

        if !is_alone {
            let (listener, mode) = between_nodes(settings, listeners)?;
            protection.peers = of_peers(all.of_listener(&listener), mode, &protection.stores)
                .map_err(|cause| PlanError::PeerTls { cause })?;
            if mode != "off" {
                protection.ports.push(SecuredPort { listener, purpose: Purpose::Nodes });
            }

            if mode != "require"
                && (protection.is_used() || acls.has_authorizer || listeners.is_empty())
            {
                protection.warnings.push(
                    "whoever reaches the port for other nodes can act as one: set \
                     quipu.peer.tls=require"
                        .into(),
                );
            }
        }

        Ok(protection)
    }

    /// Loads the TLS of the console or the schema registry. Its certificate is kept current like
    /// that of a listener.
    pub(super) fn secure_web_port(
        &mut self,
        name: &str,
        all: &SecuritySettings,
    ) -> Result<Security, SecurityError> {
        self.ports.push(SecuredPort { listener: name.into(), purpose: Purpose::Http });
        of_http(name, all, &self.stores)
    }

    /// Returns whether a setting has an effect on what is secured.
    pub(super) fn acts_on(&self, name: &str) -> bool {
        match name {
            "super.users" => !self.peers.is_open(),
            "security.inter.broker.protocol" => self.is_used(),
            _ => self.ports.iter().any(|port| port.acts_on(name)),
        }
    }

    /// Returns whether anything is secured.
    fn is_used(&self) -> bool {
        self.listeners.values().chain([&self.peers]).any(|security| !security.is_open())
    }
}

/// Returns a setting that would give the HTTP endpoint or the console TLS if it were a listener, unless a
/// listener has its name.
pub(super) fn asks_for_https(
    settings: &Settings,
    layers: &[Vec<Given>],
    port: &str,
) -> Option<String> {
    let mut listeners =
        words(settings.get("listeners").unwrap_or_default()).filter_map(|at| at.split_once("://"));
    if listeners.any(|(name, _)| name.eq_ignore_ascii_case(port)) {
        return None;
    }

    let has_tls = |protocol| Protocol::parse(protocol).is_ok_and(|it| it.tls);
    if settings.mapped_protocol(port).is_some_and(has_tls) {
        return Some(format!("{} in listener.security.protocol.map", port.to_uppercase()));
    }

    let prefix = format!("listener.name.{}.ssl.", port.to_lowercase());
    let mut names = layers.iter().flatten().map(|given| &given.name);
    names.find(|name| name.to_lowercase().starts_with(&prefix)).cloned()
}

/// Returns a warning for each secret on the command line. Config providers must not have been
/// applied yet.
pub(super) fn exposed_secrets(layers: &[Vec<Given>]) -> Vec<String> {
    let flags = layers
        .iter()
        .flatten()
        .filter(|given| matches!(given.origin, Origin::Flag(_)) && !given.value.contains("${"));
    flags
        .filter(|given| is_secret(&given.name))
        .map(|given| {
            format!(
                "other users can see {} in the list of processes: move it to the config file",
                given.name
            )
        })
        .collect()
}

pub(super) fn protocol(settings: &Settings, listener: &str) -> Result<Protocol, PlanError> {
    Protocol::parse(settings.mapped_protocol(listener).unwrap_or(listener))
        .map_err(|cause| PlanError::UnmappedListener { cause })
}

/// Returns the listener whose `ssl.*` settings nodes use between them, and the value of
/// `quipu.peer.tls`.
///
/// One link carries what Kafka sends over its controller listener and its inter-broker listener. So
/// it is secured if either of them is. If no listener is the inter-broker one, all count.
pub(super) fn between_nodes<'a>(
    settings: &'a Settings,
    listeners: &[Listener],
) -> Result<(String, &'a str), PlanError> {
    let list = |name| words(settings.get(name).unwrap_or_default());
    let mut names: Vec<&str> =
        list("controller.listener.names").chain(list("security.inter.broker.protocol")).collect();

    // A dedicated controller has no inter-broker listener, but must choose as the brokers do.
    names.extend(list("inter.broker.listener.name").filter(|_| listeners.is_empty()));
    match listeners::between_brokers(settings, listeners) {
        Some(at) => names.push(&listeners[at].listen.name),
        None => names.extend(listeners.iter().map(|listener| listener.listen.name.as_str())),
    }

    let mut used = Vec::new();
    for name in names {
        let unmapped = Protocol::parse(name).unwrap_or_default();
        used.push((name, settings.mapped_protocol(name).map_or(Ok(unmapped), Protocol::parse)?));
    }

    let encrypted = used.iter().find(|(_, protocol)| protocol.tls);
    let mode =
        match (settings.get("quipu.peer.tls"), used.iter().find(|(_, protocol)| protocol.sasl)) {
            (Some(mode), _) => mode,
            (None, Some((name, _))) => {
                return Err(PlanError::SaslBetweenNodes { listener: name.to_string() });
            }
            (None, None) if encrypted.is_some() => "require",
            (None, None) => "off",
        };

    Ok((encrypted.or(used.first()).map(|(name, _)| name.to_string()).unwrap_or_default(), mode))
}
