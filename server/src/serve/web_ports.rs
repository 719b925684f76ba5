//! The ports of a broker that speak HTTP: that for metrics and health, and that of the console.

use std::net::SocketAddr;

use quipu_net::Node;

use super::error::ServeError;
use crate::console::plan::BoundConsole;
use crate::monitoring::Monitoring;
use crate::plan::Plan;

/// The ports, before the broker has started.
pub(super) struct WebPorts {
    pub(super) monitoring: Option<Monitoring>,
    pub(super) console: Option<BoundConsole>,
}

/// Where they are, for the banner.
pub(super) struct WebAddresses {
    pub(super) http: Option<SocketAddr>,
    /// The URL of the console.
    pub(super) console: Option<String>,
}

impl WebPorts {
    pub(super) fn start(self, plan: &Plan, node: &Node) -> Result<WebAddresses, ServeError> {
        let console = self.console.map(|mut console| {
            for (listener, local) in plan.listeners.iter().zip(node.local_addrs()) {
                console.listener_is_at(&listener.listen.name, local.port());
            }
            console.start()
        });

        Ok(WebAddresses {
            http: self.monitoring.map(|monitoring| monitoring.watch(plan, node)).transpose()?,
            console: console.transpose()?,
        })
    }
}
