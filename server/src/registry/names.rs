//! The names of the schema registry's configs.

use quipu_security::REGISTRY_LISTENER;

use crate::web_service::service::{ConfigNames, Service};

/// What all of them begin with.
pub(crate) const PREFIX: &str = "quipu.schema.registry.";

pub(crate) const LISTEN: &str = "quipu.schema.registry.listen";
pub(crate) const ALLOW_ANONYMOUS: &str = "quipu.schema.registry.allow.anonymous";
pub(crate) const TLS: &str = "quipu.schema.registry.tls";
pub(crate) const CLIENT_CONFIG: &str = "quipu.schema.registry.client.config";
pub(crate) const TOPIC: &str = "quipu.schema.registry.topic";
pub(crate) const FOREIGN_GROUP: &str = "quipu.schema.registry.foreign.group";
pub(crate) const COMPATIBILITY: &str = "quipu.schema.registry.compatibility";

pub(crate) const REGISTRY: &Service = &Service {
    name: "schema registry",
    command: "schema-registry",
    guide: "docs/guides/schema-registry.md",
    usual_port: 8081,
    tls_listener: REGISTRY_LISTENER,
    configs: ConfigNames {
        listen: LISTEN,
        allow_anonymous: ALLOW_ANONYMOUS,
        tls: TLS,
        client_config: CLIENT_CONFIG,
        listener: None,
    },
};
