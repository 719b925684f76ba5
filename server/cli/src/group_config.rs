//! `quipu group config`: shows and changes the configs of a group.

use clap::Args;
use quipu_admin::configs::{self, ConfigChanges, Mode, ResourceKind};
use quipu_protocol::wire::messages::describe_configs::DescribeConfigsResourceResult as Config;
use serde_json::{Value, json};

use crate::arguments::pair;
use crate::config_changes::effective_deletions;
use crate::error::CommandError;
use crate::names::GroupName;
use crate::remote::{Format, Remote, put};
use crate::table::table;

/// Flags of `quipu group config`.
#[derive(Args, Debug)]
#[command(after_help = "Without --config and --delete-config, it shows all configs. A group can \
                        have configs before it has members.")]
pub(crate) struct GroupConfigArgs {
    #[command(flatten)]
    group: GroupName,
    /// Set a config of the group; may be given more than once
    #[arg(short, long, value_name = "NAME=VALUE", value_parser = pair)]
    config: Vec<(String, String)>,
    /// Remove a config from the group, so that the broker's default applies again; may be given
    /// more than once
    #[arg(short = 'x', long, value_name = "NAME")]
    delete_config: Vec<String>,
    #[command(flatten)]
    remote: Remote,
}

impl GroupConfigArgs {
    pub(crate) async fn run(self) -> Result<(), CommandError> {
        let cluster = self.remote.reach().await?;
        let kind = ResourceKind::Group;
        if self.config.is_empty() && self.delete_config.is_empty() {
            self.show(&configs::describe_one(&cluster, kind, &self.group).await?);
            return Ok(());
        }

        let changes =
            ConfigChanges { set: self.config.clone(), delete: self.delete_config.clone() };
        let deleted = effective_deletions(&cluster, kind, &self.group, &changes.delete).await;
        configs::alter(&cluster, kind, &self.group, &changes, Mode::Apply).await?;

        self.print_changes(&deleted);
        Ok(())
    }

    fn show(&self, configs: &[Config]) {
        let is_set = |config: &Config| config.config_source == ResourceKind::Group.own_source();
        if self.remote.format == Format::Json {
            let one = |c: &Config| json!({"name": c.name, "value": c.value, "set": is_set(c)});
            return put(configs.iter().map(one).collect::<Value>());
        }

        let row = |config: &Config| {
            let source = if is_set(config) { "group" } else { "default" };
            vec![config.name.clone(), config.value.clone().unwrap_or_default(), source.into()]
        };
        put(table(&["CONFIG", "VALUE", "SOURCE"], configs.iter().map(row)).trim_end());
    }

    fn print_changes(&self, deleted: &[String]) {
        let group = &self.group;
        if self.remote.format == Format::Json {
            let set: Value = self.config.iter().cloned().collect();
            return put(json!({"group": **group, "set": set, "deleted": deleted}));
        }

        let set = self.config.iter().map(|(name, value)| format!("{name} is {value}"));
        let unset = deleted.iter().map(|name| format!("{name} follows the broker's default"));
        let done: Vec<String> = set.chain(unset).collect();

        match done.is_empty() {
            true => put(format!("group {group} is unchanged")),
            false => put(format!("altered group {group}: {}", done.join(", "))),
        }
    }
}
