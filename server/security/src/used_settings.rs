//! Which security settings a port acts on. The start names all others, so that none seems to
//! protect something.

use quipu_base::config::listener_security::{Reader, reader};
use quipu_base::sasl::mechanisms::Mechanism;

use crate::settings::{Protocol, normal, prefix};

/// A port, with what it is for.
#[derive(Debug)]
pub struct SecuredPort {
    /// The listener whose prefix its settings can have.
    pub listener: String,
    /// Who connects to it.
    pub purpose: Purpose,
}

/// Who connects to a port.
#[derive(Clone, Copy, Debug)]
pub enum Purpose {
    /// Kafka clients, with this protocol.
    Clients(Protocol),
    /// Other nodes, with TLS.
    Nodes,
    /// Metrics and health, or the console, with TLS.
    Http,
}

impl SecuredPort {
    /// Returns whether this port acts on a setting, which may have any prefixes.
    pub fn acts_on(&self, name: &str) -> bool {
        let name = normal(name);
        let Some(own) = name.strip_prefix(&prefix(&self.listener)) else {
            return self.reads(&name) && !self.needs_prefix(&name);
        };

        let without_mechanism =
            |mechanism: &Mechanism| own.strip_prefix(&(normal(mechanism.name()) + "."));
        match Mechanism::ALL.iter().find_map(without_mechanism) {
            Some(name) => reader(name) == Some(Reader::Mechanism) && self.reads(name),
            None => self.reads(own),
        }
    }

    fn reads(&self, name: &str) -> bool {
        let protocol = match self.purpose {
            Purpose::Clients(protocol) => protocol,
            Purpose::Nodes | Purpose::Http => Protocol { tls: true, sasl: false },
        };
        let is_for_nodes = matches!(self.purpose, Purpose::Nodes);

        match (reader(name), name) {
            (None, _) => false,
            (Some(Reader::Sasl | Reader::Mechanism), _) => protocol.sasl,
            (_, "ssl.endpoint.identification.algorithm") => is_for_nodes,
            (_, "ssl.principal.mapping.rules") => protocol.tls && !protocol.sasl,
            (Some(Reader::Tls), _) => protocol.tls,
        }
    }

    /// Returns whether a setting counts only with the listener's prefix.
    fn needs_prefix(&self, name: &str) -> bool {
        match self.purpose {
            Purpose::Clients(protocol) => protocol.sasl && name == "ssl.client.auth",
            Purpose::Nodes => false,
            Purpose::Http => ["ssl.client.auth", "ssl.principal.mapping.rules"].contains(&name),
        }
    }
}
