//! The console and the schema registry of `quipu serve`, and the listeners to which they connect.

use std::collections::BTreeMap;

use quipu_base::config::{BrokerConfig, Settings};
use quipu_cli::settings::Given;
use quipu_security::settings::SecuritySettings;
use quipu_security::{CONSOLE_LISTENER, REGISTRY_LISTENER};

use super::error::PlanError;
use super::listeners::{self, Listener};
use super::protection::{Protection, asks_for_https, protocol};
use crate::console::error::ConsoleError;
use crate::console::own_listener::{self, OwnListener};
use crate::console::plan::{ConsolePlan, is_true, value_of};
use crate::registry::error::RegistryError;
use crate::registry::plan::RegistryPlan;
use crate::{console, registry};

/// Returns the console, if the settings ask for one.
pub(super) fn plan_console(
    settings: &Settings,
    layers: &[Vec<Given>],
    protection: &mut Protection,
) -> Result<Option<ConsolePlan>, PlanError> {
    let Some(all) = given_with(layers, console::names::LISTEN) else { return Ok(None) };

    let tls = if is_true(&all, console::names::TLS) {
        let secured = protection.secure_web_port(CONSOLE_LISTENER, &SecuritySettings::new(&all));
        secured.map_err(ConsoleError::Tls)?
    } else if let Some(setting) = asks_for_https(settings, layers, CONSOLE_LISTENER) {
        return Err(PlanError::ConsoleWithoutTls { setting });
    } else {
        Default::default()
    };
    Ok(Some(own_listener::plan(&all, &own_listeners(settings)?, tls)?))
}

/// Returns the registry, if the settings ask for one.
pub(super) fn plan_registry(
    settings: &Settings,
    layers: &[Vec<Given>],
    protection: &mut Protection,
) -> Result<Option<RegistryPlan>, PlanError> {
    let Some(all) = given_with(layers, registry::names::LISTEN) else { return Ok(None) };

    let tls = if is_true(&all, registry::names::TLS) {
        let secured = protection.secure_web_port(REGISTRY_LISTENER, &SecuritySettings::new(&all));
        secured.map_err(RegistryError::Tls)?
    } else if let Some(setting) = asks_for_https(settings, layers, REGISTRY_LISTENER) {
        return Err(PlanError::RegistryWithoutTls { setting });
    } else {
        Default::default()
    };
    Ok(Some(RegistryPlan::of_broker(&all, &own_listeners(settings)?, tls)?))
}

/// Returns the settings of a service that is off, apart from its empty address.
pub(super) fn unused_settings(settings: &Settings, prefix: &str) -> impl Iterator<Item = String> {
    let names = settings.fixed().map(|(name, _)| name.to_string());

    names.filter(move |name| name.strip_prefix(prefix).is_some_and(|rest| rest != "listen"))
}

/// Returns all given settings, if they include the address of a service.
fn given_with(layers: &[Vec<Given>], listen: &str) -> Option<BTreeMap<String, String>> {
    let all = layers.iter().flatten().map(|it| (it.name.clone(), it.value.clone())).collect();

    value_of(&all, listen).is_some().then_some(all)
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
