//! `kafka-configs`: shows and changes the configs of topics, brokers, groups, users, clients and
//! addresses.

use clap::{ArgGroup, Args, ValueEnum};
use quipu_admin::configs::{self, ConfigChanges, Mode, ResourceKind};
use quipu_admin::connection::Connection;
use quipu_admin::groups;
use quipu_protocol::wire::messages::describe_configs::{
    DescribeConfigsResourceResult, DescribeConfigsSynonym,
};

use super::client_configs;
use super::connection::ConnectionFlags;
use super::error::ScriptError;
use super::pattern::matching;
use crate::arguments::pair;
use crate::config_changes::{effective_deletions, warn_of_misspelt};
use crate::error::CommandError;
use crate::quota::EntityFlags;
use crate::remote::put;
use crate::table::printable;

/// The name of the entity that holds the defaults of all brokers.
const ALL_BROKERS: &str = "";

/// Show and change the configs of topics, brokers, groups, users, clients and addresses
#[derive(Args, Debug)]
#[command(
    group(ArgGroup::new("action").required(true)),
    group(ArgGroup::new("kind").conflicts_with("EntityFlags"))
)]
#[command(
    group(ArgGroup::new("entity").multiple(true).conflicts_with("EntityFlags")),
    group(ArgGroup::new("change").multiple(true).conflicts_with("describe"))
)]
pub(super) struct Configs {
    #[command(flatten)]
    connection: ConnectionFlags,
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
    /// The same as --entity-type groups --entity-name GROUP
    #[arg(long, group = "kind", conflicts_with = "entity")]
    group: Option<String>,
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
    Groups,
    Users,
    Clients,
    Ips,
}

