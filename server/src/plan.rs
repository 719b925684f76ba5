//! The plan of `quipu serve`: all settings, read and checked against each other.

mod container;
mod effect;
pub(crate) mod error;
mod join;
mod kraft;
mod listener_names;
pub(crate) mod listeners;
mod log_dirs;
mod lone_broker;
mod peers;
mod protection;
mod sole_controller;
mod web_services;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::PathBuf;

use kraft::Quorum;
use listeners::Listener;
use quipu_base::config::{BrokerConfig, Settings};
use quipu_cli::settings::kafka_environment::KafkaEnvironment;
use quipu_cli::settings::{Given, Origin, from_environment, from_file, from_sets, merge, resolve};
use quipu_membership::StartOptions;
use quipu_security::java_options::JavaOptions;

use self::error::PlanError;
use crate::cli::ServeArgs;
use crate::console::error::ConsoleError;
use crate::console::plan::ConsolePlan;
use crate::endpoint::{Endpoint, is_bare};
use crate::initial_users;
use crate::registry::plan::RegistryPlan;
use crate::voter_search::VoterSearch;
use crate::{console, registry};
pub(crate) use log_dirs::data_dir;
use protection::Protection;

/// The variable that the container image sets.
pub(crate) const CONTAINER: &str = "QUIPU_CONTAINER";

const NO_ZOOKEEPER: &str = "zookeeper.connect is ignored, and this broker is a cluster of its \
                            own: it shares no topics with other brokers. To form one cluster, \
                            give all of them the same controller.quorum.voters";

/// The checked settings of a broker.
#[derive(Debug)]
pub(crate) struct Plan {
    pub(crate) config: BrokerConfig,
    /// The data directory.
    pub(crate) data_dir: PathBuf,
    /// The listeners for clients. Only a dedicated controller has none.
    pub(crate) listeners: Vec<Listener>,
    /// The address that other brokers connect to, if there are any.
    pub(crate) peer_listen: Option<Endpoint>,
    pub(crate) protection: Protection,
    /// The options for this start only.
    pub(crate) start: StartOptions,
}

/// The merged settings of all sources. The ids of the voters may still be unknown.
pub(crate) struct Draft {
    pub(crate) settings: Settings,
    /// The voters whose ids must be asked for.
    pub(crate) search: Option<VoterSearch>,
    /// The names of settings that have no effect.
    pub(crate) without_effect: Vec<String>,
    /// What the operator may not expect, one line each.
    pub(crate) warnings: Vec<String>,
    pub(crate) protection: Protection,
    pub(crate) console: Option<ConsolePlan>,
    pub(crate) registry: Option<RegistryPlan>,
    start: StartOptions,
    in_container: bool,
}

