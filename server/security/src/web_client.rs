//! TLS to web servers, with the same checks of certificates as between brokers.

use std::collections::BTreeMap;
use std::sync::Arc;

use quipu_base::sasl::mechanisms::Mechanism;
use quipu_transport::security::Connector;

use crate::client::without_login;
use crate::error::SecurityError;
use crate::own_certificate::Identity;
use crate::settings::SecuritySettings;
use crate::verifiers::ServerVerifier;
use crate::x509_fields::Role;
use crate::{jaas, tls};

/// Returns the TLS that trusts the authorities in a PEM file, or those of the system.
pub fn trusting(ca_file: Option<&str>) -> Result<Arc<dyn Connector>, SecurityError> {
    let mut settings = BTreeMap::new();
    if let Some(file) = ca_file {
        settings.insert("ssl.truststore.location".to_owned(), file.to_owned());
    }

    tls::client(&SecuritySettings::new(&settings)).map(without_login)
}

/// Returns the TLS from a health check to a listener of its own node. It does not check the server,
/// whose certificate seldom names the loopback address. So nothing secret may be sent.
pub fn to_own_node(
    settings: &SecuritySettings,
    listener: &str,
) -> Result<Arc<dyn Connector>, SecurityError> {
    let settings = settings.of_listener(listener);

    // A keystore takes time to open.
    let is_required =
        settings.own("ssl.client.auth").is_some_and(|it| it.eq_ignore_ascii_case("required"));
    let own = is_required.then(|| Identity::required(&settings, Role::Client)).transpose()?;

    let verifier = ServerVerifier { trust: None, checks_host: false };
    tls::client_with(&settings, verifier, own).map(without_login)
}

/// Returns the TLS to an OAuth provider. As in Kafka, its `ssl.*` settings are JAAS options.
pub(crate) fn to_provider(
    settings: &SecuritySettings,
) -> Result<Arc<dyn Connector>, SecurityError> {
    let options = jaas::of_listener(settings, Mechanism::Bearer)?;

    tls::client(&SecuritySettings::new(&options)).map(without_login)
}
