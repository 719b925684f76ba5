//! What a console is started with. Nothing of it can be changed by a request.

use std::sync::Arc;

use quipu_client::Address;
use quipu_http::url::HttpUrl;
use quipu_registry_client::options::SchemaRegistry;
use quipu_transport::security::{Acceptor, Security};

use crate::processes::Processes;

/// The settings of a console.
pub struct ConsoleOptions {
    /// The brokers to connect to first. At least one.
    pub bootstrap: Vec<Address>,
    /// The client id of its requests.
    pub client_id: String,
    /// As whom it talks to the brokers.
    pub access: Access,
    /// Its own TLS.
    pub tls: Option<Arc<dyn Acceptor>>,
    /// The URLs at which browsers reach it, besides `localhost` and IP addresses.
    pub urls: Vec<HttpUrl>,
    /// Whether it refuses all changes.
    pub is_read_only: bool,
    /// The registry of the schemas of records.
    pub schema_registry: Option<SchemaRegistry>,
    /// The brokers that it may kill and restart.
    pub processes: Option<Processes>,
}

/// As whom a console talks to the brokers.
pub enum Access {
    /// All visitors share one client.
    Shared(Security),
    /// Each visitor logs in, and gets a client of their own.
    Personal(Box<dyn Logins>),
}

/// Turns what a visitor enters into the login of a Kafka client.
pub trait Logins: Send {
    /// Returns the SASL mechanisms that visitors choose from. The first is the default.
    fn mechanisms(&self) -> Vec<&'static str>;
    /// Returns the security of a client with this password or token. `None` if the mechanism is not
    /// offered.
    fn security(&self, mechanism: &str, user: &str, secret: &str) -> Option<Security>;
}
