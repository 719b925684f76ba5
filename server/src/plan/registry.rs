//! The schema registry of `quipu serve`.

use std::collections::BTreeMap;

use quipu_cli::settings::Given;
use quipu_core::config::Settings;

use super::console::own_listeners;
use super::error::PlanError;
use crate::console::plan::value_of;
use crate::registry::names::{LISTEN, PREFIX};
use crate::registry::plan::RegistryPlan;

/// Returns the registry, if the settings ask for one.
pub(super) fn plan(
    settings: &Settings,
    layers: &[Vec<Given>],
) -> Result<Option<RegistryPlan>, PlanError> {
    let all: BTreeMap<String, String> =
        layers.iter().flatten().map(|given| (given.name.clone(), given.value.clone())).collect();

    match value_of(&all, LISTEN) {
        Some(_) => Ok(Some(RegistryPlan::of_broker(&all, &own_listeners(settings)?)?)),
        None => Ok(None),
    }
}

/// Returns the registry's settings that are set, although there is no registry.
pub(super) fn unused_settings(settings: &Settings) -> impl Iterator<Item = String> {
    let names = settings.fixed().map(|(name, _)| name.to_string());

    names.filter(|name| name.starts_with(PREFIX) && name != LISTEN)
}
