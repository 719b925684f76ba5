//! `kafka-configs`: shows and changes the configs of topics, brokers, users, clients and addresses.

use clap::{ArgGroup, Args, ValueEnum};
use quipu_core::wire::messages::describe_configs::{
    DescribeConfigsResourceResult, DescribeConfigsSynonym,
};
use quipu_core::wire::messages::incremental_alter_configs::AlterConfigsResource;
use quipu_core::wire::resource_type::{BROKER, TOPIC};

use super::client_configs;
use super::connection::Connection;
use super::pattern::matching;
use crate::cli::admin;
use crate::cli::quota::EntityFlags;
use crate::cli::remote::{Cluster, Failed, put, told};
use crate::cli::table::printable;
use crate::cli::topic::pair;

/// The name of the entity that holds the defaults of all brokers.
const ALL_BROKERS: &str = "";

/// Show and change the configs of topics, brokers, users, clients and addresses
#[derive(Args, Debug)]
#[command(group(ArgGroup::new("action").required(true)), group(ArgGroup::new("kind").conflicts_with("EntityFlags")))]
#[command(group(ArgGroup::new("entity").multiple(true).conflicts_with("EntityFlags")), group(ArgGroup::new("change").multiple(true).conflicts_with("describe")))]
pub(super) struct Configs {
    #[command(flatten)]
    connection: Connection,
    /// Show the configs that were set for the entity
    #[arg(long, group = "action")]
    describe: bool,
    /// Change configs
    #[arg(long, group = "action", requires = "change")]
    alter: bool,
    /// Show inherited and default configs too
    #[arg(long, conflicts_with = "alter")]
    all: bool,
    /// The kind of entity
    #[arg(long, group = "kind")]
    entity_type: Vec<EntityType>,
    /// The name, or the broker's id [default: all]
    #[arg(long, group = "entity")]
    entity_name: Vec<String>,
    /// The default for all of this kind
    #[arg(long, group = "entity", action = clap::ArgAction::Count)]
    entity_default: u8,
    #[command(flatten)]
    clients: EntityFlags,
    /// The same as --entity-type topics --entity-name TOPIC
    #[arg(long, group = "kind", conflicts_with = "entity")]
    topic: Option<String>,
    /// The same as --entity-type brokers --entity-name BROKER
    #[arg(long, group = "kind", conflicts_with = "entity")]
    broker: Option<String>,
    /// The same as --entity-type brokers --entity-default
    #[arg(long, group = "kind", conflicts_with = "entity")]
    broker_defaults: bool,
    /// The configs to set, with lists in brackets:
    /// `retention.ms=1000,cleanup.policy=[compact,delete]`
    #[arg(long, group = "change", value_name = "NAME=VALUE,...")]
    add_config: Vec<String>,
    /// The configs to remove
    #[arg(long, group = "change", value_name = "NAME,...", value_delimiter = ',')]
    delete_config: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum EntityType {
    Topics,
    Brokers,
    Users,
    Clients,
    Ips,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Topics,
    Brokers,
}

impl Configs {
    pub(super) async fn run(self) -> Result<(), Failed> {
        let names = self.names();
        if names.len() > self.entity_type.len()
            || self.alter && names.len() < self.entity_type.len()
        {
            return Err(Failed::one(
                "give each --entity-type one --entity-name or --entity-default",
            ));
        }
        match self.entity_type[..] {
            [EntityType::Topics] => self.of_resource(Kind::Topics).await,
            [EntityType::Brokers] => self.of_resource(Kind::Brokers).await,
            [] if self.topic.is_some() => self.of_resource(Kind::Topics).await,
            [] if self.broker.is_some() || self.broker_defaults => {
                self.of_resource(Kind::Brokers).await
            }
            _ => self.of_clients(names).await,
        }
    }

    /// Returns the names in the order of the command line. `None` is a default.
    fn names(&self) -> Vec<Option<&str>> {
        let mut names: Vec<_> = self.entity_name.iter().map(|name| Some(name.as_str())).collect();
        let place =
            |flag| std::env::args().position(|arg| arg.trim_start_matches('-').starts_with(flag));
        let at = if place("entity-d") < place("entity-n") { 0 } else { names.len() };
        names.splice(at..at, vec![None; self.entity_default.into()]);
        names
    }

    async fn of_clients(&self, names: Vec<Option<&str>>) -> Result<(), Failed> {
        let mut named = self.clients.parts();
        let mut types: Vec<&str> = named.iter().map(|(kind, _)| *kind).collect();
        for kind in &self.entity_type {
            types.push(match kind {
                EntityType::Users => "user",
                EntityType::Clients => "client-id",
                EntityType::Ips => "ip",
                _ => return Err(Failed::one("only users and clients can be named together")),
            });
        }
        named.extend(types.iter().copied().zip(names));
        if types.is_empty() {
            return Err(Failed::one("name an --entity-type"));
        }
        let cluster = self.connection.open()?;
        match self.alter {
            true => {
                client_configs::alter(
                    &cluster,
                    named,
                    &pairs(&self.add_config.join(","))?,
                    &self.delete_config,
                )
                .await
            }
            false => client_configs::describe(&cluster, &types, &named).await,
        }
    }

