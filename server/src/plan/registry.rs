//! The schema registry of `quipu serve`.

use std::collections::BTreeMap;

use quipu_base::config::Settings;
use quipu_cli::settings::Given;
use quipu_security::REGISTRY_LISTENER;
use quipu_security::settings::SecuritySettings;

use super::console::own_listeners;
use super::error::PlanError;
use super::protection::{Protection, asks_for_https};
use crate::console::plan::{is_true, value_of};
use crate::registry::error::RegistryError;
use crate::registry::names::{LISTEN, PREFIX, TLS};
use crate::registry::plan::RegistryPlan;

/// Returns the registry, if the settings ask for one.
pub(super) fn plan(
    settings: &Settings,
    layers: &[Vec<Given>],
    protection: &mut Protection,
) -> Result<Option<RegistryPlan>, PlanError> {
    let all: BTreeMap<String, String> =
        layers.iter().flatten().map(|given| (given.name.clone(), given.value.clone())).collect();

    if value_of(&all, LISTEN).is_none() {
        return Ok(None);
    }

    let tls = if is_true(&all, TLS) {
        let secured = protection.secure_web_port(REGISTRY_LISTENER, &SecuritySettings::new(&all));
        secured.map_err(RegistryError::Tls)?
    } else if let Some(setting) = asks_for_https(settings, layers, REGISTRY_LISTENER) {
        return Err(PlanError::RegistryWithoutTls { setting });
    } else {
        Default::default()
    };
    Ok(Some(RegistryPlan::of_broker(&all, &own_listeners(settings)?, tls)?))
}

/// Returns the registry's settings that are set, although there is no registry.
pub(super) fn unused_settings(settings: &Settings) -> impl Iterator<Item = String> {
    let names = settings.fixed().map(|(name, _)| name.to_string());

    names.filter(|name| name.starts_with(PREFIX) && name != LISTEN)
}
