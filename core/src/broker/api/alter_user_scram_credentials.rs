//! AlterUserScramCredentials (KIP-554): passwords of SCRAM users are set and deleted.

use std::collections::BTreeMap;

use crate::broker::authorization::refusals::refusal;
use crate::broker::controller::security_changes;
use crate::broker::controller::state::ActiveController;
use crate::broker::metadata::state::Metadata;
use crate::broker::partitions::logs::Logs;
use crate::broker::request_context::RequestContext;
use crate::cluster::api_error::ApiError;
use crate::security::scram;
use crate::security::scram::Scram;
use crate::security::state::{SecurityRecord, SecurityState, check_size};
use crate::wire::ErrorCode;
use crate::wire::messages::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest as Alter, AlterUserScramCredentialsResponse as Altered,
    AlterUserScramCredentialsResult, ScramCredentialDeletion, ScramCredentialUpsertion,
};

const TWICE: &str = "A request may name each user only once.";

/// Handles AlterUserScramCredentials.
pub(crate) fn handle(
    context: RequestContext,
    metadata: &mut Metadata,
    controller: &ActiveController,
    logs: &mut Logs,
    request: Alter,
) {
    let mut records = Vec::new();
    let decided = security_changes::check_security_level(metadata).and_then(|()| {
        let state = metadata.draft().security();
        alter(state, &request, &mut records)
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

fn alter(
    state: &SecurityState,
    request: &Alter,
    records: &mut Vec<SecurityRecord>,
) -> Result<Altered, ApiError> {
    let Alter { deletions, upsertions } = request;
    check_size(
        "credentials",
        deletions.len() + upsertions.len(),
        state.credentials.len() + upsertions.len(),
    )?;

    let deleted = deletions.iter().map(|asked| (&asked.name, delete(state, asked)));
    let mut by_user = BTreeMap::new();
    for (user, decided) in
        deleted.chain(upsertions.iter().map(|asked| (&asked.name, upsert(asked))))
    {
        by_user
            .entry(user)
            .and_modify(|first| *first = Err((ErrorCode::DUPLICATE_RESOURCE, TWICE.into())))
            .or_insert(decided);
    }

    let results = by_user.into_iter().map(|(user, decided)| {
        let (code, error_message) = decided.map(|record| records.push(record)).err().unzip();
        AlterUserScramCredentialsResult {
            user: user.clone(),
            error_code: code.unwrap_or(ErrorCode::NONE),
            error_message,
        }
    });

    Ok(Altered { results: results.collect(), ..Default::default() })
}

fn mechanism(code: i8) -> Result<Scram, ApiError> {
    Scram::from_code(code).ok_or((
        ErrorCode::UNSUPPORTED_SASL_MECHANISM,
        "Use SCRAM-SHA-256 or SCRAM-SHA-512.".into(),
    ))
}

fn delete(
    state: &SecurityState,
    asked: &ScramCredentialDeletion,
) -> Result<SecurityRecord, ApiError> {
    let key = (asked.name.clone(), mechanism(asked.mechanism)?);
    match state.credentials.contains_key(&key) {
        true => Ok(SecurityRecord::CredentialSet(key.0, key.1, None)),
        false if key.0.is_empty() => {
            Err((ErrorCode::UNACCEPTABLE_CREDENTIAL, "The user's name is empty.".into()))
        }
        false => Err((
            ErrorCode::RESOURCE_NOT_FOUND,
            format!("This user has no password for {}.", key.1.name()),
        )),
    }
}

fn upsert(asked: &ScramCredentialUpsertion) -> Result<SecurityRecord, ApiError> {
    let scram = mechanism(asked.mechanism)?;
    scram::check(&asked.name, &asked.salt, asked.iterations)
        .map_err(|why| (ErrorCode::UNACCEPTABLE_CREDENTIAL, why.to_string()))?;
    if asked.salted_password.is_empty() {
        return Err((ErrorCode::UNACCEPTABLE_CREDENTIAL, "The salted password is empty.".into()));
    }

    let credential = scram.credential(&asked.salted_password, &asked.salt, asked.iterations);
    Ok(SecurityRecord::CredentialSet(asked.name.clone(), scram, Some(credential)))
}
