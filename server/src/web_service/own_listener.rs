//! How the console and the schema registry of a broker connect to their own cluster: through a
//! listener, as any client does.

use quipu_cli::client_file::{ClientFile, Properties};
use quipu_client::Address;
use quipu_security::console_logins::{properties_for_listener, requires_certificate};
use quipu_security::settings::{Protocol, SecuritySettings};

use super::error::ServiceError;
use super::service::{Service, ServiceSettings, value_of};
use crate::endpoint::Endpoint;

/// A listener for clients.
pub(crate) struct OwnListener {
    pub(crate) name: String,
    pub(crate) protocol: Protocol,
    /// Where clients reach it, on this broker and perhaps on others.
    pub(crate) addresses: Vec<Endpoint>,
}

/// The Kafka client of a service.
pub(crate) struct ServiceClient {
    pub(crate) bootstrap: Vec<Address>,
    pub(crate) properties: Properties,
    /// The listener of this broker that it connects to.
    pub(crate) listener: Option<String>,
    /// All SASL mechanisms of that listener. The properties may name only that of its own user.
    pub(crate) mechanisms: Option<String>,
}

impl ServiceClient {
    /// Returns the client of a service that was told its brokers.
    pub(crate) fn new(bootstrap: Vec<Address>, properties: Properties) -> ServiceClient {
        ServiceClient { bootstrap, properties, listener: None, mechanisms: None }
    }

    /// Returns the client of a service in a broker with these settings. The listeners come in the
    /// order in which they are preferred.
    pub(crate) fn of_broker(
        of: &'static Service,
        settings: &ServiceSettings,
        listeners: &[OwnListener],
    ) -> Result<ServiceClient, ServiceError> {
        let file = value_of(settings, of.configs.client_config).map(ClientFile::read_properties);
        let file = file
            .transpose()
            .map_err(|why| ServiceError::ClientConfig { of, why: why.to_string() })?;
        let file = file.unwrap_or_default();
        if !file.bootstrap.is_empty() {
            return Ok(ServiceClient::new(file.bootstrap, file.properties));
        }

        let listener = choose(of, settings, listeners)?;
        if listener.lacks_certificate(settings, &file.properties) {
            return Err(ServiceError::NeedsCertificate { of, listener: listener.name.clone() });
        }

        let of_listener = listener.client_properties(settings, Properties::default());
        Ok(ServiceClient {
            bootstrap: listener.bootstrap(),
            properties: listener.client_properties(settings, file.properties),
            listener: Some(listener.name.clone()),
            mechanisms: value_of(&of_listener.0, "sasl.mechanism").map(str::to_owned),
        })
    }

    /// Takes the port that a listener has got, which the system may have chosen.
    pub(crate) fn listener_is_at(&mut self, name: &str, port: u16) {
        if self.listener.as_deref() == Some(name) {
            self.bootstrap.iter_mut().filter(|at| at.port == 0).for_each(|at| at.port = port);
        }
    }
}

impl OwnListener {
    fn bootstrap(&self) -> Vec<Address> {
        self.addresses.iter().map(|at| Address { host: at.host.clone(), port: at.port }).collect()
    }

    /// Returns whether it requires a certificate, and a client with these properties has none.
    fn lacks_certificate(&self, settings: &ServiceSettings, client: &Properties) -> bool {
        let own = SecuritySettings::new(settings).of_listener(&self.name);

        requires_certificate(&own, self.protocol)
            && !client.0.keys().any(|name| name.starts_with("ssl.keystore."))
    }

    /// Completes the properties of a client with what the broker's settings say about this listener.
    fn client_properties(&self, settings: &ServiceSettings, given: Properties) -> Properties {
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
fn choose<'a>(
    of: &'static Service,
    settings: &ServiceSettings,
    listeners: &'a [OwnListener],
) -> Result<&'a OwnListener, ServiceError> {
    match of.configs.listener.and_then(|config| Some((config, value_of(settings, config)?))) {
        Some((config, name)) => {
            let named = listeners.iter().find(|it| it.name.eq_ignore_ascii_case(name));
            named.ok_or_else(|| ServiceError::UnknownListener { config, listener: name.to_owned() })
        }
        None => {
            let with_logins = listeners.iter().find(|it| it.protocol.sasl);
            with_logins.or(listeners.first()).ok_or(ServiceError::NoListener { of })
        }
    }
}
