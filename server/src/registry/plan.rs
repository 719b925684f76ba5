//! The checked settings of a schema registry, its port, and its start.

use quipu_base::topic_names;
use quipu_cli::entropy::entropy;
use quipu_registry::interface::{Level, RegistrySettings};
use quipu_registry_server::RegistryOptions;
use quipu_security::console_logins::cluster_logins;
use quipu_security::of_client;
use quipu_security::settings::SecuritySettings;
use quipu_transport::security::Security;

use super::error::RegistryError;
use super::logins::SaslLogins;
use super::names::{COMPATIBILITY, FOREIGN_GROUP, REGISTRY, TOPIC};
use super::running::RunningRegistry;
use crate::web_service::own_listener::ServiceClient;
use crate::web_service::port::{BoundPort, Guards, IfTaken, Port};
use crate::web_service::service::{ServiceSettings, value_of};

/// The property of its Kafka client that limits the mechanisms with which users' logins are tried.
const MECHANISMS: &str = "sasl.enabled.mechanisms";

/// A registry that has no port yet.
pub(crate) struct RegistryPlan {
    port: Port,
    client: ServiceClient,
    /// They get the brokers at the start, when the port of each listener is known.
    options: RegistryOptions,
}

/// A registry that has its port, and does not answer yet.
pub(crate) struct BoundRegistry {
    plan: RegistryPlan,
    port: BoundPort,
}

impl RegistryPlan {
    /// `tls` is its own. If its client uses SASL, so must its users, unless the settings allow
    /// anonymous ones.
    pub(crate) fn new(
        settings: &ServiceSettings,
        client: ServiceClient,
        tls: Security,
    ) -> Result<RegistryPlan, RegistryError> {
        let port = Port::new(REGISTRY, settings)?;
        let security = SecuritySettings::new(&client.properties.0);
        let mechanisms =
            value_of(&client.properties.0, MECHANISMS).or(client.mechanisms.as_deref());
        let logins = cluster_logins(&security, mechanisms)?.filter(|_| !port.allows_anonymous);

        let options = RegistryOptions {
            bootstrap: Vec::new(),
            security: of_client(&security)?,
            tls: tls.acceptor,
            logins: logins.map(|logins| Box::new(SaslLogins(logins)) as _),
            settings: machine_settings(settings)?,
            is_lazy: false,
        };
        Ok(RegistryPlan { port, client, options })
    }

    pub(crate) fn bind(self) -> Result<BoundRegistry, RegistryError> {
        self.bind_or(IfTaken::Fail)
    }

    /// Does the same beside a test cluster: the system chooses a port if its own is taken, and the
    /// brokers get no request before the registry does.
    pub(crate) fn bind_for_tests(mut self) -> Result<BoundRegistry, RegistryError> {
        self.options.is_lazy = true;
        self.bind_or(IfTaken::Move)
    }

    fn bind_or(self, if_taken: IfTaken) -> Result<BoundRegistry, RegistryError> {
        let RegistryOptions { logins, tls, .. } = &self.options;
        let guards = Guards { has_logins: logins.is_some(), has_tls: tls.is_some() };

        Ok(BoundRegistry { port: self.port.bind(guards, if_taken)?, plan: self })
    }
}

impl BoundRegistry {
    /// Takes the port that a listener has got, which the system may have chosen.
    pub(crate) fn listener_is_at(&mut self, name: &str, port: u16) {
        self.plan.client.listener_is_at(name, port);
    }

    /// Starts to answer.
    pub(crate) fn start(self) -> Result<RunningRegistry, RegistryError> {
        let RegistryPlan { client, mut options, .. } = self.plan;
        let url = self.port.url(options.tls.is_some());
        let has_logins = options.logins.is_some();
        options.bootstrap = client.bootstrap;

        quipu_registry_server::start(self.port.sockets, options).map_err(RegistryError::Thread)?;
        Ok(RunningRegistry { url, has_logins })
    }
}

fn machine_settings(settings: &ServiceSettings) -> Result<RegistrySettings, RegistryError> {
    let defaults = RegistrySettings::default();
    let level = value_of(settings, COMPATIBILITY)
        .map(|name| Level::parse(name).ok_or_else(|| RegistryError::Level(name.to_owned())));

    let machine = RegistrySettings {
        topic: value_of(settings, TOPIC).map_or(defaults.topic, str::to_owned),
        foreign_group: value_of(settings, FOREIGN_GROUP)
            .map_or(defaults.foreign_group, str::to_owned),
        default_level: level.transpose()?.unwrap_or(defaults.default_level),
        seed: u128::from_le_bytes(entropy()?) as u64,
    };

    match topic_names::refuse(&machine.topic).or_else(|| topic_names::refuse(&machine.ids_topic()))
    {
        Some(why) => Err(RegistryError::Topic(why)),
        None => Ok(machine),
    }
}
