//! How the console and the schema registry of a broker connect to their own cluster: through a
//! listener, as any client does.

use std::collections::BTreeMap;

use quipu_cli::client_file::{ClientFile, Properties};
use quipu_client::Address;
use quipu_security::console_logins::{properties_for_listener, requires_certificate};
use quipu_security::settings::{Protocol, SecuritySettings};
use quipu_transport::security::Security;

use super::error::ConsoleError;
use super::names::{CLIENT_CONFIG, LISTENER};
use super::plan::{ConsolePlan, value_of};
use crate::endpoint::Endpoint;

/// A listener for clients.
pub(crate) struct OwnListener {
    pub(crate) name: String,
    pub(crate) protocol: Protocol,
    /// Where clients reach it, on this broker and perhaps on others.
    pub(crate) addresses: Vec<Endpoint>,
}

/// Plans the console of a broker with these settings. The listeners come in the order in which they
/// are preferred.
pub(crate) fn plan(
    settings: &BTreeMap<String, String>,
    listeners: &[OwnListener],
    tls: Security,
) -> Result<ConsolePlan, ConsoleError> {
    let file = value_of(settings, CLIENT_CONFIG).map(ClientFile::read_properties).transpose();
    let file = file.map_err(|why| ConsoleError::ClientConfig(why.to_string()))?.unwrap_or_default();
    if !file.bootstrap.is_empty() {
        return ConsolePlan::new(settings, file.bootstrap, &file.properties, tls);
    }

    let listener = choose(settings, listeners)?;
    if listener.lacks_certificate(settings, &file.properties) {
        return Err(ConsoleError::NeedsCertificate(listener.name.clone()));
    }

    let properties = listener.client_properties(settings, file.properties);
    let plan = ConsolePlan::new(settings, listener.bootstrap(), &properties, tls)?;
    Ok(plan.through(&listener.name))
}

impl OwnListener {
    pub(crate) fn bootstrap(&self) -> Vec<Address> {
        self.addresses.iter().map(|at| Address { host: at.host.clone(), port: at.port }).collect()
    }

    /// Returns whether it requires a certificate, and a client with these properties has none.
    pub(crate) fn lacks_certificate(
        &self,
        settings: &BTreeMap<String, String>,
        client: &Properties,
    ) -> bool {
        let own = SecuritySettings::new(settings).of_listener(&self.name);

        requires_certificate(&own, self.protocol)
            && !client.0.keys().any(|name| name.starts_with("ssl.keystore."))
    }

    /// Completes the properties of a client with what the broker's settings say about this listener.
    pub(crate) fn client_properties(
        &self,
        settings: &BTreeMap<String, String>,
        given: Properties,
    ) -> Properties {
        let own = SecuritySettings::new(settings).of_listener(&self.name);
        let is_trust = |name: &String| name.starts_with("ssl.truststore.");

        let mut properties = properties_for_listener(&own, self.protocol);
        if given.0.keys().any(is_trust) {
            properties.retain(|name, _| !is_trust(name));
        }
        properties.extend(given.0);
        Properties(properties)
    }
}

/// Prefers a listener with logins: an open one may be meant for brokers alone, with all rights.
pub(crate) fn preferred(listeners: &[OwnListener]) -> Option<&OwnListener> {
    listeners.iter().find(|it| it.protocol.sasl).or(listeners.first())
}

fn choose<'a>(
    settings: &BTreeMap<String, String>,
    listeners: &'a [OwnListener],
) -> Result<&'a OwnListener, ConsoleError> {
    match value_of(settings, LISTENER) {
        Some(name) => {
            let named = listeners.iter().find(|it| it.name.eq_ignore_ascii_case(name));
            named.ok_or_else(|| ConsoleError::UnknownListener(name.to_owned()))
        }
        None => preferred(listeners).ok_or(ConsoleError::NoListener),
    }
}
