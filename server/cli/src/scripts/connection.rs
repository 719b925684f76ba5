//! The flags and client properties with which scripts connect to a cluster.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use quipu_admin::connection::Connection;
use quipu_client::{Address, ClientSettings};

use super::error::ScriptError;
use super::properties::Properties;
use crate::arguments::address;
use crate::remote::Remote;

/// Properties of a shared client.properties that Kafka's scripts also ignore or overwrite. The
/// scripts for which one of them has a meaning take it before.
const WITHOUT_EFFECT: [&str; 14] = [
    "acks",
    "auto.offset.reset",
    "batch.size",
    "bootstrap.servers",
    "compression.type",
    "enable.auto.commit",
    "enable.idempotence",
    "group.id",
    "key.deserializer",
    "key.serializer",
    "linger.ms",
    "session.timeout.ms",
    "value.deserializer",
    "value.serializer",
];

/// The beginnings of the properties in such a file that are for a schema registry.
const OF_REGISTRIES: [&str; 3] = ["basic.auth.", "bearer.auth.", "schema.registry."];

// No doc comment: clap would show it as the description of each script.
#[derive(Args, Debug)]
pub(super) struct ConnectionFlags {
    /// The brokers to connect to first
    #[arg(short, long, alias = "broker-list", required = true, value_name = "HOST:PORT,...")]
    #[arg(env = "QUIPU_BOOTSTRAP", value_delimiter = ',', value_parser = address)]
    bootstrap_server: Vec<Address>,
    /// A file with client properties
    #[arg(short, long, aliases = ["producer.config", "consumer.config"], value_name = "FILE")]
    #[arg(env = "QUIPU_COMMAND_CONFIG")]
    command_config: Option<PathBuf>,
}

impl ConnectionFlags {
    /// Opens a client for admin requests.
    pub(super) fn open(&self) -> Result<Connection, ScriptError> {
        self.open_with(self.properties(&[])?, Role::Admin)
    }

    /// Returns the properties of the file, overridden by `pairs`.
    pub(super) fn properties(&self, pairs: &[(String, String)]) -> Result<Properties, ScriptError> {
        Properties::read(self.command_config.as_deref(), pairs)
    }

    pub(super) fn open_with(
        &self,
        properties: Properties,
        role: Role,
    ) -> Result<Connection, ScriptError> {
        let (remote, settings) = self.settings(properties, role)?;
        Ok(remote.open_with(settings))
    }

    /// Takes the properties that all clients have. Fails if any other is left.
    pub(super) fn settings(
        &self,
        mut properties: Properties,
        role: Role,
    ) -> Result<(Remote, ClientSettings), ScriptError> {
        let security = properties.security()?;
        let timeout = Duration::from_millis(properties.number("default.api.timeout.ms", 60_000)?);
        let remote = Remote::of_script(self.bootstrap_server.clone(), timeout, security);

        let usual = remote.settings();
        let client_id = match role {
            Role::Admin => &usual.client_id,
            Role::Producer => "console-producer",
            Role::Consumer => "console-consumer",
        };

        let settings = ClientSettings {
            client_id: properties.text_or("client.id", client_id),
            request_timeout_ms: properties
                .number("request.timeout.ms", usual.request_timeout_ms)?,
            retry_backoff_ms: properties.number("retry.backoff.ms", usual.retry_backoff_ms)?,
            metadata_max_age_ms: properties
                .number("metadata.max.age.ms", usual.metadata_max_age_ms)?,
            auto_create_topics: role == Role::Producer,
            ..usual
        };

        properties.discard(|name| WITHOUT_EFFECT.contains(&name));
        properties.discard(|name| OF_REGISTRIES.iter().any(|start| name.starts_with(start)));
        properties.finish()?;
        Ok((remote, settings))
    }
}

/// The kind of client that a script is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    Admin,
    Producer,
    Consumer,
}
