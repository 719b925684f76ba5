//! The checked settings of a schema registry, its port, and its start.

use std::collections::BTreeMap;
use std::io;
use std::net::TcpListener;

use quipu_base::topic_names;
use quipu_cli::client_file::{ClientFile, Properties};
use quipu_cli::entropy::entropy;
use quipu_client::Address;
use quipu_registry::interface::{Level, RegistrySettings};
use quipu_registry_server::RegistryOptions;
use quipu_security::console_logins::cluster_logins;
use quipu_security::of_client;
use quipu_security::settings::SecuritySettings;
use quipu_transport::security::Security;

use super::error::RegistryError;
use super::logins::SaslLogins;
use super::names::{ALLOW_ANONYMOUS, CLIENT_CONFIG, COMPATIBILITY, FOREIGN_GROUP, LISTEN, TOPIC};
use super::running::RunningRegistry;
use crate::addresses;
use crate::console::own_listener::{self, OwnListener};
use crate::console::plan::{is_true, value_of};
use crate::endpoint::{Endpoint, is_bare};

/// The property of its Kafka client that limits the mechanisms with which users' logins are tried.
const MECHANISMS: &str = "sasl.enabled.mechanisms";

type Settings = BTreeMap<String, String>;

/// A registry that has no port yet.
pub(crate) struct RegistryPlan {
    listen: Endpoint,
    allows_anonymous: bool,
    options: RegistryOptions,
    /// The listener of this broker that it connects to.
    listener: Option<String>,
}

/// A registry that has its port, and does not answer yet.
pub(crate) struct BoundRegistry {
    plan: RegistryPlan,
    sockets: Vec<TcpListener>,
}

impl RegistryPlan {
    /// `properties` are those of its Kafka client, and `tls` is its own.
    pub(crate) fn new(
        settings: &Settings,
        bootstrap: Vec<Address>,
        properties: &Properties,
        tls: Security,
    ) -> Result<RegistryPlan, RegistryError> {
        let listen = value_of(settings, LISTEN).unwrap_or_default();
        if is_bare(listen) {
            return Err(RegistryError::WithoutPort(listen.to_owned()));
        }

        let client = SecuritySettings::new(&properties.0);
        let allows_anonymous = is_true(settings, ALLOW_ANONYMOUS);
        let logins = cluster_logins(&client, value_of(&properties.0, MECHANISMS))?
            .filter(|_| !allows_anonymous);

        let options = RegistryOptions {
            bootstrap,
            security: of_client(&client)?,
            tls: tls.acceptor,
            logins: logins.map(|logins| Box::new(SaslLogins(logins)) as _),
            settings: machine_settings(settings)?,
            is_lazy: false,
        };

        Ok(RegistryPlan {
            listen: Endpoint::parse(listen)?,
            allows_anonymous,
            options,
            listener: None,
        })
    }

    /// Plans the registry of a broker, which connects to a listener as the console does.
    pub(crate) fn of_broker(
        settings: &Settings,
        listeners: &[OwnListener],
        tls: Security,
    ) -> Result<RegistryPlan, RegistryError> {
        let file = value_of(settings, CLIENT_CONFIG).map(ClientFile::read_properties).transpose();
        let file =
            file.map_err(|why| RegistryError::ClientConfig(why.to_string()))?.unwrap_or_default();
        if !file.bootstrap.is_empty() {
            return RegistryPlan::new(settings, file.bootstrap, &file.properties, tls);
        }

        let listener = own_listener::preferred(listeners).ok_or(RegistryError::NoListener)?;
        if listener.lacks_certificate(settings, &file.properties) {
            return Err(RegistryError::NeedsCertificate(listener.name.clone()));
        }

        // These name all mechanisms of the listener, and the file the one of the registry's own user.
        let mut of_listener = listener.client_properties(settings, Properties::default()).0;
        let mut properties = listener.client_properties(settings, file.properties);
        let enabled = of_listener.remove("sasl.mechanism").filter(|names| !names.is_empty());
        if let Some(enabled) = enabled {
            properties.0.entry(MECHANISMS.into()).or_insert(enabled);
        }

        let plan = RegistryPlan::new(settings, listener.bootstrap(), &properties, tls)?;
        Ok(RegistryPlan { listener: Some(listener.name.clone()), ..plan })
    }

