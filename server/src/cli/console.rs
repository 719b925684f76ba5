//! `quipu console`: serves the web console for any cluster, in a process of its own.

use std::collections::BTreeMap;
use std::ffi::OsString;

use clap::Args;
use quipu_cli::remote::put;
use quipu_cli::settings::is_of_a_service;

use super::web_service::{Brokers, TlsFlags, run_until_signal};
use crate::console::error::ConsoleError;
use crate::console::flags::ConsoleFlags;
use crate::console::names::{ALLOW_ANONYMOUS, CONSOLE, DEFAULT_ADDRESS, LISTEN, PREFIX, URL};
use crate::console::plan::ConsolePlan;
use crate::web_service::own_listener::ServiceClient;
use crate::web_service::tls;

// No doc comment: clap would show it as the description of the command.
#[derive(Args, Debug)]
#[command(
    mut_arg("read_only", |flag| flag.env("QUIPU_CONSOLE_READ_ONLY")),
    mut_arg("schema_registry", |flag| flag.env("QUIPU_CONSOLE_SCHEMA_REGISTRY"))
)]
pub(crate) struct ConsoleArgs {
    #[command(flatten)]
    brokers: Brokers,

    /// The address of the console
    #[arg(long, value_name = "HOST:PORT", env = "QUIPU_CONSOLE", default_value = DEFAULT_ADDRESS)]
    listen: String,

    /// The URL at which browsers reach the console by a name or through a proxy, with its path
    /// prefix; may be given more than once
    #[arg(long, value_name = "URL", env = "QUIPU_CONSOLE_URL", value_delimiter = ',')]
    url: Vec<String>,

    /// Listen beyond loopback although visitors do not log in
    #[arg(long, env = "QUIPU_CONSOLE_ALLOW_ANONYMOUS")]
    allow_anonymous: bool,

    #[command(flatten)]
    tls: TlsFlags,

    #[command(flatten)]
    console_flags: ConsoleFlags,
}

impl ConsoleArgs {
    /// Serves the console until the process is asked to stop.
    pub(crate) fn run(self) -> Result<(), ConsoleError> {
        let Brokers { bootstrap, properties } = self.brokers;
        crate::logs::start("info", None)?;

        let mut settings = BTreeMap::from([
            (LISTEN.to_owned(), self.listen),
            (URL.to_owned(), self.url.join(",")),
            (ALLOW_ANONYMOUS.to_owned(), self.allow_anonymous.to_string()),
        ]);
        settings.extend(self.console_flags.given().map(|given| (given.name, given.value)));

        let tls = tls::load(CONSOLE, self.tls.stores()?.as_ref())?;
        check_variables(std::env::vars_os(), tls.acceptor.is_some())?;
        if let Some(name) = properties.0.keys().find(|name| name.starts_with(PREFIX)) {
            return Err(ConsoleError::OnlyOfBrokers(name.clone()));
        }

        let plan = ConsolePlan::new(&settings, ServiceClient::new(bootstrap, properties), tls)?;
        let console = plan.bind()?;
        let start = || console.start().map(|url| put(format_args!("console     {url}")));

        run_until_signal(start, ConsoleError::Thread)
    }
}

/// Refuses a variable for the console that would have no effect, since it may be a protection.
fn check_variables(
    variables: impl IntoIterator<Item = (OsString, OsString)>,
    has_tls: bool,
) -> Result<(), ConsoleError> {
    for (name, value) in variables {
        let name = name.to_string_lossy();
        let Some(rest) = name.strip_prefix("QUIPU_CONSOLE_") else { continue };

        let takes_effect = match rest {
            "URL" | "ALLOW_ANONYMOUS" | "READ_ONLY" | "SCHEMA_REGISTRY" => true,
            "TLS" => has_tls || value.eq_ignore_ascii_case("false"),
            _ => value.is_empty() || is_of_a_service(rest, &value),
        };
        if !takes_effect {
            return Err(ConsoleError::OnlyOfBrokers(name.into_owned()));
        }
    }

    Ok(())
}

#[test]
fn variable_without_effect_is_refused() {
    let is_refused = |name: &str, value: &str| {
        check_variables([(format!("QUIPU_CONSOLE_{name}").into(), value.into())], false).is_err()
    };

    assert!(is_refused("READONLY", "true") && is_refused("TLS", "true"));
    assert!(!is_refused("READ_ONLY", "true") && !is_refused("PORT", "tcp://10.0.0.7:9080"));
}
