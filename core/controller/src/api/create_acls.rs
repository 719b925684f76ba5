//! CreateAcls: new ACLs, which the active controller stores in the metadata log.

use quipu_base::security::acl::Acl;
use quipu_base::security::acl_index::Acls;
use quipu_base::security::state::{SecurityRecord, check_size};
use quipu_metadata::Metadata;
use quipu_metadata::cluster::api_error::ApiError;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::create_acls::{
    AclCreationResult, CreateAclsRequest, CreateAclsResponse,
};
use quipu_step::authorization::refusals::refusal;
use quipu_step::request_context::RequestContext;

use crate::{ActiveController, security_changes};

/// Handles CreateAcls.
pub(crate) fn handle(
    context: RequestContext,
    metadata: &mut Metadata,
    controller: &mut ActiveController,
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