    pub(crate) fn bind(self) -> Result<BoundRegistry, RegistryError> {
        Ok(BoundRegistry { sockets: self.sockets()?, plan: self })
    }

    /// Does the same beside a test cluster: the system chooses a port if its own is taken, and the
    /// brokers get no request before the registry does.
    pub(crate) fn bind_for_tests(mut self) -> Result<BoundRegistry, RegistryError> {
        self.options.is_lazy = true;

        match self.sockets() {
            Err(RegistryError::Listen { cause, .. })
                if cause.kind() == io::ErrorKind::AddrInUse =>
            {
                self.listen.port = 0;
                self.bind()
            }
            sockets => Ok(BoundRegistry { sockets: sockets?, plan: self }),
        }
    }

    fn sockets(&self) -> Result<Vec<TcpListener>, RegistryError> {
        let addresses = addresses::of(&self.listen)?;
        let is_loopback = addresses.iter().all(|at| at.ip().to_canonical().is_loopback());
        let has_logins = self.options.logins.is_some();

        if !is_loopback && !has_logins && !self.allows_anonymous {
            return Err(RegistryError::Anonymous(self.listen.clone()));
        }
        if !is_loopback && has_logins && self.options.tls.is_none() {
            tracing::warn!(
                address = %self.listen,
                "the schema registry at {} takes passwords without TLS; see docs/guides/schema-registry.md",
                self.listen
            );
        }

        let sockets: io::Result<_> = addresses.into_iter().map(quipu_net::listen).collect();
        sockets.map_err(|cause| RegistryError::Listen { endpoint: self.listen.clone(), cause })
    }
}

impl BoundRegistry {
    /// Takes the port that a listener has got, which the system may have chosen.
    pub(crate) fn listener_is_at(&mut self, name: &str, port: u16) {
        if self.plan.listener.as_deref() == Some(name) {
            let unknown = self.plan.options.bootstrap.iter_mut().filter(|at| at.port == 0);
            unknown.for_each(|at| at.port = port);
        }
    }

    /// Starts to answer.
    pub(crate) fn start(self) -> Result<RunningRegistry, RegistryError> {
        let RegistryPlan { listen, options, .. } = self.plan;
        let port = self.sockets[0].local_addr().map_err(RegistryError::Thread)?.port();
        let host = if listen.is_wildcard() { "localhost".to_owned() } else { listen.host.clone() };
        let scheme = if options.tls.is_some() { "https" } else { "http" };
        let url = format!("{scheme}://{}", Endpoint { host, port, ..listen });
        let has_logins = options.logins.is_some();

        quipu_registry_server::start(self.sockets, options).map_err(RegistryError::Thread)?;
        Ok(RunningRegistry { url, has_logins })
    }
}

fn machine_settings(settings: &Settings) -> Result<RegistrySettings, RegistryError> {
    let defaults = RegistrySettings::default();
    let level = value_of(settings, COMPATIBILITY)
        .map(|name| Level::parse(name).ok_or_else(|| RegistryError::Level(name.to_owned())));

    let topic = value_of(settings, TOPIC).map_or(defaults.topic, str::to_owned);
    if let Some(why) = topic_names::refuse(&topic) {
        return Err(RegistryError::Topic(why));
    }

    Ok(RegistrySettings {
        topic,
        foreign_group: value_of(settings, FOREIGN_GROUP)
            .map_or(defaults.foreign_group, str::to_owned),
        default_level: level.transpose()?.unwrap_or(defaults.default_level),
        seed: u128::from_le_bytes(entropy()?) as u64,
    })
}