impl Configs {
    pub(super) async fn run(self) -> Result<(), CommandError> {
        let names = self.names();
        if names.len() > self.entity_type.len()
            || self.alter && names.len() < self.entity_type.len()
        {
            return Err(ScriptError::UnpairedEntity.into());
        }

        match self.entity_type[..] {
            [EntityType::Topics] => self.of_resource(ResourceKind::Topic).await,
            [EntityType::Brokers] => self.of_resource(ResourceKind::Broker).await,
            [EntityType::Groups] => self.of_resource(ResourceKind::Group).await,
            [] if self.group.is_some() => self.of_resource(ResourceKind::Group).await,
            [] if self.topic.is_some() => self.of_resource(ResourceKind::Topic).await,
            [] if self.broker.is_some() || self.broker_defaults => {
                self.of_resource(ResourceKind::Broker).await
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

    async fn of_clients(&self, names: Vec<Option<&str>>) -> Result<(), CommandError> {
        let mut named = self.clients.parts();
        let mut types: Vec<&str> = named.iter().map(|(kind, _)| *kind).collect();
        for kind in &self.entity_type {
            types.push(match kind {
                EntityType::Users => "user",
                EntityType::Clients => "client-id",
                EntityType::Ips => "ip",
                _ => return Err(ScriptError::MixedEntities.into()),
            });
        }

        named.extend(types.iter().copied().zip(names));
        if types.is_empty() {
            return Err(ScriptError::MissingEntityType.into());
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

    async fn of_resource(&self, kind: ResourceKind) -> Result<(), CommandError> {
        let name = self
            .entity_name
            .first()
            .or(self.topic.as_ref())
            .or(self.broker.as_ref())
            .or(self.group.as_ref())
            .map(String::as_str);
        if kind == ResourceKind::Broker && name.is_some_and(|id| id.parse::<i32>().is_err()) {
            return Err(ScriptError::BrokerNotAnId.into());
        }

        let name =
            name.or((self.entity_default > 0 || self.broker_defaults).then_some(ALL_BROKERS));
        if kind == ResourceKind::Topic && name == Some(ALL_BROKERS) {
            return Err(ScriptError::MissingTopic.into());
        }

        if kind == ResourceKind::Group && name == Some(ALL_BROKERS) {
            return Err(ScriptError::MissingGroup.into());
        }

        let cluster = self.connection.open()?;
        if let Some(name) = name.filter(|_| self.alter) {
            return self.alter(&cluster, kind, name).await;
        }

        // A group can have configs before it exists.
        if let Some(name) = name.filter(|_| kind == ResourceKind::Group) {
            return self.describe(&cluster, kind, name).await;
        }

        let mut names = entities(kind, &cluster).await?;
        names.retain(|known| name.is_none_or(|name| name == known));
        if let Some(name) = name.filter(|_| names.is_empty()) {
            put(format!(
                "The {} '{name}' doesn't exist and doesn't have dynamic config.",
                word(kind)
            ));
        }

        for name in names {
            self.describe(&cluster, kind, &name).await?;
        }
        Ok(())
    }

    async fn alter(
        &self,
        cluster: &Connection,
        kind: ResourceKind,
        name: &str,
    ) -> Result<(), CommandError> {
        let deleted: Vec<String> =
            self.delete_config.iter().map(|name| name.trim().into()).collect();
        let changes = ConfigChanges { set: pairs(&self.add_config.join(","))?, delete: deleted };
        if kind == ResourceKind::Broker {
            warn_of_misspelt(&changes.set);
        } else {
            effective_deletions(cluster, kind, name, &changes.delete).await;
        }
        configs::alter(cluster, kind, name, &changes, Mode::Apply).await?;

        match name {
            ALL_BROKERS => put("Completed updating default config for brokers in the cluster."),
            _ => put(format!("Completed updating config for {} {name}.", word(kind))),
        }
        Ok(())
    }

    async fn describe(
        &self,
        cluster: &Connection,
        kind: ResourceKind,
        name: &str,
    ) -> Result<(), CommandError> {
        let which = if self.all { "All" } else { "Dynamic" };
        match name {
            ALL_BROKERS => put("Default configs for brokers in the cluster are:"),
            _ => put(format!("{which} configs for {} {} are:", word(kind), printable(name))),
        }

        let own = match (kind, name) {
            (ResourceKind::Topic, _) => "DYNAMIC_TOPIC_CONFIG",
            (ResourceKind::Group, _) => "DYNAMIC_GROUP_CONFIG",
            (ResourceKind::Broker, ALL_BROKERS) => "DYNAMIC_DEFAULT_BROKER_CONFIG",
            (ResourceKind::Broker, _) => "DYNAMIC_BROKER_CONFIG",
        };

        let configs = configs::describe_one(cluster, kind, name).await?;
        let shown = configs.iter().filter(|c| self.all || source(c.config_source) == own);
        shown.map(line).for_each(put);
        Ok(())
    }
}

fn word(kind: ResourceKind) -> &'static str {
    match kind {
        ResourceKind::Topic => "topic",
        ResourceKind::Broker => "broker",
        ResourceKind::Group => "group",
    }
}

async fn entities(kind: ResourceKind, cluster: &Connection) -> Result<Vec<String>, CommandError> {
    if kind == ResourceKind::Topic {
        return Ok(matching(cluster, None, false)
            .await?
            .into_iter()
            .filter_map(|t| t.name)
            .collect());
    }

    if kind == ResourceKind::Group {
        let groups = groups::list(cluster).await?.into_result()?;
        return Ok(groups.into_iter().map(|group| group.group_id).collect());
    }

    let brokers = cluster.metadata(Some(&[])).await?.brokers;
    Ok(brokers.iter().map(|b| b.node_id.to_string()).chain([ALL_BROKERS.into()]).collect())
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
        8 => "DYNAMIC_GROUP_CONFIG",
        _ => "UNKNOWN",
    }
}

/// Parses `a=1,b=[2,3]`.
fn pairs(text: &str) -> Result<Vec<(String, String)>, ScriptError> {
    let mut in_brackets = false;
    let ends_pair = |c: char| {
        in_brackets = c == '[' || in_brackets && c != ']';
        c == ',' && !in_brackets
    };
    let read = |(index, text): (usize, &str)| {
        // The text is not quoted: it may be a part of a password.
        let (name, value) =
            pair(text).map_err(|_| ScriptError::InvalidConfigPair { part: index + 1 })?;
        Ok((name.trim().into(), value.replace(['[', ']'], "").trim().into()))
    };

    text.split_terminator(ends_pair).enumerate().map(read).collect()
}
