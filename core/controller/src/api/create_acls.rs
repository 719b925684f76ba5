//! CreateAcls: new ACLs, which the active controller stores in the metadata log.

use quipu_base::security::acl::Acl;
use quipu_base::security::acl_index::Acls;
use quipu_base::security::state::{SecurityRecord, check_size};
use quipu_metadata::cluster::api_error::ApiError;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::create_acls::{
    AclCreationResult, CreateAclsRequest, CreateAclsResponse,
};

/// Decides CreateAcls.
pub(crate) fn decide(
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
