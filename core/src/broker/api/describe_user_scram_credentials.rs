//! DescribeUserScramCredentials (KIP-554): the SCRAM users, without their secrets.

use std::collections::BTreeSet;

use quipu_base::security::scram::Scram;
use quipu_base::security::state::SecurityState;
use quipu_metadata::Metadata;
use quipu_protocol::quoted::quoted;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::describe_user_scram_credentials::{
    CredentialInfo, DescribeUserScramCredentialsRequest as Describe,
    DescribeUserScramCredentialsResponse as Described, DescribeUserScramCredentialsResult,
};
use quipu_step::repeated_names;
use quipu_step::request_context::RequestContext;

const TWICE: &str = "Cannot describe SCRAM credentials for the same user twice in a single request";

/// Handles DescribeUserScramCredentials.
pub(crate) fn handle(context: RequestContext, metadata: &Metadata, request: Describe) {
    let response = describe(metadata.image().security(), &request);

    context.reply(metadata, response.into());
}

fn describe(state: &SecurityState, request: &Describe) -> Described {
    let named = request.users.iter().flatten().map(|user| &user.name);
    let twice = repeated_names::repeated(named.clone());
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
            error_message: why.map(|why| format!("{why}: {}", quoted(user))),
            credential_infos,
        }
    });

    Described { error_message: None, results: results.collect(), ..Default::default() }
}
