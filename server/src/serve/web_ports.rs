//! The ports of a broker that speak HTTP: those for metrics and health, the console and the
//! schema registry.

use std::net::SocketAddr;

use quipu_net::Node;

use super::error::ServeError;
use crate::console::plan::BoundConsole;
use crate::monitoring::Monitoring;
use crate::plan::Plan;
use crate::registry::plan::BoundRegistry;

/// The ports, before the broker has started.
pub(super) struct WebPorts {
    pub(super) monitoring: Option<Monitoring>,
    pub(super) console: Option<BoundConsole>,
    pub(super) registry: Option<BoundRegistry>,
}

/// Where they are, for the banner.
pub(super) struct WebAddresses {
    pub(super) http: Option<SocketAddr>,
    /// The URL of the console.
    pub(super) console: Option<String>,
    /// The URL of the schema registry.
    pub(super) registry: Option<String>,
}

impl WebPorts {
    pub(super) fn start(mut self, plan: &Plan, node: &Node) -> Result<WebAddresses, ServeError> {
        for (listener, local) in plan.listeners.iter().zip(node.local_addrs()) {
            let name = &listener.listen.name;
            self.console.iter_mut().for_each(|it| it.listener_is_at(name, local.port()));
            self.registry.iter_mut().for_each(|it| it.listener_is_at(name, local.port()));
        }

        let registry = self.registry.map(BoundRegistry::start).transpose()?;
        if let Some((console, registry)) = self.console.as_mut().zip(registry.as_ref()) {
            console.offer(registry)?;
        }

        Ok(WebAddresses {
            console: self.console.map(BoundConsole::start).transpose()?,
            registry: registry.map(|registry| registry.url),
            http: self.monitoring.map(|monitoring| monitoring.watch(plan, node)).transpose()?,
        })
    }
}
