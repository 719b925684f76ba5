//! TLS and SASL for the command line, from the settings of Kafka's Java client.

use std::fmt;
use std::sync::Arc;

use quipu_transport::security::{Connector, Handshake, Security, Socket};
use tokio_rustls::rustls::ClientConfig;

use crate::client_sasl::Credentials;
use crate::error::SecurityError;
use crate::handshake_error::HandshakeError;
use crate::java_options::JavaOptions;
use crate::settings::{Protocol, SecuritySettings};
use crate::tls;

/// Returns the security of a client with these settings.
pub fn of_client(settings: &SecuritySettings) -> Result<Security, SecurityError> {
    let java = JavaOptions::read(|name| std::env::var(name).ok());
    let settings = &settings.clone().with_java_options(java);
    let protocol = Protocol::parse(settings.get("security.protocol").unwrap_or("PLAINTEXT"))?;
    if protocol.is_plain() {
        return Ok(Security::default());
    }

    let sasl = protocol.sasl.then(|| Credentials::read(settings)).transpose()?;
    let tls = protocol.tls.then(|| tls::client(settings).map(Arc::new)).transpose()?;
    Ok(with_login(tls, sasl))
}

pub(crate) fn with_login(tls: Option<Arc<ClientConfig>>, sasl: Option<Credentials>) -> Security {
    Security { connector: Some(Arc::new(Login { tls, sasl })), ..Security::default() }
}

pub(crate) fn without_login(tls: ClientConfig) -> Arc<dyn Connector> {
    Arc::new(Login { tls: Some(Arc::new(tls)), sasl: None })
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
        tls::handshake(async move {
            if let Some(config) = &self.tls {
                socket = tls::connect(config.clone(), host, socket).await?.0;
            }
            if let Some(sasl) = &self.sasl {
                sasl.log_in(&mut socket).await.map_err(|cause| HandshakeError::Login { cause })?;
            }
            Ok(socket)
        })
    }
}
