//! The console and the schema registry of `quipu serve`, and the listeners to which they connect.

use quipu_base::config::{BrokerConfig, Settings};
use quipu_cli::settings::Given;
use quipu_security::settings::SecuritySettings;
use quipu_transport::security::Security;

use super::error::PlanError;
use super::listeners::{self, Listener};
use super::protection::{Protection, asks_for_https, protocol};
use crate::web_service::error::ServiceError;
use crate::web_service::own_listener::{OwnListener, ServiceClient};
use crate::web_service::service::{Service, ServiceSettings, is_true, value_of};

/// Returns the plan of a service, if the settings give it an address.
pub(super) fn plan<P, E: Into<PlanError>>(
    of: &'static Service,
    new: fn(&ServiceSettings, ServiceClient, Security) -> Result<P, E>,
    settings: &Settings,
    layers: &[Vec<Given>],
    protection: &mut Protection,
) -> Result<Option<P>, PlanError> {
    let all = layers.iter().flatten().map(|it| (it.name.clone(), it.value.clone())).collect();
    if value_of(&all, of.configs.listen).is_none() {
        return Ok(None);
    }

    let tls = if is_true(&all, of.configs.tls) {
        let secured = protection.secure_web_port(of.tls_listener, &SecuritySettings::new(&all));
        secured.map_err(|cause| ServiceError::Tls { of, cause })?
    } else if let Some(setting) = asks_for_https(settings, layers, of.tls_listener) {
        return Err(ServiceError::WithoutTls { of, setting }.into());
    } else {
        Security::default()
    };

    let client = ServiceClient::of_broker(of, &all, &own_listeners(settings)?)?;
    new(&all, client, tls).map(Some).map_err(Into::into)
}

/// Returns the settings of a service that is off, apart from its empty address.
pub(super) fn unused_settings(settings: &Settings, prefix: &str) -> impl Iterator<Item = String> {
    let names = settings.fixed().map(|(name, _)| name.to_string());

    names.filter(move |name| name.strip_prefix(prefix).is_some_and(|rest| rest != "listen"))
}

/// Returns the listeners, first the one that brokers use: its addresses work from this machine.
fn own_listeners(settings: &Settings) -> Result<Vec<OwnListener>, PlanError> {
    if BrokerConfig::new(settings.clone()).cluster.is_controller_only {
        return Ok(Vec::new());
    }

    let mut all = listeners::of_clients(settings)?;
    if let Some(at) = listeners::between_brokers(settings, &all) {
        all[..=at].rotate_right(1);
    }

    let own = |listener: Listener| {
        let name = listener.listen.name;
        Ok(OwnListener {
            protocol: protocol(settings, &name)?,
            name,
            addresses: vec![listener.advertised],
        })
    };
    all.into_iter().map(own).collect()
}
