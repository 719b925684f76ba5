//! The console of `quipu serve`, and the listeners to which it and the schema registry connect.

use std::collections::BTreeMap;

use quipu_base::config::{BrokerConfig, Settings};
use quipu_cli::settings::Given;
use quipu_security::CONSOLE_LISTENER;
use quipu_security::settings::SecuritySettings;

use super::error::PlanError;
use super::listeners::{self, Listener};
use super::protection::{Protection, asks_for_https, protocol};
use crate::console::error::ConsoleError;
use crate::console::names::{LISTEN, PREFIX, TLS};
use crate::console::own_listener::{self, OwnListener};
use crate::console::plan::{ConsolePlan, is_true, value_of};

/// Returns the console, if the settings ask for one.
pub(super) fn plan(
    settings: &Settings,
    layers: &[Vec<Given>],
    protection: &mut Protection,
) -> Result<Option<ConsolePlan>, PlanError> {
    let all: BTreeMap<String, String> =
        layers.iter().flatten().map(|given| (given.name.clone(), given.value.clone())).collect();
    if value_of(&all, LISTEN).is_none() {
        return Ok(None);
    }

    let tls = match is_true(&all, TLS) {
        true => protection
            .secure_web_port(CONSOLE_LISTENER, &SecuritySettings::new(&all))
            .map_err(ConsoleError::Tls)?,
        false => match asks_for_https(settings, layers, CONSOLE_LISTENER) {
            Some(setting) => return Err(PlanError::ConsoleWithoutTls { setting }),
            None => Default::default(),
        },
    };
    Ok(Some(own_listener::plan(&all, &own_listeners(settings)?, tls)?))
}

/// Returns the console's settings that are set, although there is no console.
pub(super) fn unused_settings(settings: &Settings) -> impl Iterator<Item = String> {
    let names = settings.fixed().map(|(name, _)| name.to_string());
    names.filter(|name| name.starts_with(PREFIX) && name != LISTEN)
}

/// Returns the listeners, first the one that brokers use: its addresses work from this machine.
pub(super) fn own_listeners(settings: &Settings) -> Result<Vec<OwnListener>, PlanError> {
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
