//! DescribeAcls, CreateAcls and DeleteAcls.

use std::collections::BTreeSet;

use crate::cluster::api_error::ApiError;
use crate::security::acl::{Acl, check_filter};
use crate::security::acl_index::Acls;
use crate::security::state::{SecurityRecord, check_size};
use crate::wire::ErrorCode;
use crate::wire::messages::create_acls::{
    AclCreationResult, CreateAclsRequest, CreateAclsResponse,
};
use crate::wire::messages::delete_acls::{
    DeleteAclsFilter, DeleteAclsFilterResult, DeleteAclsMatchingAcl, DeleteAclsRequest,
    DeleteAclsResponse,
};
use crate::wire::messages::describe_acls::{
    AclDescription, DescribeAclsRequest, DescribeAclsResource, DescribeAclsResponse,
};

/// The most comparisons of a filter with an ACL for one request.
const MAX_COMPARISONS: usize = 10_000_000;

pub(super) fn describe(
    acls: &Acls,
    request: &DescribeAclsRequest,
) -> Result<DescribeAclsResponse, ApiError> {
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

pub(super) fn create(
    acls: &Acls,
    request: &CreateAclsRequest,
    records: &mut Vec<SecurityRecord>,
) -> Result<CreateAclsResponse, ApiError> {
    check_size("ACLs", request.creations.len(), acls.count() + request.creations.len())?;
    let results = request.creations.iter().map(|asked| match Acl::parse(asked.clone()) {
        Ok(acl) => {
            records.push(SecurityRecord::AclCreated(acl));
            AclCreationResult::default()
        }
        Err(why) => AclCreationResult {
            error_code: ErrorCode::INVALID_REQUEST,
            error_message: Some(why.to_string()),
        },
    });
    Ok(CreateAclsResponse { results: results.collect(), ..Default::default() })
}

pub(super) fn delete(
    acls: &Acls,
    request: &DeleteAclsRequest,
    records: &mut Vec<SecurityRecord>,
) -> Result<DeleteAclsResponse, ApiError> {
    let most = MAX_COMPARISONS / acls.count().max(1);
    if request.filters.len() > most {
        return Err((
            ErrorCode::POLICY_VIOLATION,
            format!("with so many ACLs, a request may have {most} filters"),
        ));
    }
    let mut response = DeleteAclsResponse::default();
    let mut deleted = BTreeSet::new();
    let mut listed = 0;
    for filter in &request.filters {
        let mut result = DeleteAclsFilterResult {
            error_message: check_filter(filter).err().map(|why| why.to_string()),
            ..Default::default()
        };
        if result.error_message.is_some() {
            result.error_code = ErrorCode::INVALID_REQUEST;
        }
        for acl in acls.all().filter(|acl| acl.matches(filter)) {
            listed += 1;
            check_size("ACLs", listed, 0)?;
            result.matching_acls.push(matching(&acl));
            deleted.insert(acl);
        }
        response.filter_results.push(result);
    }
    records.extend(deleted.into_iter().map(|acl| SecurityRecord::AclDeleted(acl.into_owned())));
    Ok(response)
}

fn matching(acl: &Acl<&str>) -> DeleteAclsMatchingAcl {
    DeleteAclsMatchingAcl {
        error_code: ErrorCode::NONE,
        error_message: None,
        resource_type: acl.resource as i8,
        resource_name: acl.name.into(),
        pattern_type: acl.pattern as i8,
        principal: acl.principal.into(),
        host: acl.host.into(),
        operation: acl.operation as i8,
        permission_type: acl.permission as i8,
    }
}
