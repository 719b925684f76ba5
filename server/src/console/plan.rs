//! The checked settings of a console, its port, and its start.

use quipu_base::config::value_validation::words;
use quipu_cli::client_file::Properties;
use quipu_cli::schema::location;
use quipu_console::options::{Access, ConsoleOptions};
use quipu_console::processes::Processes;
use quipu_http::url::HttpUrl;
use quipu_registry_client::options::SchemaRegistry;
use quipu_security::settings::SecuritySettings;
use quipu_transport::security::Security;

use super::error::ConsoleError;
use super::logins::access;
use super::names::{CONSOLE, READ_ONLY, SCHEMA_REGISTRY, URL};
use crate::endpoint::Endpoint;
use crate::registry::running::RunningRegistry;
use crate::web_service::own_listener::ServiceClient;
use crate::web_service::port::{BoundPort, Guards, IfTaken, Port};
use crate::web_service::service::{ServiceSettings, is_true, value_of};

/// A console that has no port yet.
pub(crate) struct ConsolePlan {
    port: Port,
    client: ServiceClient,
    /// They get the brokers at the start, when the port of each listener is known.
    options: ConsoleOptions,
}

/// A console that has its port, and does not answer yet.
pub(crate) struct BoundConsole {
    plan: ConsolePlan,
    port: BoundPort,
}

impl ConsolePlan {
    /// `tls` is its own.
    pub(crate) fn new(
        settings: &ServiceSettings,
        client: ServiceClient,
        tls: Security,
    ) -> Result<ConsolePlan, ConsoleError> {
        let port = Port::new(CONSOLE, settings)?;
        let properties = &client.properties;

        let urls = words(value_of(settings, URL).unwrap_or_default()).map(|text| url(URL, text));
        let options = ConsoleOptions {
            bootstrap: Vec::new(),
            client_id: value_of(&properties.0, "client.id").unwrap_or("quipu-console").to_owned(),
            access: access(&SecuritySettings::new(&properties.0))?,
            tls: tls.acceptor,
            urls: urls.collect::<Result<_, _>>()?,
            is_read_only: is_true(settings, READ_ONLY),
            schema_registry: schema_registry(settings, properties)?,
            processes: None,
        };

        Ok(ConsolePlan { port, client, options })
    }

    pub(crate) fn bind(self) -> Result<BoundConsole, ConsoleError> {
        self.bind_or(IfTaken::Fail)
    }

    pub(crate) fn bind_or(self, if_taken: IfTaken) -> Result<BoundConsole, ConsoleError> {
        let ConsoleOptions { access, tls, urls, .. } = &self.options;
        let guards = Guards {
            has_logins: matches!(access, Access::Personal(_)),
            has_tls: tls.is_some() || urls.iter().any(|url| url.is_https),
        };

        Ok(BoundConsole { port: self.port.bind(guards, if_taken)?, plan: self })
    }
}

impl BoundConsole {
    /// Returns the address that was asked for, if it was taken.
    pub(crate) fn taken(&self) -> Option<&Endpoint> {
        self.port.taken.as_ref()
    }

    /// Takes the port that a listener has got, which the system may have chosen.
    pub(crate) fn listener_is_at(&mut self, name: &str, port: u16) {
        self.plan.client.listener_is_at(name, port);
    }

    /// Lets the console use the registry of its own process, unless another one was named.
    pub(crate) fn offer(&mut self, registry: &RunningRegistry) -> Result<(), ConsoleError> {
        let ConsolePlan { options, client: ServiceClient { properties, .. }, .. } = &mut self.plan;
        if options.schema_registry.is_some() {
            return Ok(());
        }

        let own = location::registry_at(url(SCHEMA_REGISTRY, &registry.url)?, properties)?;
        let lacks_login = registry.has_logins && own.login.is_none() && own.token.is_none();
        options.schema_registry =
            Some(if lacks_login { location::with_cluster_logins(own, properties) } else { own });
        Ok(())
    }

    /// Lets the console kill and restart brokers.
    pub(crate) fn controls(&mut self, processes: Processes) {
        self.plan.options.processes = Some(processes);
    }

    /// Starts to answer. Returns the URL to open.
    pub(crate) fn start(self) -> Result<String, ConsoleError> {
        let ConsolePlan { client, mut options, .. } = self.plan;
        let own = format!("{}/", self.port.url(options.tls.is_some()));
        options.bootstrap = client.bootstrap;

        // The name in the address is one that the operator has chosen.
        options.urls.extend(own.parse::<HttpUrl>());
        quipu_console::start(self.port.sockets, options).map_err(ConsoleError::Thread)?;
        Ok(own)
    }
}

fn url(name: &'static str, text: &str) -> Result<HttpUrl, ConsoleError> {
    text.parse().map_err(|cause| ConsoleError::Url { name, cause })
}

/// Returns the registry. Its login and its TLS are in the client's properties, under Confluent's names.
fn schema_registry(
    settings: &ServiceSettings,
    properties: &Properties,
) -> Result<Option<SchemaRegistry>, ConsoleError> {
    let named = match value_of(settings, SCHEMA_REGISTRY) {
        Some(text) => Some(url(SCHEMA_REGISTRY, text)?),
        None => location::url_in(properties).transpose()?,
    };

    Ok(named.map(|url| location::registry_at(url, properties)).transpose()?)
}
