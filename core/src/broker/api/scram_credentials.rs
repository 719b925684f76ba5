//! DescribeUserScramCredentials and AlterUserScramCredentials.

use std::collections::{BTreeMap, BTreeSet};

use crate::broker::api::repeated_names::repeated;
use crate::cluster::api_error::ApiError;
use crate::security::scram::{self, Scram};
use crate::security::state::{SecurityRecord, SecurityState, check_size};
use crate::wire::ErrorCode;
use crate::wire::messages::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest as Alter, AlterUserScramCredentialsResponse as Altered,
    AlterUserScramCredentialsResult, ScramCredentialDeletion, ScramCredentialUpsertion,
};
use crate::wire::messages::describe_user_scram_credentials::{
    CredentialInfo, DescribeUserScramCredentialsRequest as Describe,
    DescribeUserScramCredentialsResponse as Described, DescribeUserScramCredentialsResult,
};

const TWICE: &str = "A request may name each user only once.";

pub(super) fn describe(state: &SecurityState, request: &Describe) -> Described {
    let named = request.users.iter().flatten().map(|user| &user.name);
    let twice = repeated(named.clone());
    let mut users = named.collect::<BTreeSet<_>>();
    if users.is_empty() {
        users.extend(state.credentials.keys().map(|(user, _)| user));
    }
    let results = users.into_iter().map(|user| {
        let own =
            state.credentials.range((user.clone(), Scram::Sha256)..=(user.clone(), Scram::Sha512));
        let own = own.map(|((_, scram), c)| CredentialInfo {
            mechanism: *scram as i8,
            iterations: c.iterations,
        });
        let (error_code, why, credential_infos) = match own.collect::<Vec<_>>() {
            _ if twice.contains(user) => (ErrorCode::DUPLICATE_RESOURCE, Some(TWICE), Vec::new()),
            none if none.is_empty() => (
                ErrorCode::RESOURCE_NOT_FOUND,
                Some("Attempt to describe a user credential that does not exist"),
                none,
            ),
            some => (ErrorCode::NONE, None, some),
        };
        DescribeUserScramCredentialsResult {
            user: user.clone(),
            error_code,
            error_message: why.map(Into::into),
            credential_infos,
        }
    });
    Described { error_message: None, results: results.collect(), ..Default::default() }
}

pub(super) fn alter(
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
