//! Keeps a listener secured when a flag such as `--listen HOST:PORT` replaces its address.
//!
//! The name of a listener selects its protocol, and an address without a name would be PLAINTEXT.

use quipu_base::config::Settings;
use quipu_base::config::value_validation::words;
use quipu_cli::settings::Given;

use super::error::{PlanError, set};
use super::listeners;
use super::protection::protocol;

const LISTENERS: &str = "listeners";
const ADVERTISED: &str = "advertised.listeners";

/// Gives addresses without a name that of the secured listener which they replace.
///
/// `given` includes overridden settings, which come first. With `follows_advertised`, the
/// advertised addresses are the default of `listeners`.
pub(super) fn inherit(
    settings: &mut Settings,
    given: &[Given],
    follows_advertised: bool,
) -> Result<(), PlanError> {
    let configs: &[&str] = if follows_advertised { &[LISTENERS, ADVERTISED] } else { &[LISTENERS] };
    let mut sources =
        configs.iter().flat_map(|name| given.iter().rev().filter(move |one| one.name == *name));

    let has_name = |address: &str| address.contains("://");
    let Some(winner) = sources.next().filter(|winner| !words(&winner.value).all(has_name)) else {
        return Ok(());
    };
    let Some(replaced) = sources.find(|source| has_name(&source.value)) else { return Ok(()) };

    let names = client_listeners(settings, &replaced.value);
    let is_secured =
        |name: &&&str| protocol(settings, name).is_ok_and(|protocol| !protocol.is_plain());
    let Some(secured) = names.iter().find(is_secured) else { return Ok(()) };

    if names.len() > 1 {
        return Err(PlanError::ReplacesSecuredListener {
            by: winner.origin.clone(),
            listeners: names.join(", "),
            of: replaced.origin.clone(),
            secured: secured.to_string(),
        });
    }

    let named = |address: &str| {
        if has_name(address) { address.into() } else { format!("{secured}://{address}") }
    };
    set(settings, &winner.name, &words(&winner.value).map(named).collect::<Vec<_>>().join(","))?;

    listeners::listen_as_advertised(settings)
}

fn client_listeners<'a>(settings: &Settings, addresses: &'a str) -> Vec<&'a str> {
    let controllers = settings.get("controller.listener.names").unwrap_or_default();
    let names = words(addresses)
        .map(|address| address.split_once("://").map_or("PLAINTEXT", |(name, _)| name));

    names.filter(|name| !words(controllers).any(|other| other.eq_ignore_ascii_case(name))).collect()
}