impl Draft {
    /// Reads the settings from all sources. The errors are for users, one line each.
    pub(crate) fn read(
        args: &ServeArgs,
        environment: impl Iterator<Item = (OsString, OsString)>,
    ) -> Result<Draft, Vec<PlanError>> {
        let environment: Vec<(OsString, OsString)> = environment.collect();
        let variables = text_variables(&environment);
        let mut layers = read_layers(args, environment)?;
        let kafkas = add_kafkas(&mut layers, &variables)?;
        let mut warnings = [protection::exposed_secrets(&layers), kafkas.ignored.clone()].concat();
        resolve(&mut layers, &variables).map_err(PlanError::all)?;

        let mut settings = merge(&layers).map_err(PlanError::all)?;
        let in_container = variables.contains_key(CONTAINER);

        let all_of_kafkas = KafkaEnvironment::read(&variables, &[]);
        let follows_advertised = in_container || all_of_kafkas.sets("advertised.listeners");
        let mut with_overridden = [all_of_kafkas.settings, layers.concat()];
        // An overridden setting may name a variable that is not set. The others have been checked
        // above.
        let _ = resolve(&mut with_overridden, &variables);
        listener_names::inherit(&mut settings, &with_overridden.concat(), follows_advertised)?;

        let search = complete(&mut settings, &kafkas, in_container)?;
        let search = search.map(|search| VoterSearch { is_restored: args.restored, ..search });
        let is_alone = search.is_none() && BrokerConfig::new(settings.clone()).is_alone();
        if is_alone && layers.iter().flatten().any(|given| given.name == "zookeeper.connect") {
            lone_broker::check_zookeeper(&settings)?;
            warnings.push(NO_ZOOKEEPER.to_string());
        }

        warnings.extend(warnings_about_directories(&settings, &layers));

        if is_alone && args.recover_quorum {
            return Err(vec![PlanError::RecoverQuorumAlone]);
        }

        let start = StartOptions {
            new_cluster: args.new_cluster,
            recover_quorum: args.recover_quorum,
            ..StartOptions::default()
        };
        let java = JavaOptions::read(|name| variables.get(name).cloned());
        let http = http_address(&settings, in_container);
        let mut protection = protect(&settings, &layers, &kafkas, java, http, is_alone)?;
        let mut without_effect = effect::without_effect(&settings, &layers, is_alone);

        let console = web_services::plan(
            console::names::CONSOLE,
            ConsolePlan::new,
            &settings,
            &layers,
            &mut protection,
        )?;
        if console.is_none() {
            if args.console_flags.read_only {
                return Err(vec![ConsoleError::ReadOnlyWithoutConsole.into()]);
            }
            without_effect.extend(web_services::unused_settings(&settings, console::names::PREFIX));
        }

        let registry = web_services::plan(
            registry::names::REGISTRY,
            RegistryPlan::new,
            &settings,
            &layers,
            &mut protection,
        )?;
        if registry.is_none() {
            without_effect
                .extend(web_services::unused_settings(&settings, registry::names::PREFIX));
        }

        without_effect.retain(|name| !protection.acts_on(name));
        protection.warnings.extend(effect::unused_protections(&without_effect));
        Ok(Draft {
            settings,
            search,
            without_effect,
            warnings,
            protection,
            console,
            registry,
            start,
            in_container,
        })
    }

    /// Returns the address of the HTTP endpoint.
    pub(crate) fn http_listen(&self) -> Result<Option<Endpoint>, PlanError> {
        http_address(&self.settings, self.in_container).map(http_endpoint).transpose()
    }

    /// Checks the settings and returns the plan. `found` is the result of the search, as a list of
    /// `id@host:port`.
    pub(crate) fn plan(mut self, found: Option<&str>) -> Result<Plan, Vec<PlanError>> {
        if let Some(voters) = found {
            kraft::adopt(&mut self.settings, voters)?;
        }
        Ok(Plan { start: self.start, protection: self.protection, ..Plan::of(self.settings)? })
    }
}

/// Returns the warnings about settings that the log directories make ineffective.
fn warnings_about_directories(settings: &Settings, layers: &[Vec<Given>]) -> Vec<String> {
    let has_run = data_dir(settings).is_ok_and(|dir| dir.join("meta.properties").exists());
    let passwords = initial_users::unchanged_passwords(layers).filter(|_| has_run);

    log_dirs::overridden_list(settings, layers).into_iter().chain(passwords).collect()
}

/// Returns the settings of the file, the environment and the flags. Later ones take precedence.
fn read_layers(
    args: &ServeArgs,
    environment: Vec<(OsString, OsString)>,
) -> Result<Vec<Vec<Given>>, PlanError> {
    let file = args.config.as_deref().map(from_file).transpose()?.unwrap_or_default();
    let environment = from_environment(environment.into_iter())?;
    Ok(vec![file, environment, from_sets(&args.set)?, flags(args)?])
}

/// Adds the settings in Kafka's variables, below all others.
fn add_kafkas(
    layers: &mut Vec<Vec<Given>>,
    variables: &BTreeMap<String, String>,
) -> Result<KafkaEnvironment, PlanError> {
    let mut kafkas = KafkaEnvironment::read(variables, layers);
    layers.insert(0, kafkas.settings.clone());

    kafkas.error.take().map_or(Ok(kafkas), |why| Err(why.into()))
}

