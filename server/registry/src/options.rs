//! What a registry is started with.

use quipu_client::Address;
use quipu_registry::interface::RegistrySettings;
use quipu_transport::security::Security;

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
}
