//! The security of the console's Kafka clients: one for all visitors, or one with each visitor's login.

use std::collections::BTreeMap;
use std::sync::Arc;

use quipu_console::options::{Access, Logins};
use quipu_core::config::value_validation::words;
use quipu_core::exchange::sasl::mechanisms::Mechanism;
use quipu_net::security::Security;
use tokio_rustls::rustls::ClientConfig;

use super::client::{of_client, with_login};
use super::client_sasl::{Credentials, TOKEN_URL};
use super::error::SecurityError;
use super::listener::client_auth;
use super::settings::{Protocol, SecuritySettings};
use super::tls::{self, ClientAuth};

/// The properties that give a client a login of its own.
const OWN_LOGIN: [&str; 3] = ["sasl.jaas.config", "sasl.username", TOKEN_URL];

/// The settings of a listener with which a client can check the certificates of brokers.
const TRUST: [&str; 5] = [
    "ssl.truststore.location",
    "ssl.truststore.password",
    "ssl.truststore.type",
    "ssl.truststore.certificates",
    "ssl.endpoint.identification.algorithm",
];

/// The mechanisms that are offered if the settings name none, the most usual first.
const OFFERED: &str = "SCRAM-SHA-512,SCRAM-SHA-256,PLAIN,OAUTHBEARER";

struct VisitorLogins {
    tls: Option<Arc<ClientConfig>>,
    mechanisms: Vec<Mechanism>,
}

/// Returns as whom a console with these client properties connects. Visitors log in if the properties
/// have SASL, and no login.
pub(crate) fn access(settings: &SecuritySettings) -> Result<Access, SecurityError> {
    let protocol = Protocol::parse(settings.get("security.protocol").unwrap_or("PLAINTEXT"))?;
    if !protocol.sasl || OWN_LOGIN.iter().any(|name| settings.get(name).is_some()) {
        return Ok(Access::Shared(of_client(settings)?));
    }

    let mechanisms = words(settings.get("sasl.mechanism").unwrap_or(OFFERED)).map(Mechanism::parse);
    let mechanisms: Result<Vec<Mechanism>, _> = mechanisms.collect();
    Ok(Access::Personal(Box::new(VisitorLogins {
        tls: protocol.tls.then(|| tls::client(settings).map(Arc::new)).transpose()?,
        mechanisms: mechanisms
            .map_err(|why| SecurityError::ClientMechanism { reason: why.to_string() })?,
    })))
}

/// Returns the properties of a client of this listener. They have none of the broker's credentials.
pub(crate) fn properties_for_listener(
    listener: &SecuritySettings,
    protocol: Protocol,
) -> BTreeMap<String, String> {
    let name = match (protocol.sasl, protocol.tls) {
        (false, false) => "PLAINTEXT",
        (false, true) => "SSL",
        (true, false) => "SASL_PLAINTEXT",
        (true, true) => "SASL_SSL",
    };
    let enabled = words(listener.get("sasl.enabled.mechanisms").unwrap_or_default());
    let enabled: Vec<&str> = enabled.filter(|name| Mechanism::parse(name).is_ok()).collect();

    let trust = TRUST.iter().filter_map(|name| Some((*name, listener.given(name)?.to_owned())));
    let all = trust
        .chain([("security.protocol", name.to_owned()), ("sasl.mechanism", enabled.join(","))]);
    all.map(|(name, value)| (name.to_owned(), value)).collect()
}

/// Returns whether a listener admits only clients with a certificate.
pub(crate) fn requires_certificate(listener: &SecuritySettings, protocol: Protocol) -> bool {
    protocol.tls && client_auth(listener, protocol).ok() == Some(ClientAuth::Required)
}

impl Logins for VisitorLogins {
    fn mechanisms(&self) -> Vec<&'static str> {
        self.mechanisms.iter().map(|mechanism| mechanism.name()).collect()
    }

    fn security(&self, mechanism: &str, user: &str, secret: &str) -> Option<Security> {
        let mechanism = self.mechanisms.iter().find(|offered| offered.name() == mechanism)?;
        Some(with_login(self.tls.clone(), Some(Credentials::entered(*mechanism, user, secret))))
    }
}