/// Returns the settings of a start without flags, unchecked, and the address of its HTTP endpoint.
pub(crate) fn http_settings(
    config: Option<PathBuf>,
    address: Option<String>,
) -> Result<(Vec<Given>, Option<Endpoint>), Vec<PlanError>> {
    let environment: Vec<(OsString, OsString)> = std::env::vars_os().collect();
    let variables = text_variables(&environment);
    let args = ServeArgs { config, http_listen: address, ..ServeArgs::default() };

    let mut layers = read_layers(&args, environment)?;
    add_kafkas(&mut layers, &variables)?;
    resolve(&mut layers, &variables).map_err(PlanError::all)?;

    let settings = merge(&layers).map_err(PlanError::all)?;
    let address = http_address(&settings, variables.contains_key(CONTAINER));
    Ok((layers.concat(), address.map(http_endpoint).transpose()?))
}

fn text_variables(environment: &[(OsString, OsString)]) -> BTreeMap<String, String> {
    let text = |(name, value): &(OsString, OsString)| {
        Some((name.to_str()?.into(), value.to_str()?.into()))
    };
    environment.iter().filter_map(text).collect()
}

/// Loads the security of the node. Errors in the listeners' addresses are reported later, together
/// with all others.
fn protect(
    settings: &Settings,
    layers: &[Vec<Given>],
    kafkas: &KafkaEnvironment,
    java: JavaOptions,
    http: Option<&str>,
    is_alone: bool,
) -> Result<Protection, PlanError> {
    let listeners = match BrokerConfig::new(settings.clone()).cluster.is_controller_only {
        true => Vec::new(),
        false => listeners::of_clients(settings).unwrap_or_default(),
    };
    let protection = Protection::load(settings, layers, java, &listeners, http, is_alone)?;

    match protection
        .listeners
        .iter()
        .find(|(_, security)| kafkas.forbids_plaintext && security.is_open())
    {
        Some((name, _)) => Err(PlanError::PlaintextForbidden { listener: name.to_string() }),
        None => Ok(protection),
    }
}

/// Adds the settings that follow from others. Returns the voters to look for, if their ids are not
/// known.
fn complete(
    settings: &mut Settings,
    kafkas: &KafkaEnvironment,
    in_container: bool,
) -> Result<Option<VoterSearch>, PlanError> {
    if in_container || kafkas.sets("advertised.listeners") {
        listeners::listen_as_advertised(settings)?;
    }

    if in_container {
        container::add_defaults(settings)?;
    }

    log_dirs::spell_out(settings)?;
    if let Ok(data_dir) = data_dir(settings) {
        initial_users::adopt(settings, &data_dir)?;
    }

    let config = BrokerConfig::new(settings.clone());
    if config.cluster.has_joined {
        return join::search(&config, data_dir(settings)?).map(Some);
    }

    let by_variable = kafkas.sets(kraft::VOTERS) || kafkas.sets(kraft::SERVERS);
    let takes_brokers = sole_controller::takes_brokers(settings, in_container);

    match kraft::quorum(&config, by_variable, takes_brokers)? {
        Quorum::Unused => Ok(None),
        Quorum::Voters(voters) => kraft::adopt(settings, &voters).map(|()| None),
        Quorum::Servers(servers) => {
            let listen = kraft::peer_listener(settings)?.listen;
            let data_dir = data_dir(settings)?;
            Ok(Some(VoterSearch {
                node: config.node_id,
                listen,
                servers,
                data_dir,
                joins_at: None,
                is_restored: false,
            }))
        }
    }
}

