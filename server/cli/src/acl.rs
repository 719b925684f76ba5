//! `quipu acl`: lists, adds and removes ACLs.

use clap::{Args, Subcommand};
use quipu_admin::acls;
use quipu_base::security::acl::Acl;
use serde_json::{Value, json};

use crate::acl_flags::AclFlags;
use crate::error::CommandError;
use crate::remote::{Format, Remote, put};
use crate::table::table;

/// The subcommands of `quipu acl`.
#[derive(Debug, Subcommand)]
pub(crate) enum AclCommand {
    /// Show all ACLs, or those that the flags select
    List(AclArgs),
    /// Add ACLs, as in: --allow alice --producer --topic orders
    Add(AclArgs),
    /// Remove the ACLs that the same flags add, or without a principal all ACLs of a resource
    Remove(AclArgs),
}

/// Flags of `quipu acl`.
#[derive(Args, Debug)]
pub(crate) struct AclArgs {
    #[command(flatten)]
    flags: AclFlags,
    #[command(flatten)]
    remote: Remote,
}

impl AclCommand {
    pub(crate) async fn run(self) -> Result<(), CommandError> {
        let (AclCommand::List(args) | AclCommand::Add(args) | AclCommand::Remove(args)) = &self;
        let cluster = args.remote.reach().await?;
        let acls = match self {
            AclCommand::List(_) => {
                args.flags.warn_for_list();
                acls::list(&cluster, &args.flags.to_list()).await?
            }
            AclCommand::Add(_) => acls::add(&cluster, args.flags.to_add()?).await?,
            AclCommand::Remove(_) => match acls::list(&cluster, &args.flags.to_remove()?).await? {
                none if none.is_empty() => {
                    return Err(CommandError::NoSuchAcl);
                }
                found => {
                    acls::remove(&cluster, &found).await?;
                    found
                }
            },
        };

        show(&acls, args.remote.format);
        Ok(())
    }
}

fn show(acls: &[Acl], format: Format) {
    const HEAD: [&str; 7] =
        ["RESOURCE", "PATTERN", "NAME", "PRINCIPAL", "HOST", "OPERATION", "PERMISSION"];
    let rows = acls.iter().cloned().map(
        |Acl { resource, pattern, name, principal, host, operation, permission }| {
            [
                format!("{resource:?}"),
                format!("{pattern:?}"),
                name,
                principal,
                host,
                format!("{operation:?}"),
                format!("{permission:?}"),
            ]
        },
    );

    match format {
        Format::Json => put(json!(
            rows.map(|row| HEAD.map(str::to_lowercase).into_iter().zip(row).collect())
                .collect::<Vec<Value>>()
        )),
        Format::Text => put(table(&HEAD, rows.map(|row| row.to_vec())).trim_end()),
    }
}
