//! `quipu acl`: lists, adds and removes ACLs.

use clap::{Args, Subcommand};
use quipu_client::Target;
use quipu_core::security::acl::Acl;
use quipu_core::wire::messages::create_acls::{AclCreation, CreateAclsRequest, CreateAclsResponse};
use quipu_core::wire::messages::delete_acls::{
    DeleteAclsFilter, DeleteAclsRequest, DeleteAclsResponse,
};
use quipu_core::wire::messages::describe_acls::{DescribeAclsRequest, DescribeAclsResponse};
use serde_json::{Value, json};

use super::acl_flags::{AclFlags, exactly};
use super::remote::{Cluster, Failed, Format, Remote, accepted, put};
use super::table::table;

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
    pub(crate) async fn run(self) -> Result<(), Failed> {
        let (AclCommand::List(args) | AclCommand::Add(args) | AclCommand::Remove(args)) = &self;
        let cluster = args.remote.open();
        let acls = match self {
            AclCommand::List(_) => list(&cluster, &args.flags.to_list()).await?,
            AclCommand::Add(_) => add(&cluster, args.flags.to_add()?).await?,
            AclCommand::Remove(_) => match list(&cluster, &args.flags.to_remove()?).await? {
                none if none.is_empty() => {
                    return Err(Failed::one("there is no such ACL; `quipu acl list` shows all"));
                }
                found => {
                    remove(&cluster, found.iter().map(exactly).collect()).await.map(|()| found)?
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
        Format::Text => {
            put(table(&HEAD, &rows.map(|row| row.to_vec()).collect::<Vec<_>>()).trim_end())
        }
    }
}

/// Returns the ACLs that any of the filters selects, sorted.
pub(super) async fn list(
    cluster: &Cluster,
    filters: &[DeleteAclsFilter],
) -> Result<Vec<Acl>, Failed> {
    let mut found = std::collections::BTreeSet::new();
    for f in filters.iter().cloned() {
        let request = DescribeAclsRequest {
            resource_type_filter: f.resource_type_filter,
            resource_name_filter: f.resource_name_filter,
            pattern_type_filter: f.pattern_type_filter,
            principal_filter: f.principal_filter,
            host_filter: f.host_filter,
            operation: f.operation,
            permission_type: f.permission_type,
        };
        let response: DescribeAclsResponse = cluster.ask(Target::Any, request).await?;
        accepted(response.error_code, &response.error_message)?;
        for (of, acl) in response
            .resources
            .iter()
            .flat_map(|of| of.acls.iter().map(move |acl| (of, acl.clone())))
        {
            found.insert(Acl::parse(AclCreation {
                resource_type: of.resource_type,
                resource_name: of.resource_name.clone(),
                resource_pattern_type: of.pattern_type,
                principal: acl.principal,
                host: acl.host,
                operation: acl.operation,
                permission_type: acl.permission_type,
            })?);
        }
    }
    Ok(found.into_iter().collect())
}

/// Adds ACLs, and returns them. None is sent if one is invalid.
pub(super) async fn add(
    cluster: &Cluster,
    creations: Vec<AclCreation>,
) -> Result<Vec<Acl>, Failed> {
    let acls = creations.iter().cloned().map(Acl::parse).collect::<Result<_, _>>()?;
    let response: CreateAclsResponse =
        cluster.ask(Target::Any, CreateAclsRequest { creations }).await?;
    response
        .results
        .iter()
        .try_for_each(|r| accepted(r.error_code, &r.error_message))
        .map(|()| acls)
}

pub(super) async fn remove(
    cluster: &Cluster,
    filters: Vec<DeleteAclsFilter>,
) -> Result<(), Failed> {
    let response: DeleteAclsResponse =
        cluster.ask(Target::Any, DeleteAclsRequest { filters }).await?;
    response.filter_results.iter().try_for_each(|r| accepted(r.error_code, &r.error_message))
}
