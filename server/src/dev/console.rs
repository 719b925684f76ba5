//! The console of `quipu dev`, and what the schema registry shares with it. Both run in the parent
//! process, so they stay when brokers are killed.

use std::collections::BTreeMap;

use quipu_base::config::value_validation::words;
use quipu_cli::settings::{from_environment, from_sets, merge};
use quipu_security::dynamic_stores::DynamicStores;
use quipu_security::error::SecurityError;
use quipu_security::settings::{Protocol, SecuritySettings};
use quipu_security::{CONSOLE_LISTENER, of_http};
use quipu_transport::security::Security;

use super::error::DevError;
use super::flags::DevArgs;
use super::layout::Layout;
use super::terminal::{Stream, say};
use crate::console::error::ConsoleError;
use crate::console::names::{DEFAULT_ADDRESS, LISTEN, PREFIX, TLS};
use crate::console::own_listener::{self, OwnListener};
use crate::console::plan::{BoundConsole, is_true, value_of};
use crate::registry::names::PREFIX as OF_REGISTRY;

/// The address that turns the console or the registry off.
pub(super) const OFF: &str = "off";

/// Takes the console's port, unless it is turned off. A console that nobody has asked for does not
/// keep the brokers from starting.
pub(super) fn bind(args: &DevArgs, layout: &Layout) -> Result<Option<BoundConsole>, DevError> {
    let mut settings = settings(args)?;
    let is_asked_for = settings.keys().any(|name| name.starts_with(PREFIX));

    let default = if args.ephemeral && !is_asked_for { OFF } else { DEFAULT_ADDRESS };
    settings.entry(LISTEN.to_owned()).or_insert(default.to_owned());
    if value_of(&settings, LISTEN).is_none_or(|address| address == OFF) {
        return Ok(None);
    }

    match take_port(&settings, layout) {
        Err(why) if !is_asked_for => {
            say(Stream::Error, &format!("there is no console: {why}"));
            Ok(None)
        }
        console => Ok(Some(console?)),
    }
}

fn take_port(
    settings: &BTreeMap<String, String>,
    layout: &Layout,
) -> Result<BoundConsole, ConsoleError> {
    let tls = own_tls(settings, TLS, CONSOLE_LISTENER).map_err(ConsoleError::Tls)?;
    let plan = own_listener::plan(settings, &[listener(settings, layout)?], tls)?;

    let (console, taken) = plan.bind_anywhere()?;
    if let Some(taken) = taken {
        say(Stream::Error, &format!("{taken} is taken, so the console uses another port"));
    }
    Ok(console)
}

/// Returns the TLS of the console or the registry, if the config `switch` asks for it.
pub(super) fn own_tls(
    settings: &BTreeMap<String, String>,
    switch: &str,
    listener: &str,
) -> Result<Security, SecurityError> {
    match is_true(settings, switch) {
        true => of_http(listener, &SecuritySettings::new(settings), &DynamicStores::default()),
        false => Ok(Security::default()),
    }
}

/// Returns the settings of the environment and the flags. Those of the console and the registry are
/// checked, since no broker gets them.
pub(super) fn settings(args: &DevArgs) -> Result<BTreeMap<String, String>, DevError> {
    let mut given = from_environment(std::env::vars_os())?;
    given.extend(from_sets(&args.set)?);
    given.extend(args.console_flags.given());

    let is_own = |name: &str| name.starts_with(PREFIX) || name.starts_with(OF_REGISTRY);
    let own = given.iter().filter(|given| is_own(&given.name)).cloned();
    if let Some(wrong) = merge(&[own.collect()]).err().into_iter().flatten().next() {
        return Err(wrong.into());
    }

    let mut settings: BTreeMap<String, String> =
        given.into_iter().map(|given| (given.name, given.value)).collect();
    settings.extend(args.console.clone().map(|address| (LISTEN.to_owned(), address)));
    Ok(settings)
}

/// Returns the one listener that all brokers have.
pub(super) fn listener(
    settings: &BTreeMap<String, String>,
    layout: &Layout,
) -> Result<OwnListener, ConsoleError> {
    const NAME: &str = "PLAINTEXT";

    let map = words(value_of(settings, "listener.security.protocol.map").unwrap_or_default());
    let mapped = map
        .filter_map(|pair| pair.split_once(':'))
        .filter(|(name, _)| name.trim().eq_ignore_ascii_case(NAME));
    let protocol = Protocol::parse(mapped.last().map_or(NAME, |(_, protocol)| protocol.trim()))?;

    Ok(OwnListener { name: NAME.into(), protocol, addresses: layout.client_addresses()? })
}