impl Plan {
    /// Returns the voters of a node that has only the role of a broker, or is the only controller. Its
    /// directory stores them, which tells it from one that has run alone with the same settings.
    pub(crate) fn voters_of_broker(&self) -> Option<String> {
        let settings = self.config.settings();
        let is_sole_controller = kraft::is_controller(settings) && self.config.voters.len() == 1;

        let voters = settings.get("quipu.voters");
        voters.filter(|_| is_sole_controller || !kraft::may_vote(settings)).map(str::to_owned)
    }

    fn of(mut settings: Settings) -> Result<Plan, Vec<PlanError>> {
        peers::add_ports(&mut settings);
        let config = BrokerConfig::new(settings);
        let mut wrong: Vec<_> = config.check().into_iter().map(PlanError::rejected).collect();
        wrong.extend(effect::missing_protection(config.settings()));
        wrong.extend(kraft::check(&config).err());
        let cordon = config.settings().check_cordon(config.settings().static_cordon());
        wrong.extend(cordon.map_err(PlanError::rejected).err());

        let data_dir = data_dir(config.settings()).map_err(|why| wrong.push(why));
        let listeners = match config.cluster.is_controller_only {
            true => Ok(Vec::new()),
            false => listeners::of_clients(config.settings()).map_err(|why| wrong.push(why)),
        };
        let peer_listen = peers::listen(&config).map_err(|why| wrong.push(why));

        if let (Ok(listeners), Ok(Some(peer_listen))) = (&listeners, &peer_listen) {
            wrong.extend(peers::apart(peer_listen, listeners).err());
        }

        match (data_dir, listeners, peer_listen) {
            (Ok(data_dir), Ok(listeners), Ok(peer_listen)) if wrong.is_empty() => {
                let config =
                    BrokerConfig::new(listeners::spelled_out(config.settings(), &listeners));
                Ok(Plan {
                    config,
                    data_dir,
                    listeners,
                    peer_listen,
                    protection: Protection::default(),
                    start: StartOptions::default(),
                })
            }
            _ => Err(wrong),
        }
    }
}

/// Returns the address of the HTTP endpoint, if there is one. The container image has a default.
fn http_address(settings: &Settings, in_container: bool) -> Option<&str> {
    let address = settings.get("quipu.http.listen").or(in_container.then_some(container::HTTP));
    address.filter(|address| !address.is_empty())
}

fn http_endpoint(address: &str) -> Result<Endpoint, PlanError> {
    if is_bare(address) {
        return Err(PlanError::HttpWithoutPort { address: address.to_string() });
    }

    Endpoint::parse(address).map_err(|cause| PlanError::InvalidHttpAddress { cause })
}

/// Returns the flags that set a config.
fn flags(args: &ServeArgs) -> Result<Vec<Given>, PlanError> {
    let data_dir = match &args.data_dir {
        Some(path) => Some(path.to_str().ok_or(PlanError::DataDirNotUtf8)?.to_string()),
        None => None,
    };
    let all = [
        ("--data-dir", "log.dirs", data_dir),
        ("--listen", "listeners", args.listen.clone()),
        ("--advertise", "advertised.listeners", args.advertise.clone()),
        ("--node-id", "node.id", args.node_id.map(|id| id.to_string())),
        ("--peer-listen", "quipu.peer.listen", args.peer_listen.clone()),
        ("--peer-advertise", "quipu.peer.advertised", args.peer_advertise.clone()),
        ("--http-listen", "quipu.http.listen", args.http_listen.clone()),
        ("--console", "quipu.console.listen", args.console.clone()),
        (
            "--schema-registry-listen",
            "quipu.schema.registry.listen",
            args.schema_registry_listen.clone(),
        ),
        ("--voters", "quipu.voters", args.voters.clone()),
        ("--join", "quipu.join", args.join.clone()),
    ];

    let given = all.into_iter().filter_map(|(flag, name, value)| {
        Some(Given { name: name.to_string(), value: value?, origin: Origin::Flag(flag) })
    });
    Ok(given.chain(args.console_flags.given()).collect())
}

#[cfg(test)]
mod image_tests;
#[cfg(test)]
mod protection_tests;
#[cfg(test)]
mod tests;
