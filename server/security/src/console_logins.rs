//! The security of the Kafka clients of the console and the schema registry: one for all visitors,
//! or one with each visitor's login.

use std::collections::BTreeMap;
use std::sync::Arc;

use quipu_base::config::value_validation::words;
use quipu_base::sasl::mechanisms::Mechanism;
use quipu_transport::security::Security;
use tokio_rustls::rustls::ClientConfig;

use crate::client::with_login;
use crate::client_sasl::{Credentials, TOKEN_URL};
use crate::error::SecurityError;
use crate::listener::client_auth;
use crate::settings::{Protocol, SecuritySettings};
use crate::tls::{self, ClientAuth};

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

/// The ways in which visitors can log in.
pub struct VisitorLogins {
    tls: Option<Arc<ClientConfig>>,
    mechanisms: Vec<Mechanism>,
}

/// Returns the logins of a console with these client properties. Visitors log in only if the
/// properties have SASL, and no login.
pub fn visitor_logins(settings: &SecuritySettings) -> Result<Option<VisitorLogins>, SecurityError> {
    if OWN_LOGIN.iter().any(|name| settings.get(name).is_some()) {
        return Ok(None);
    }

    cluster_logins(settings, settings.get("sasl.mechanism"))
}

/// Returns the user and the password of a client with these properties, or its token without a user.
pub fn own_login(settings: &SecuritySettings) -> Option<(Option<String>, String)> {
    Credentials::read(settings).ok()?.into_parts().ok()
}

/// Returns the logins with these mechanisms, or with all, where a client with these properties
/// connects. There are none if it does not use SASL.
pub fn cluster_logins(
    settings: &SecuritySettings,
    mechanisms: Option<&str>,
) -> Result<Option<VisitorLogins>, SecurityError> {
    let protocol = Protocol::parse(settings.get("security.protocol").unwrap_or("PLAINTEXT"))?;
    if !protocol.sasl {
        return Ok(None);
    }

    let mechanisms = words(mechanisms.unwrap_or(OFFERED)).map(Mechanism::parse);
    let mechanisms: Result<Vec<Mechanism>, _> = mechanisms.collect();
    Ok(Some(VisitorLogins {
        tls: protocol.tls.then(|| tls::client(settings).map(Arc::new)).transpose()?,
        mechanisms: mechanisms
            .map_err(|why| SecurityError::ClientMechanism { reason: why.to_string() })?,
    }))
}

/// Returns the properties of a client of this listener. They have none of the broker's credentials.
pub fn properties_for_listener(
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
pub fn requires_certificate(listener: &SecuritySettings, protocol: Protocol) -> bool {
    protocol.tls && client_auth(listener, protocol).ok() == Some(ClientAuth::Required)
}

impl VisitorLogins {
    /// Returns the names of the mechanisms that are offered.
    pub fn mechanisms(&self) -> Vec<&'static str> {
        self.mechanisms.iter().map(|mechanism| mechanism.name()).collect()
    }

    /// Returns the security of a visitor's client, or `None` if the mechanism is not offered.
    pub fn security(&self, mechanism: &str, user: &str, secret: &str) -> Option<Security> {
        let mechanism = self.mechanisms.iter().find(|offered| offered.name() == mechanism)?;
        Some(with_login(self.tls.clone(), Some(Credentials::entered(*mechanism, user, secret))))
    }
}
