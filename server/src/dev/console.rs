//! The console of `quipu dev`, and what the schema registry shares with it. Both run in the parent
//! process, so they stay when brokers are killed.

use std::collections::BTreeMap;

use quipu_base::config::value_validation::words;
use quipu_cli::settings::{from_environment, from_sets, merge};
use quipu_security::settings::Protocol;
use quipu_transport::security::Security;

use super::error::DevError;
use super::flags::DevArgs;
use super::layout::Layout;
use super::terminal::{Stream, say};
use crate::console::error::ConsoleError;
use crate::console::names::{CONSOLE, DEFAULT_ADDRESS, LISTEN, PREFIX};
use crate::console::plan::{BoundConsole, ConsolePlan};
use crate::registry::names::PREFIX as OF_REGISTRY;
use crate::web_service::error::ServiceError;
use crate::web_service::own_listener::{OwnListener, ServiceClient};
use crate::web_service::port::IfTaken;
use crate::web_service::service::{Service, is_true, value_of};
use crate::web_service::tls;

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
    let (client, tls) = client_and_tls(CONSOLE, settings, layout)?;

    let console = ConsolePlan::new(settings, client, tls)?.bind_or(IfTaken::Move)?;
    if let Some(taken) = console.taken() {
        say(Stream::Error, &format!("{taken} is taken, so the console uses another port"));
    }
    Ok(console)
}

/// Returns the Kafka client of the console or the registry, and its own TLS.
pub(super) fn client_and_tls(
    of: &'static Service,
    settings: &BTreeMap<String, String>,
    layout: &Layout,
) -> Result<(ServiceClient, Security), ConsoleError> {
    let tls = tls::load(of, is_true(settings, of.configs.tls).then_some(settings))?;

    Ok((ServiceClient::of_broker(of, settings, &[listener(of, settings, layout)?])?, tls))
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
fn listener(
    of: &'static Service,
    settings: &BTreeMap<String, String>,
    layout: &Layout,
) -> Result<OwnListener, ConsoleError> {
    const NAME: &str = "PLAINTEXT";

    let map = words(value_of(settings, "listener.security.protocol.map").unwrap_or_default());
    let mapped = map
        .filter_map(|pair| pair.split_once(':'))
        .filter(|(name, _)| name.trim().eq_ignore_ascii_case(NAME));
    let protocol = Protocol::parse(mapped.last().map_or(NAME, |(_, protocol)| protocol.trim()))?;

    let addresses =
        layout.client_addresses().map_err(|cause| ServiceError::Address { of, cause })?;

    Ok(OwnListener { name: NAME.into(), protocol, addresses })
}
