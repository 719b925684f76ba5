//! DeleteAcls: the removal of the ACLs that match filters.

use std::collections::BTreeSet;

use quipu_base::security::acl::{Acl, check_filter};
use quipu_base::security::acl_index::Acls;
use quipu_base::security::state::{SecurityRecord, check_size};
use quipu_metadata::cluster::api_error::ApiError;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::delete_acls::{
    DeleteAclsFilterResult, DeleteAclsMatchingAcl, DeleteAclsRequest, DeleteAclsResponse,
};

/// The most comparisons of a filter with an ACL for one request.
const MAX_COMPARISONS: usize = 10_000_000;

/// Decides DeleteAcls.
pub(crate) fn decide(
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
