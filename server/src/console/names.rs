//! The names of the console's configs.

use quipu_security::CONSOLE_LISTENER;

use crate::web_service::service::{ConfigNames, Service};

/// What all of them begin with.
pub(crate) const PREFIX: &str = "quipu.console.";

pub(crate) const LISTEN: &str = "quipu.console.listen";
pub(crate) const URL: &str = "quipu.console.url";
pub(crate) const TLS: &str = "quipu.console.tls";
pub(crate) const READ_ONLY: &str = "quipu.console.read.only";
pub(crate) const ALLOW_ANONYMOUS: &str = "quipu.console.allow.anonymous";
pub(crate) const CLIENT_CONFIG: &str = "quipu.console.client.config";
pub(crate) const SCHEMA_REGISTRY: &str = "quipu.console.schema.registry";

/// The address of the console in `quipu dev` and `quipu console`.
pub(crate) const DEFAULT_ADDRESS: &str = "127.0.0.1:9080";

pub(crate) const CONSOLE: &Service = &Service {
    name: "console",
    command: "console",
    guide: "docs/guides/console.md",
    usual_port: 9080,
    tls_listener: CONSOLE_LISTENER,
    configs: ConfigNames {
        listen: LISTEN,
        allow_anonymous: ALLOW_ANONYMOUS,
        tls: TLS,
        client_config: CLIENT_CONFIG,
        listener: Some("quipu.console.listener"),
    },
};
