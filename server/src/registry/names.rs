//! The names of the schema registry's configs.

/// What all of them begin with.
pub(crate) const PREFIX: &str = "quipu.schema.registry.";

pub(crate) const LISTEN: &str = "quipu.schema.registry.listen";
pub(crate) const ALLOW_ANONYMOUS: &str = "quipu.schema.registry.allow.anonymous";
pub(crate) const TLS: &str = "quipu.schema.registry.tls";
pub(crate) const CLIENT_CONFIG: &str = "quipu.schema.registry.client.config";
pub(crate) const TOPIC: &str = "quipu.schema.registry.topic";
pub(crate) const FOREIGN_GROUP: &str = "quipu.schema.registry.foreign.group";
pub(crate) const COMPATIBILITY: &str = "quipu.schema.registry.compatibility";
