//! `quipu schema-registry`: serves the schema registry for any cluster, in a process of its own.

use std::collections::BTreeMap;
use std::ffi::OsString;

use clap::Args;
use quipu_cli::remote::put;
use quipu_cli::schema::location::DEFAULT_ADDRESS;
use quipu_cli::settings::is_of_a_service;

use super::web_service::{Brokers, TlsFlags, run_until_signal};
use crate::registry::error::RegistryError;
use crate::registry::image_variables::{self, OwnProcess};
use crate::registry::names::{
    ALLOW_ANONYMOUS, COMPATIBILITY, FOREIGN_GROUP, LISTEN, REGISTRY, TOPIC,
};
use crate::registry::plan::RegistryPlan;
use crate::web_service::own_listener::ServiceClient;
use crate::web_service::tls;

// No doc comment: clap would show it as the description of the command.
#[derive(Args, Debug)]
pub(crate) struct RegistryArgs {
    #[command(flatten)]
    brokers: Brokers,

    /// The address of the registry
    #[arg(long, value_name = "HOST:PORT", env = "QUIPU_SCHEMA_REGISTRY_LISTEN", default_value = DEFAULT_ADDRESS)]
    listen: String,

    /// Ask for no login, also beyond loopback
    #[arg(long, env = "QUIPU_SCHEMA_REGISTRY_ALLOW_ANONYMOUS")]
    allow_anonymous: bool,

    #[command(flatten)]
    tls: TlsFlags,

    /// The topic with the schemas [default: _schemas]
    #[arg(long, env = "QUIPU_SCHEMA_REGISTRY_TOPIC")]
    topic: Option<String>,

    /// The group of Confluent's registry or Karapace. Changes are refused while it has members
    /// [default: schema-registry]
    #[arg(long, value_name = "GROUP", env = "QUIPU_SCHEMA_REGISTRY_FOREIGN_GROUP")]
    foreign_group: Option<String>,

    /// The compatibility level, until one is set with PUT /config [default: BACKWARD]
    #[arg(long, value_name = "LEVEL", env = "QUIPU_SCHEMA_REGISTRY_COMPATIBILITY")]
    compatibility: Option<String>,
}

impl RegistryArgs {
    /// Serves the registry until the process is asked to stop.
    pub(crate) fn run(self) -> Result<(), RegistryError> {
        crate::logs::start("info", None)?;
        check_variables(std::env::vars_os())?;

        let settings = [
            (LISTEN, Some(self.listen)),
            (ALLOW_ANONYMOUS, Some(self.allow_anonymous.to_string())),
            (TOPIC, self.topic),
            (FOREIGN_GROUP, self.foreign_group),
            (COMPATIBILITY, self.compatibility),
        ];
        let given = settings.into_iter().filter_map(|(name, value)| Some((name.into(), value?)));

        serve(OwnProcess {
            settings: BTreeMap::from_iter(given),
            bootstrap: self.brokers.bootstrap,
            properties: self.brokers.properties,
            tls: self.tls.stores()?,
        })
    }
}

/// Serves the registry with the variables of Confluent's or Bitnami's image.
pub(crate) fn run_as_image() -> Result<(), RegistryError> {
    crate::logs::start("info", None)?;

    let (process, warnings) = image_variables::read(&image_variables::of_process())?;
    warnings.iter().for_each(|warning| tracing::warn!("{warning}"));
    serve(process)
}

fn serve(process: OwnProcess) -> Result<(), RegistryError> {
    let OwnProcess { settings, bootstrap, properties, tls } = process;
    let tls = tls::load(REGISTRY, tls.as_ref())?;
    let client = ServiceClient::new(bootstrap, properties);

    let registry = RegistryPlan::new(&settings, client, tls)?.bind()?;
    let start = || registry.start().map(|it| put(format_args!("registry    {}", it.url)));
    run_until_signal(start, RegistryError::Thread)
}

/// Refuses a variable that would have no effect. It may be a protection, or name another topic.
fn check_variables(
    variables: impl IntoIterator<Item = (OsString, OsString)>,
) -> Result<(), RegistryError> {
    let own = ["LISTEN", "ALLOW_ANONYMOUS", "TOPIC", "FOREIGN_GROUP", "COMPATIBILITY", "URL"];

    for (name, value) in variables {
        let name = name.to_string_lossy();
        let is_without_effect = match name.strip_prefix("QUIPU_SCHEMA_REGISTRY_") {
            Some(rest) => !own.contains(&rest) && !is_of_a_service(rest, &value),
            None => name.starts_with("SCHEMA_REGISTRY_KAFKA"),
        };

        if is_without_effect && !value.is_empty() {
            return Err(RegistryError::WithoutEffect(name.into_owned()));
        }
    }
    Ok(())
}

#[test]
fn variable_without_effect_is_refused() {
    let is_refused =
        |name: &str, value: &str| check_variables([(name.into(), value.into())]).is_err();

    assert!(is_refused("QUIPU_SCHEMA_REGISTRY_TLS", "true"));
    assert!(is_refused("SCHEMA_REGISTRY_KAFKASTORE_TOPIC", "other"));
    assert!(!is_refused("QUIPU_SCHEMA_REGISTRY_TOPIC", "other"));
    assert!(!is_refused("QUIPU_SCHEMA_REGISTRY_PORT", "tcp://10.0.0.7:8081"));
}
