//! CreateAcls: new ACLs, which the active controller stores in the metadata log.

use crate::broker::authorization::refusals::refusal;
use crate::broker::controller::security_changes;
use crate::broker::controller::state::ActiveController;
use crate::broker::metadata::state::Metadata;
use crate::broker::partitions::logs::Logs;
use crate::broker::request_context::RequestContext;
use crate::cluster::api_error::ApiError;
use crate::security::acl::Acl;
use crate::security::acl_index::Acls;
use crate::security::state::{SecurityRecord, check_size};
use crate::wire::ErrorCode;
use crate::wire::messages::create_acls::{
    AclCreationResult, CreateAclsRequest, CreateAclsResponse,
};

/// Handles CreateAcls.
pub(crate) fn handle(
    context: RequestContext,
    metadata: &mut Metadata,
    controller: &ActiveController,
    logs: &mut Logs,
    request: CreateAclsRequest,
) {
    let mut records = Vec::new();
    let decided = security_changes::check_acl_changes(metadata).and_then(|()| {
        let state = metadata.draft().security();
        create(&state.acls, &request, &mut records)
    });

    match decided {
        Ok(response) => security_changes::commit_security(
            context,
            metadata,
            controller,
            logs,
            records,
            response.into(),
        ),
        Err((code, why)) => context.reply(metadata, refusal(&request.into(), code, &why)),
    }
}

fn create(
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
