//! How the console of a broker connects to its own cluster: through a listener, as any client does.

use std::collections::BTreeMap;

use quipu_cli::client_file::{ClientFile, Properties};
use quipu_client::Address;
use quipu_net::security::Security;
use quipu_security::console_logins::{properties_for_listener, requires_certificate};
use quipu_security::settings::{Protocol, SecuritySettings};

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
    let own = SecuritySettings::new(settings).of_listener(&listener.name);
    let has = |prefix: &str| file.properties.0.keys().any(|name| name.starts_with(prefix));
    if requires_certificate(&own, listener.protocol) && !has("ssl.keystore.") {
        return Err(ConsoleError::NeedsCertificate(listener.name.clone()));
    }

    let mut properties = properties_for_listener(&own, listener.protocol);
    properties.retain(|name, _| !(name.starts_with("ssl.truststore.") && has("ssl.truststore.")));
    properties.extend(file.properties.0);

    let address = |at: &Endpoint| Address { host: at.host.clone(), port: at.port };
    let bootstrap = listener.addresses.iter().map(address).collect();
    let plan = ConsolePlan::new(settings, bootstrap, &Properties(properties), tls)?;
    Ok(plan.through(&listener.name))
}

/// Prefers a listener with logins: an open one may be meant for brokers alone, with all rights.
fn choose<'a>(
    settings: &BTreeMap<String, String>,
    listeners: &'a [OwnListener],
) -> Result<&'a OwnListener, ConsoleError> {
    match value_of(settings, LISTENER) {
        Some(name) => {
            let named = listeners.iter().find(|it| it.name.eq_ignore_ascii_case(name));
            named.ok_or_else(|| ConsoleError::UnknownListener(name.to_owned()))
        }
        None => {
            let with_logins = listeners.iter().find(|it| it.protocol.sasl);
            with_logins.or(listeners.first()).ok_or(ConsoleError::NoListener)
        }
    }
}
