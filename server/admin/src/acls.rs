//! Lists, adds and removes ACLs.

use quipu_base::security::acl::{ANY, Acl, ResourceType};
use quipu_client::Target;
use quipu_protocol::wire::messages::create_acls::{
    AclCreation, CreateAclsRequest, CreateAclsResponse,
};
use quipu_protocol::wire::messages::delete_acls::{
    DeleteAclsFilter, DeleteAclsRequest, DeleteAclsResponse,
};
use quipu_protocol::wire::messages::describe_acls::{DescribeAclsRequest, DescribeAclsResponse};

use crate::connection::Connection;
use crate::error::{AdminError, accepted};

/// Returns the ACLs that any of the filters selects, sorted.
pub async fn list(
    cluster: &Connection,
    filters: &[DeleteAclsFilter],
) -> Result<Vec<Acl>, AdminError> {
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

        let response: DescribeAclsResponse = cluster.send(Target::Any, request).await?;
        accepted(response.error_code, &response.error_message)?;
        for (of, acl) in response
            .resources
            .iter()
            .flat_map(|of| of.acls.iter().map(move |acl| (of, acl.clone())))
        {
            found.insert(parse(AclCreation {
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

/// Returns whether the cluster has an authorizer. Its lists then leave out the topics, groups and
/// transactions that the user may not describe. False if the cluster does not say.
pub async fn are_enforced(cluster: &Connection) -> bool {
    let request = DescribeAclsRequest {
        resource_type_filter: ResourceType::Cluster as i8,
        resource_name_filter: None,
        pattern_type_filter: ANY,
        principal_filter: None,
        host_filter: None,
        operation: ANY,
        permission_type: ANY,
    };

    let response = cluster.send::<DescribeAclsResponse>(Target::Any, request).await;
    response.is_ok_and(|response| response.error_code.is_none() || response.error_code.is_denial())
}

/// Adds ACLs, and returns them. None is sent if one is invalid.
pub async fn add(
    cluster: &Connection,
    creations: Vec<AclCreation>,
) -> Result<Vec<Acl>, AdminError> {
    let acls = creations.iter().cloned().map(parse).collect::<Result<_, _>>()?;
    let response: CreateAclsResponse =
        cluster.send(Target::Any, CreateAclsRequest { creations }).await?;
    response
        .results
        .iter()
        .try_for_each(|r| accepted(r.error_code, &r.error_message))
        .map(|()| acls)
}

/// Removes exactly these ACLs.
pub async fn remove(cluster: &Connection, acls: &[Acl]) -> Result<(), AdminError> {
    let filters = acls.iter().map(exactly).collect();
    let response: DeleteAclsResponse =
        cluster.send(Target::Any, DeleteAclsRequest { filters }).await?;
    response.filter_results.iter().try_for_each(|r| accepted(r.error_code, &r.error_message))
}

fn parse(creation: AclCreation) -> Result<Acl, AdminError> {
    Acl::parse(creation).map_err(|why| AdminError::InvalidAcl { reason: why.to_string() })
}

/// Returns the filter for one ACL.
fn exactly(acl: &Acl) -> DeleteAclsFilter {
    DeleteAclsFilter {
        resource_type_filter: acl.resource as i8,
        resource_name_filter: Some(acl.name.clone()),
        pattern_type_filter: acl.pattern as i8,
        principal_filter: Some(acl.principal.clone()),
        host_filter: Some(acl.host.clone()),
        operation: acl.operation as i8,
        permission_type: acl.permission as i8,
    }
}
