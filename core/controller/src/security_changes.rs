//! Decisions about ACLs, SCRAM users, quotas and delegation tokens, with their lines in the audit
//! log.

use quipu_base::security::initial_users;
use quipu_base::security::state::SecurityRecord;
use quipu_metadata::Metadata;
use quipu_metadata::cluster::api_error::ApiError;
use quipu_metadata::cluster::records::MetadataRecord;
use quipu_protocol::ids::base64;
use quipu_protocol::wire::{ErrorCode, Request as Api, Response};
use quipu_step::audit_log;
use quipu_step::authorization::delegation_tokens::Tokens;
use quipu_step::authorization::refusals::refusal;
use quipu_step::interface::Note;
use quipu_step::request_context::RequestContext;
use quipu_step::step_context::StepContext;

use crate::ActiveController;
use crate::api::{alter_client_quotas, alter_user_scram_credentials, create_acls, delete_acls};

/// Logs and decides the changes of a request, and answers once they are committed.
pub(crate) fn handle(
    mut context: RequestContext,
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    api: &Api,
) {
    let mut records = Vec::new();
    let response = match decide_request(&mut context, metadata, api, &mut records) {
        Ok(response) => response,
        Err((code, why)) => return context.reply(metadata, refusal(api, code, &why)),
    };

    // These lines have no limit, so that no flood of others can hide them.
    for record in &records {
        let line = format!("{record} {}", audit_log::by(context.client));
        context.step.note(Note::Audit(line.into()));
    }

    let records = records.into_iter().map(MetadataRecord::Security).collect();
    controller.decide_and_answer(context, metadata, records, response);
}

/// Adds the changes of a request to `records`, and returns its response.
fn decide_request(
    context: &mut RequestContext,
    metadata: &Metadata,
    api: &Api,
    records: &mut Vec<SecurityRecord>,
) -> Result<Response, ApiError> {
    let config = &metadata.config().security;

    // Scripts look for Kafka's words about the authorizer.
    if matches!(api, Api::CreateAcls(_) | Api::DeleteAcls(_)) && !config.has_authorizer {
        return Err((ErrorCode::SECURITY_DISABLED, "No Authorizer is configured.".into()));
    }

    let state = metadata.draft().security();
    let tokens = Tokens::open(state, config, context.client, context.step.now.wall);

    Ok(match api {
        Api::CreateAcls(request) => create_acls::decide(&state.acls, request, records)?.into(),
        Api::DeleteAcls(request) => delete_acls::decide(&state.acls, request, records)?.into(),
        Api::AlterClientQuotas(request) => {
            alter_client_quotas::decide(&state.quotas, request, records)?.into()
        }
        Api::AlterUserScramCredentials(request) => {
            alter_user_scram_credentials::decide(state, request, records)?.into()
        }
        Api::CreateDelegationToken(request) => {
            let id = base64::encode16(&context.step.draw_bytes());
            tokens?.create(id, request, records)?.into()
        }
        Api::RenewDelegationToken(request) => tokens?.renew(request, records)?.into(),
        Api::ExpireDelegationToken(request) => tokens?.expire(request, records)?.into(),
        other => unreachable!("{} changes no security state", other.key()),
    })
}

/// Returns the records that create `quipu.scram.initial.users`, if the cluster has never had a
/// SCRAM user.
pub(crate) fn initial_user_records(
    metadata: &Metadata,
    step: &mut StepContext,
) -> Vec<MetadataRecord> {
    let is_due = !metadata.draft().security().had_users;
    let Some(list) = metadata.config().security.initial_users.clone().filter(|_| is_due) else {
        return Vec::new();
    };

    let users = match initial_users::parse(&list.0, &step.draw_bytes()) {
        Ok(users) => users,
        Err(why) => {
            step.warn(format!("quipu.scram.initial.users: {why}"));
            return Vec::new();
        }
    };
    let records = users.into_iter().map(|user| {
        let credential = user.scram.credential(&user.salted, &user.salt, user.iterations);
        let record = SecurityRecord::CredentialSet(user.name, user.scram, Some(credential));
        step.note(Note::Audit(format!("{record} by quipu.scram.initial.users").into()));
        MetadataRecord::Security(record)
    });

    records.collect()
}
