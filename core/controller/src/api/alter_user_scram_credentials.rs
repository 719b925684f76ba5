//! AlterUserScramCredentials (KIP-554): passwords of SCRAM users are set and deleted.

use std::collections::BTreeMap;

use quipu_base::security::scram::{self, CredentialError, ITERATIONS, Scram};
use quipu_base::security::state::{SecurityRecord, SecurityState, check_size};
use quipu_metadata::cluster::api_error::{ApiError, split_result};
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest as Alter, AlterUserScramCredentialsResponse as Altered,
    AlterUserScramCredentialsResult, ScramCredentialDeletion, ScramCredentialUpsertion,
};

const TWICE: &str = "A request may name each user only once.";

/// Decides AlterUserScramCredentials.
pub(crate) fn decide(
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
        // The first error of a user counts.
        match by_user.get(user) {
            None => by_user.insert(user, decided),
            Some(Ok(_)) => by_user.insert(user, Err((ErrorCode::DUPLICATE_RESOURCE, TWICE.into()))),
            Some(Err(_)) => continue,
        };
    }

    let results = by_user.into_iter().map(|(user, decided)| {
        let ((), error_code, error_message) = split_result(decided.map(|it| records.push(it)));
        AlterUserScramCredentialsResult { user: user.clone(), error_code, error_message }
    });

    Ok(Altered { results: results.collect(), ..Default::default() })
}

fn mechanism(code: i8) -> Result<Scram, ApiError> {
    Scram::from_code(code).ok_or((
        ErrorCode::UNSUPPORTED_SASL_MECHANISM,
        "Use SCRAM-SHA-256 or SCRAM-SHA-512.".into(),
    ))
}

fn check_name(name: &str) -> Result<(), ApiError> {
    match name.is_empty() {
        true => Err((ErrorCode::UNACCEPTABLE_CREDENTIAL, "Username must not be empty".into())),
        false => Ok(()),
    }
}

fn delete(
    state: &SecurityState,
    asked: &ScramCredentialDeletion,
) -> Result<SecurityRecord, ApiError> {
    check_name(&asked.name)?;
    let key = (asked.name.clone(), mechanism(asked.mechanism)?);

    match state.credentials.contains_key(&key) {
        true => Ok(SecurityRecord::CredentialSet(key.0, key.1, None)),
        false => Err((
            ErrorCode::RESOURCE_NOT_FOUND,
            format!("This user has no password for {}.", key.1.name()),
        )),
    }
}

fn upsert(asked: &ScramCredentialUpsertion) -> Result<SecurityRecord, ApiError> {
    check_name(&asked.name)?;
    let scram = mechanism(asked.mechanism)?;

    // These are Kafka's words, which its tests compare.
    let describe = |why| match why {
        CredentialError::Iterations if asked.iterations < *ITERATIONS.start() => {
            "Too few iterations".to_owned()
        }
        CredentialError::Iterations => "Too many iterations".to_owned(),
        other => other.to_string(),
    };
    scram::check(&asked.name, &asked.salt, asked.iterations)
        .map_err(|why| (ErrorCode::UNACCEPTABLE_CREDENTIAL, describe(why)))?;
    if asked.salted_password.is_empty() {
        return Err((ErrorCode::UNACCEPTABLE_CREDENTIAL, "The salted password is empty.".into()));
    }

    let credential = scram.credential(&asked.salted_password, &asked.salt, asked.iterations);
    Ok(SecurityRecord::CredentialSet(asked.name.clone(), scram, Some(credential)))
}
