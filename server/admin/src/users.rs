//! The users of SASL/SCRAM. Only the salted hash of a password is sent.

use quipu_base::security::scram::{self, Scram};
use quipu_client::Target;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse, ScramCredentialDeletion,
    ScramCredentialUpsertion,
};
use quipu_protocol::wire::messages::describe_user_scram_credentials::{
    DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse, UserName,
};

use crate::connection::Connection;
use crate::error::{AdminError, accepted};

/// The password of one user for one mechanism.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UserCredential {
    /// The name of the user.
    pub user: String,
    /// The mechanism.
    pub scram: Scram,
    /// How often the password was hashed.
    pub iterations: i32,
}

/// Returns the credentials of one user or of all.
pub async fn describe(
    cluster: &Connection,
    user: Option<&str>,
) -> Result<Vec<UserCredential>, AdminError> {
    // An empty list asks for all, as null does. Kafka 4.4 never sends its denial of null.
    let users = user.map(|name| UserName { name: name.into() }).into_iter().collect();
    let request = DescribeUserScramCredentialsRequest { users: Some(users) };
    let response: DescribeUserScramCredentialsResponse = cluster.send(Target::Any, request).await?;
    accepted(response.error_code, &response.error_message)?;

    let mut all = Vec::new();
    for r in response.results.iter().filter(|r| r.error_code != ErrorCode::RESOURCE_NOT_FOUND) {
        accepted(r.error_code, &r.error_message)?;
        all.extend(r.credential_infos.iter().filter_map(|c| {
            let scram = Scram::from_code(c.mechanism)?;
            Some(UserCredential { user: r.user.clone(), scram, iterations: c.iterations })
        }));
    }

    Ok(all)
}

/// Creates a user, or changes its password for one mechanism.
pub async fn set_password(
    cluster: &Connection,
    user: &str,
    scram: Scram,
    password: &str,
    iterations: i32,
) -> Result<(), AdminError> {
    if password.is_empty() {
        return Err(AdminError::EmptyPassword);
    }

    let salt = ring::rand::generate(&ring::rand::SystemRandom::new());
    let salt: [u8; 24] = salt.map_err(|_| AdminError::NoRandomBytes)?.expose();
    scram::check(user, &salt, iterations)
        .map_err(|why| AdminError::InvalidCredential { reason: why.to_string() })?;

    let upsertion = ScramCredentialUpsertion {
        name: user.into(),
        mechanism: scram as i8,
        iterations,
        salt: salt.to_vec().into(),
        salted_password: scram.salted(password, &salt, iterations).into(),
    };

    alter(
        cluster,
        AlterUserScramCredentialsRequest { upsertions: vec![upsertion], ..Default::default() },
    )
    .await
}

/// Deletes a user's password for one mechanism. Its ACLs, quotas and tokens stay.
pub async fn delete_password(
    cluster: &Connection,
    user: &str,
    scram: Scram,
) -> Result<(), AdminError> {
    let deletion = ScramCredentialDeletion { name: user.into(), mechanism: scram as i8 };
    alter(
        cluster,
        AlterUserScramCredentialsRequest { deletions: vec![deletion], ..Default::default() },
    )
    .await
}

async fn alter(
    cluster: &Connection,
    request: AlterUserScramCredentialsRequest,
) -> Result<(), AdminError> {
    let response: AlterUserScramCredentialsResponse = cluster.send(Target::Any, request).await?;
    response.results.iter().try_for_each(|r| accepted(r.error_code, &r.error_message))
}
