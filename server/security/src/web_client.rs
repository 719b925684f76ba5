//! TLS to a web server, with the same checks of certificates as between brokers.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use quipu_transport::security::Socket;
use tokio_rustls::rustls::ClientConfig;

use crate::error::SecurityError;
use crate::settings::SecuritySettings;
use crate::tls;

/// The authorities that a client trusts.
#[derive(Clone, Debug)]
pub struct WebTls(Arc<ClientConfig>);

impl WebTls {
    /// Trusts the authorities in a PEM file, or those of the system.
    pub fn new(ca_file: Option<&str>) -> Result<WebTls, SecurityError> {
        let mut settings = BTreeMap::new();
        if let Some(file) = ca_file {
            settings.insert("ssl.truststore.location".to_owned(), file.to_owned());
            settings.insert("ssl.truststore.type".to_owned(), "PEM".to_owned());
        }

        Ok(WebTls(Arc::new(tls::client(&SecuritySettings::new(&settings))?)))
    }

    /// Makes the handshake.
    pub async fn connect(
        &self,
        host: &str,
        socket: Box<dyn Socket>,
    ) -> io::Result<Box<dyn Socket>> {
        let secured = tls::connect(Arc::clone(&self.0), host, socket).await;
        let advise = |why| io::Error::other(format!("{why} (see quipu.remote.s3.ca.file)"));

        Ok(secured.map_err(advise)?.0)
    }
}
