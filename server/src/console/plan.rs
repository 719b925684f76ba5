//! The checked settings of a console, its port, and its start.

use std::collections::BTreeMap;
use std::io;
use std::net::TcpListener;

use quipu_base::config::value_validation::words;
use quipu_cli::client_file::Properties;
use quipu_cli::schema::location;
use quipu_client::Address;
use quipu_console::options::{Access, ConsoleOptions};
use quipu_console::processes::Processes;
use quipu_http::url::HttpUrl;
use quipu_registry_client::options::SchemaRegistry;
use quipu_security::settings::SecuritySettings;
use quipu_transport::security::Security;

use super::error::ConsoleError;
use super::logins::access;
use super::names::{ALLOW_ANONYMOUS, LISTEN, READ_ONLY, SCHEMA_REGISTRY, URL};
use crate::addresses;
use crate::endpoint::{Endpoint, is_bare};
use crate::registry::running::RunningRegistry;

/// A console that has no port yet.
pub(crate) struct ConsolePlan {
    listen: Endpoint,
    allows_anonymous: bool,
    options: ConsoleOptions,
    /// The properties of its Kafka client.
    properties: Properties,
    /// The listener of this broker that it connects to.
    listener: Option<String>,
}

/// A console that has its port, and does not answer yet.
pub(crate) struct BoundConsole {
    plan: ConsolePlan,
    sockets: Vec<TcpListener>,
}

/// Returns a setting, unless it is empty.
pub(crate) fn value_of<'a>(settings: &'a BTreeMap<String, String>, name: &str) -> Option<&'a str> {
    settings.get(name).map(|value| value.trim()).filter(|value| !value.is_empty())
}

pub(crate) fn is_true(settings: &BTreeMap<String, String>, name: &str) -> bool {
    value_of(settings, name).is_some_and(|value| value.eq_ignore_ascii_case("true"))
}

impl ConsolePlan {
    /// `properties` are those of its Kafka client, and `tls` is its own.
    pub(crate) fn new(
        settings: &BTreeMap<String, String>,
        bootstrap: Vec<Address>,
        properties: &Properties,
        tls: Security,
    ) -> Result<ConsolePlan, ConsoleError> {
        let listen = value_of(settings, LISTEN).unwrap_or_default();
        if is_bare(listen) {
            return Err(ConsoleError::WithoutPort(listen.to_owned()));
        }

        let urls = words(value_of(settings, URL).unwrap_or_default()).map(|text| url(URL, text));
        let options = ConsoleOptions {
            bootstrap,
            client_id: value_of(&properties.0, "client.id").unwrap_or("quipu-console").to_owned(),
            access: access(&SecuritySettings::new(&properties.0))?,
            tls: tls.acceptor,
            urls: urls.collect::<Result<_, _>>()?,
            is_read_only: is_true(settings, READ_ONLY),
            schema_registry: schema_registry(settings, properties)?,
            processes: None,
        };

        Ok(ConsolePlan {
            listen: Endpoint::parse(listen)?,
            allows_anonymous: is_true(settings, ALLOW_ANONYMOUS),
            options,
            properties: properties.clone(),
            listener: None,
        })
    }

    pub(super) fn through(self, listener: &str) -> ConsolePlan {
        ConsolePlan { listener: Some(listener.to_owned()), ..self }
    }

    pub(crate) fn bind(self) -> Result<BoundConsole, ConsoleError> {
        Ok(BoundConsole { sockets: self.sockets()?, plan: self })
    }

    /// Does the same, but lets the system choose a port if its own is taken. Returns that address too.
    pub(crate) fn bind_anywhere(
        mut self,
    ) -> Result<(BoundConsole, Option<Endpoint>), ConsoleError> {
        match self.sockets() {
            Err(ConsoleError::Listen { endpoint, cause })
                if cause.kind() == io::ErrorKind::AddrInUse =>
            {
                self.listen.port = 0;
                Ok((self.bind()?, Some(endpoint)))
            }
            sockets => Ok((BoundConsole { sockets: sockets?, plan: self }, None)),
        }
    }

    fn sockets(&self) -> Result<Vec<TcpListener>, ConsoleError> {
        let addresses = addresses::of(&self.listen)?;
        let is_loopback = addresses.iter().all(|at| at.ip().to_canonical().is_loopback());
        let has_logins = matches!(self.options.access, Access::Personal(_));
        if !is_loopback && !has_logins && !self.allows_anonymous {
            return Err(ConsoleError::Anonymous(self.listen.clone()));
        }

        let has_tls =
            self.options.tls.is_some() || self.options.urls.iter().any(|url| url.is_https);
        if !is_loopback && has_logins && !has_tls {
            tracing::warn!(
                address = %self.listen,
                "the console at {} takes passwords without TLS; see docs/guides/console.md",
                self.listen
            );
        }

        let sockets: io::Result<_> = addresses.into_iter().map(quipu_net::listen).collect();
        sockets.map_err(|cause| ConsoleError::Listen { endpoint: self.listen.clone(), cause })
    }
}

impl BoundConsole {
    /// Takes the port that a listener has got, which the system may have chosen.
    pub(crate) fn listener_is_at(&mut self, name: &str, port: u16) {
        if self.plan.listener.as_deref() == Some(name) {
            let unknown = self.plan.options.bootstrap.iter_mut().filter(|at| at.port == 0);
            unknown.for_each(|at| at.port = port);
        }
    }

    /// Lets the console use the registry of its own process, unless another one was named.
    pub(crate) fn offer(&mut self, registry: &RunningRegistry) -> Result<(), ConsoleError> {
        let ConsolePlan { options, properties, .. } = &mut self.plan;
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
        let ConsolePlan { listen, mut options, .. } = self.plan;
        let port = self.sockets[0].local_addr().map_err(ConsoleError::Thread)?.port();
        let host = if listen.is_wildcard() { "localhost".to_owned() } else { listen.host.clone() };
        let own = Endpoint { host, port, ..listen };
        let own = format!("http{}://{own}/", if options.tls.is_some() { "s" } else { "" });

        // The name in the address is one that the operator has chosen.
        options.urls.extend(own.parse::<HttpUrl>());
        quipu_console::start(self.sockets, options).map_err(ConsoleError::Thread)?;
        Ok(own)
    }
}

fn url(name: &'static str, text: &str) -> Result<HttpUrl, ConsoleError> {
    text.parse().map_err(|cause| ConsoleError::Url { name, cause })
}

/// Returns the registry. Its login and its TLS are in the client's properties, under Confluent's names.
fn schema_registry(
    settings: &BTreeMap<String, String>,
    properties: &Properties,
) -> Result<Option<SchemaRegistry>, ConsoleError> {
    let named = match value_of(settings, SCHEMA_REGISTRY) {
        Some(text) => Some(url(SCHEMA_REGISTRY, text)?),
        None => location::url_in(properties).transpose()?,
    };

    Ok(named.map(|url| location::registry_at(url, properties)).transpose()?)
}
