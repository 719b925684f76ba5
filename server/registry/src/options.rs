//! What a registry is started with.

use std::sync::Arc;

use quipu_client::Address;
use quipu_registry::interface::RegistrySettings;
use quipu_transport::security::{Acceptor, Security};

/// The settings of a registry.
pub struct RegistryOptions {
    /// The brokers to connect to first. At least one.
    pub bootstrap: Vec<Address>,
    /// TLS and the login of its Kafka client.
    pub security: Security,
    /// The settings of its machine.
    pub settings: RegistrySettings,
    /// Whether it leaves the brokers alone until its first request, as beside a cluster for tests.
    pub is_lazy: bool,
    /// Its own TLS.
    pub tls: Option<Arc<dyn Acceptor>>,
    /// How its clients log in. Without that, each may do everything.
    pub logins: Option<Box<dyn ClusterLogins>>,
}

/// Turns the credentials of an HTTP request into the login of a Kafka client.
pub trait ClusterLogins: Send {
    /// Returns the security of a client for each SASL mechanism that takes a user's password, or,
    /// without a user, a token.
    fn securities(&self, user: Option<&str>, secret: &str) -> Vec<Security>;
}
