//! `kafka-acls`: lists, adds and removes ACLs.

use std::fmt::Debug;

use clap::{ArgGroup, Args};
use quipu_admin::acls;
use quipu_base::security::acl::Acl;

use super::connection::ConnectionFlags;
use super::error::ScriptError;
use crate::acl_flags::{AclFlags, principal};
use crate::error::CommandError;
use crate::remote::put;
use crate::table::printable;

/// List, add and remove ACLs
#[derive(Args, Debug)]
#[command(group(ArgGroup::new("action").required(true)))]
pub(super) struct Acls {
    #[command(flatten)]
    connection: ConnectionFlags,
    /// Add ACLs
    #[arg(long, group = "action")]
    add: bool,
    /// Remove ACLs
    #[arg(long, group = "action")]
    remove: bool,
    /// List ACLs
    #[arg(long, group = "action")]
    list: bool,
    /// List only the ACLs of this user
    #[arg(long, conflicts_with_all = ["add", "remove"], value_parser = principal)]
    principal: Vec<String>,
    /// Remove without asking
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    flags: AclFlags,
}

impl Acls {
    pub(super) async fn run(self) -> Result<(), CommandError> {
        let cluster = self.connection.open()?;
        if self.add {
            show("Adding", &acls::add(&cluster, self.flags.to_add()?).await?);
            return Ok(());
        }

        let found = acls::list(
            &cluster,
            &if self.list { self.flags.to_list() } else { self.flags.to_remove()? },
        )
        .await?;

        if self.principal.is_empty() && (self.list || !self.force) {
            show("Current", &found);
        }

        for principal in &self.principal {
            put(format!("ACLs for principal `{}`", printable(principal)));
            show(
                "Current",
                &found
                    .iter()
                    .filter(|acl| acl.principal == *principal)
                    .cloned()
                    .collect::<Vec<_>>(),
            );
        }

        if self.remove && !found.is_empty() && (self.force || is_confirmed()?) {
            acls::remove(&cluster, &found).await?;
        }
        Ok(())
    }
}

fn is_confirmed() -> Result<bool, CommandError> {
    put("Are you sure you want to remove these ACLs? (y/n)");
    let answer = std::io::stdin().lines().next().and_then(Result::ok);
    Ok(answer.ok_or(ScriptError::NotConfirmed)?.trim().eq_ignore_ascii_case("y"))
}

fn show(how: &str, acls: &[Acl]) {
    for same in
        acls.chunk_by(|a, b| (a.resource, a.pattern, &a.name) == (b.resource, b.pattern, &b.name))
    {
        let kind = constant(same[0].resource);
        let name = printable(&same[0].name);
        let pattern = constant(same[0].pattern);
        put(format!(
            "{how} ACLs for resource `ResourcePattern(resourceType={kind}, name={name}, \
             patternType={pattern})`:"
        ));

        for acl in same {
            let principal = printable(&acl.principal);
            let host = printable(&acl.host);
            let operation = constant(acl.operation);
            let permission = constant(acl.permission);
            put(format!(
                "\t(principal={principal}, host={host}, operation={operation}, \
                 permissionType={permission})"
            ));
        }

        put("");
    }
}

/// Writes `AlterConfigs` as `ALTER_CONFIGS`.
fn constant(value: impl Debug) -> String {
    let letter =
        |c: char| c.is_uppercase().then_some('_').into_iter().chain([c.to_ascii_uppercase()]);
    format!("{value:?}").chars().flat_map(letter).skip(1).collect()
}
