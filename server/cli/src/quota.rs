//! `quipu quota`: lists, sets and deletes client quotas.

use clap::{Args, Subcommand};
use quipu_admin::quotas;
use quipu_base::security::quotas::ENTITY_TYPES;
use serde_json::{Value, json};

use crate::arguments::pair;
use crate::error::CommandError;
use crate::remote::{Format, Remote, put};
use crate::table::table;

/// The subcommands of `quipu quota`.
#[derive(Debug, Subcommand)]
pub(crate) enum QuotaCommand {
    /// Show all quotas
    List(Remote),
    /// Set quotas, as in: --user alice producer_byte_rate=1000000
    Set {
        /// producer_byte_rate, consumer_byte_rate, request_percentage, controller_mutation_rate or
        /// connection_creation_rate
        #[arg(required = true, value_name = "NAME=VALUE", value_parser = pair)]
        quotas: Vec<(String, String)>,
        #[command(flatten)]
        entity: EntityFlags,
        #[command(flatten)]
        remote: Remote,
    },
    /// Delete quotas
    Delete {
        /// The names of the quotas
        #[arg(required = true, value_name = "NAME")]
        quotas: Vec<String>,
        #[command(flatten)]
        entity: EntityFlags,
        #[command(flatten)]
        remote: Remote,
    },
}

// No doc comment: clap would show it as the description of each command.
#[derive(Args, Debug)]
pub(crate) struct EntityFlags {
    /// A user
    #[arg(long)]
    user: Option<String>,
    /// Each user without a quota of its own
    #[arg(long, conflicts_with = "user")]
    user_defaults: bool,
    /// A client id
    #[arg(long, alias = "client-id")]
    client: Option<String>,
    /// Each client id without a quota of its own
    #[arg(long, conflicts_with = "client")]
    client_defaults: bool,
    /// An IP address
    #[arg(long)]
    ip: Option<String>,
    /// Each address without a quota of its own
    #[arg(long, conflicts_with = "ip")]
    ip_defaults: bool,
}

impl EntityFlags {
    /// Returns the types that were named, each with its name or none for the default.
    pub(crate) fn parts(&self) -> Vec<(&'static str, Option<&str>)> {
        let given = [
            (&self.user, self.user_defaults),
            (&self.client, self.client_defaults),
            (&self.ip, self.ip_defaults),
        ];

        let named = ENTITY_TYPES
            .into_iter()
            .zip(given)
            .filter(|(_, (name, is_default))| name.is_some() || *is_default);
        named.map(|(kind, (name, _))| (kind, name.as_deref())).collect()
    }
}

impl QuotaCommand {
    pub(crate) async fn run(self) -> Result<(), CommandError> {
        let (set, deleted, entity, remote) = match self {
            QuotaCommand::List(remote) => return list(&remote).await,
            QuotaCommand::Set { quotas, entity, remote } => (quotas, Vec::new(), entity, remote),
            QuotaCommand::Delete { quotas, entity, remote } => (Vec::new(), quotas, entity, remote),
        };

        let entity = quotas::entity(entity.parts())?;
        quotas::alter(&remote.reach().await?, &entity, &set, &deleted).await?;
        match remote.format {
            Format::Json => put(json!({"changed": entity.parts().collect::<Value>()})),
            Format::Text => put(format!("changed the quotas of {entity}")),
        }

        Ok(())
    }
}

async fn list(remote: &Remote) -> Result<(), CommandError> {
    let all = quotas::describe(&remote.reach().await?).await?;
    let all = all.iter().flat_map(|(entity, values)| values.iter().map(move |v| (entity, v)));
    if remote.format == Format::Json {
        put(all
            .map(|(of, v)| {
                json!({
                    "entity": of.parts().collect::<Value>(),
                    "quota": v.key,
                    "value": v.value,
                })
            })
            .collect::<Value>());
    } else {
        let rows = all.map(|(of, v)| vec![of.to_string(), v.key.clone(), v.value.to_string()]);
        put(table(&["FOR", "QUOTA", "VALUE"], rows).trim_end());
    }

    Ok(())
}
