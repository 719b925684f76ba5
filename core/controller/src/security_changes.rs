//! Decisions about ACLs, SCRAM users, quotas and delegation tokens, with their lines in the audit
//! log.

use quipu_base::security::initial_users;
use quipu_base::security::state::SecurityRecord;
use quipu_metadata::Metadata;
use quipu_metadata::cluster::api_error::ApiError;
use quipu_metadata::cluster::features::FeatureLevel;
use quipu_metadata::cluster::records::MetadataRecord;
use quipu_protocol::wire::{ErrorCode, Response};
use quipu_step::audit_log;
use quipu_step::interface::Note;
use quipu_step::request_context::RequestContext;
use quipu_step::step_context::StepContext;

use crate::ActiveController;
use crate::decide::decide_some;

/// Creates `quipu.scram.initial.users`, as the active controller of a cluster that has never
/// had a SCRAM user.
pub(crate) fn create_initial_users(
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    step: &mut StepContext,
) {
    let records = initial_user_records(metadata, step);
    decide_some(metadata, controller, step, records);
}

/// Returns the records that create the initial users, if they are due.
pub(crate) fn initial_user_records(
    metadata: &Metadata,
    step: &mut StepContext,
) -> Vec<MetadataRecord> {
    let is_due = metadata.draft_has_feature(FeatureLevel::SECURITY)
        && !metadata.draft().security().had_users;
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

/// Checks that all brokers can read the records of ACLs, quotas, users and tokens.
pub(crate) fn check_security_level(metadata: &Metadata) -> Result<(), ApiError> {
    if metadata.draft_has_feature(FeatureLevel::SECURITY) {
        return Ok(());
    }

    let why = "Not all brokers support this yet; finish the upgrade first.";
    Err((ErrorCode::UNSUPPORTED_VERSION, why.into()))
}

/// Checks that ACLs can be changed.
pub(crate) fn check_acl_changes(metadata: &Metadata) -> Result<(), ApiError> {
    // Scripts look for Kafka's words about the authorizer.
    if !metadata.config().security.has_authorizer {
        return Err((ErrorCode::SECURITY_DISABLED, "No Authorizer is configured.".into()));
    }

    check_security_level(metadata)
}

/// Logs and decides the changes of a request, and answers once they are committed.
pub(crate) fn commit_security(
    context: RequestContext,
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    records: Vec<SecurityRecord>,
    response: Response,
) {
    // These lines have no limit, so that no flood of others can hide them.
    for record in &records {
        context
            .step
            .note(Note::Audit(format!("{record} {}", audit_log::by(context.client)).into()));
    }

    let records = records.into_iter().map(MetadataRecord::Security).collect();
    controller.decide_and_answer(context, metadata, records, response);
}