    async fn of_resource(&self, kind: Kind) -> Result<(), Failed> {
        let name = self
            .entity_name
            .first()
            .or(self.topic.as_ref())
            .or(self.broker.as_ref())
            .map(String::as_str);
        if kind == Kind::Brokers && name.is_some_and(|id| id.parse::<i32>().is_err()) {
            return Err(Failed::one(
                "the name of a broker is its id; `quipu cluster info` lists all",
            ));
        }
        let name =
            name.or((self.entity_default > 0 || self.broker_defaults).then_some(ALL_BROKERS));
        if kind == Kind::Topics && name == Some(ALL_BROKERS) {
            return Err(Failed::one(
                "name a topic; the defaults of topics are configs of --entity-type brokers",
            ));
        }
        let cluster = self.connection.open()?;
        if let Some(name) = name.filter(|_| self.alter) {
            return self.alter(&cluster, kind, name).await;
        }
        let mut names = kind.entities(&cluster).await?;
        names.retain(|known| name.is_none_or(|name| name == known));
        if let Some(name) = name.filter(|_| names.is_empty()) {
            put(format!(
                "The {} '{name}' doesn't exist and doesn't have dynamic config.",
                kind.word()
            ));
        }
        for name in names {
            self.describe(&cluster, kind, &name).await?;
        }
        Ok(())
    }

    async fn alter(&self, cluster: &Cluster, kind: Kind, name: &str) -> Result<(), Failed> {
        let deleted: Vec<String> =
            self.delete_config.iter().map(|name| name.trim().into()).collect();
        let configs = admin::config_changes(&pairs(&self.add_config.join(","))?, &deleted);
        let resource = AlterConfigsResource {
            resource_type: kind.resource_type(),
            resource_name: name.into(),
            configs,
        };
        let (code, why) = admin::alter_configs(cluster, resource, false).await?;
        match name {
            _ if code.is_err() => return Err(told(code, why.as_deref()).into()),
            ALL_BROKERS => put("Completed updating default config for brokers in the cluster."),
            _ => put(format!("Completed updating config for {} {name}.", kind.word())),
        }
        Ok(())
    }

    async fn describe(&self, cluster: &Cluster, kind: Kind, name: &str) -> Result<(), Failed> {
        let which = if self.all { "All" } else { "Dynamic" };
        match name {
            ALL_BROKERS => put("Default configs for brokers in the cluster are:"),
            _ => put(format!("{which} configs for {} {} are:", kind.word(), printable(name))),
        }
        let own = match (kind, name) {
            (Kind::Topics, _) => "DYNAMIC_TOPIC_CONFIG",
            (Kind::Brokers, ALL_BROKERS) => "DYNAMIC_DEFAULT_BROKER_CONFIG",
            (Kind::Brokers, _) => "DYNAMIC_BROKER_CONFIG",
        };
        for mut result in
            admin::describe_configs(cluster, kind.resource_type(), &[name.into()]).await?
        {
            if result.error_code.is_err() {
                return Err(told(result.error_code, result.error_message.as_deref()).into());
            }
            result.configs.sort_by(|a, b| a.name.cmp(&b.name));
            result
                .configs
                .iter()
                .filter(|c| self.all || source(c.config_source) == own)
                .map(line)
                .for_each(put);
        }
        Ok(())
    }
}

impl Kind {
    fn word(self) -> &'static str {
        if self == Kind::Topics { "topic" } else { "broker" }
    }

    fn resource_type(self) -> i8 {
        if self == Kind::Topics { TOPIC } else { BROKER }
    }

    async fn entities(self, cluster: &Cluster) -> Result<Vec<String>, Failed> {
        if self == Kind::Topics {
            return Ok(matching(cluster, None, false)
                .await?
                .into_iter()
                .filter_map(|t| t.name)
                .collect());
        }
        let brokers = cluster.metadata(Some(&[])).await?.brokers;
        Ok(brokers.iter().map(|b| b.node_id.to_string()).chain([ALL_BROKERS.into()]).collect())
    }
}

fn line(config: &DescribeConfigsResourceResult) -> String {
    let synonym = |s: &DescribeConfigsSynonym| {
        format!("{}:{}={}", source(s.source), s.name, s.value.as_deref().unwrap_or("null"))
    };
    let synonyms = config.synonyms.iter().map(synonym).collect::<Vec<_>>().join(", ");
    let value = config.value.as_deref().unwrap_or("null");
    printable(&format!(
        "  {}={value} sensitive={} synonyms={{{synonyms}}}",
        config.name, config.is_sensitive
    ))
}

fn source(code: i8) -> &'static str {
    match code {
        1 => "DYNAMIC_TOPIC_CONFIG",
        2 => "DYNAMIC_BROKER_CONFIG",
        3 => "DYNAMIC_DEFAULT_BROKER_CONFIG",
        4 => "STATIC_BROKER_CONFIG",
        5 => "DEFAULT_CONFIG",
        _ => "UNKNOWN",
    }
}

/// Parses `a=1,b=[2,3]`.
fn pairs(text: &str) -> Result<Vec<(String, String)>, String> {
    let mut in_brackets = false;
    let ends_pair = |c: char| {
        in_brackets = c == '[' || in_brackets && c != ']';
        c == ',' && !in_brackets
    };
    let read = |(index, text): (usize, &str)| {
        // The text is not quoted: it may be a part of a password.
        let (name, value) = pair(text).map_err(|_| {
            format!(
                "--add-config: part {} is not NAME=VALUE; write a value with commas as NAME=[A,B]",
                index + 1
            )
        })?;
        Ok((name.trim().into(), value.replace(['[', ']'], "").trim().into()))
    };
    text.split_terminator(ends_pair).enumerate().map(read).collect()
}
