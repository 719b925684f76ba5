//! The schema registry of `quipu dev`. It runs in the parent process, so it stays when brokers are killed.

use quipu_cli::schema::location::DEFAULT_ADDRESS;

use super::console::{OFF, client_and_tls, settings};
use super::error::DevError;
use super::flags::DevArgs;
use super::layout::Layout;
use super::terminal::{Stream, say};
use crate::registry::names::{LISTEN, PREFIX, REGISTRY};
use crate::registry::plan::{BoundRegistry, RegistryPlan};
use crate::web_service::service::value_of;

/// The address beside an ephemeral cluster, of which many may run at once.
const ANY_PORT: &str = "127.0.0.1:0";

/// Takes the registry's port, unless it is turned off. A registry that nobody has asked for does not
/// keep the brokers from starting.
pub(super) fn bind(args: &DevArgs, layout: &Layout) -> Result<Option<BoundRegistry>, DevError> {
    let mut settings = settings(args)?;
    settings
        .extend(args.schema_registry_listen.clone().map(|address| (LISTEN.to_owned(), address)));
    let is_asked_for = settings.keys().any(|name| name.starts_with(PREFIX));

    let default = if args.ephemeral { ANY_PORT } else { DEFAULT_ADDRESS };
    settings.entry(LISTEN.to_owned()).or_insert(default.to_owned());
    if value_of(&settings, LISTEN).is_none_or(|address| address == OFF) {
        return Ok(None);
    }

    let take_port = || -> Result<BoundRegistry, DevError> {
        let (client, tls) = client_and_tls(REGISTRY, &settings, layout)?;

        Ok(RegistryPlan::new(&settings, client, tls)?.bind_for_tests()?)
    };
    match take_port() {
        Err(why) if !is_asked_for => {
            say(Stream::Error, &format!("there is no schema registry: {why}"));
            Ok(None)
        }
        registry => registry.map(Some),
    }
}
