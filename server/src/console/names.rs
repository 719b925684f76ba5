//! The names of the console's configs.

/// What all of them begin with.
pub(crate) const PREFIX: &str = "quipu.console.";

pub(crate) const LISTEN: &str = "quipu.console.listen";
pub(crate) const URL: &str = "quipu.console.url";
pub(crate) const TLS: &str = "quipu.console.tls";
pub(crate) const READ_ONLY: &str = "quipu.console.read.only";
pub(crate) const ALLOW_ANONYMOUS: &str = "quipu.console.allow.anonymous";
pub(crate) const LISTENER: &str = "quipu.console.listener";
pub(crate) const CLIENT_CONFIG: &str = "quipu.console.client.config";
pub(crate) const SCHEMA_REGISTRY: &str = "quipu.console.schema.registry";

/// The address of the console in `quipu dev` and `quipu console`.
pub(crate) const DEFAULT_ADDRESS: &str = "127.0.0.1:9080";
