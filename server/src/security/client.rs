//! TLS and SASL for the command line, from the settings of Kafka's Java client.

use std::fmt;
use std::sync::{Arc, OnceLock};

use quipu_client::ClientSettings;
use quipu_net::client::{Events, Kafka};
use quipu_net::security::{Connector, Handshake, Security, Socket};
use tokio_rustls::rustls::ClientConfig;

use super::client_sasl::Credentials;
use super::java_options::JavaOptions;
use super::settings::{Protocol, SecuritySettings};
use super::tls;

/// A command talks to one cluster, as one user, however many clients it opens.
static OF_COMMAND: OnceLock<Security> = OnceLock::new();

/// Sets how all clients of this process connect.
pub(crate) fn configure(settings: &SecuritySettings) -> Result<(), String> {
    let settings =
        &settings.clone().with_java_options(JavaOptions::read(|name| std::env::var(name).ok()));

    let protocol = Protocol::parse(settings.get("security.protocol").unwrap_or("PLAINTEXT"))?;
    if !protocol.is_plain() {
        let sasl = protocol.sasl.then(|| Credentials::read(settings)).transpose()?;
        let tls = protocol.tls.then(|| tls::client(settings).map(Arc::new)).transpose()?;
        OF_COMMAND.get_or_init(|| Security {
            connector: Some(Arc::new(Login { tls, sasl })),
            ..Security::default()
        });
    }
    Ok(())
}

/// Opens a client.
pub(crate) fn open(settings: ClientSettings) -> (Kafka, Events) {
    Kafka::open_secured(settings, OF_COMMAND.get().cloned().unwrap_or_default())
}

struct Login {
    tls: Option<Arc<ClientConfig>>,
    sasl: Option<Credentials>,
}

impl fmt::Debug for Login {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Login").finish_non_exhaustive()
    }
}

impl Connector for Login {
    fn connect<'a>(
        &'a self,
        host: &'a str,
        mut socket: Box<dyn Socket>,
    ) -> Handshake<'a, Box<dyn Socket>> {
        Box::pin(async move {
            if let Some(config) = &self.tls {
                socket = tls::connect(config.clone(), host, socket).await?.0;
            }
            if let Some(sasl) = &self.sasl {
                sasl.log_in(&mut socket)
                    .await
                    .map_err(|why| format!("the SASL login failed: {why}"))?;
            }
            Ok(socket)
        })
    }
}
