//! DescribeAcls: the ACLs that match a filter.

use quipu_base::security::acl::{Acl, check_filter};
use quipu_base::security::acl_index::Acls;
use quipu_metadata::Metadata;
use quipu_metadata::cluster::api_error::ApiError;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::delete_acls::DeleteAclsFilter;
use quipu_protocol::wire::messages::describe_acls::{
    AclDescription, DescribeAclsRequest, DescribeAclsResource, DescribeAclsResponse,
};
use quipu_step::request_context::RequestContext;

/// Handles DescribeAcls.
pub(crate) fn handle(context: RequestContext, metadata: &Metadata, request: DescribeAclsRequest) {
    let state = metadata.image().security();
    let described = if metadata.config().security.has_authorizer {
        describe(&state.acls, &request)
    } else {
        // Scripts look for Kafka's words about the authorizer.
        Err((ErrorCode::SECURITY_DISABLED, "No Authorizer is configured on the broker".into()))
    };

    context.reply_or_refuse(metadata, request.into(), described);
}

fn describe(acls: &Acls, request: &DescribeAclsRequest) -> Result<DescribeAclsResponse, ApiError> {
    let r = request.clone();
    let filter = DeleteAclsFilter {
        resource_type_filter: r.resource_type_filter,
        resource_name_filter: r.resource_name_filter,
        pattern_type_filter: r.pattern_type_filter,
        principal_filter: r.principal_filter,
        host_filter: r.host_filter,
        operation: r.operation,
        permission_type: r.permission_type,
    };

    check_filter(&filter).map_err(|why| (ErrorCode::INVALID_REQUEST, why.to_string()))?;
    let found: Vec<Acl<&str>> = acls.all().filter(|acl| acl.matches(&filter)).collect();
    let description = |acl: &Acl<&str>| AclDescription {
        principal: acl.principal.into(),
        host: acl.host.into(),
        operation: acl.operation as i8,
        permission_type: acl.permission as i8,
    };

    let resources =
        found.chunk_by(|a, b| (a.resource, a.pattern, a.name) == (b.resource, b.pattern, b.name));
    let resources = resources.map(|same| DescribeAclsResource {
        resource_type: same[0].resource as i8,
        resource_name: same[0].name.into(),
        pattern_type: same[0].pattern as i8,
        acls: same.iter().map(description).collect(),
    });

    Ok(DescribeAclsResponse { resources: resources.collect(), ..Default::default() })
}
