//! The reasons why a SASL login fails. They are for the log: a client learns only that it failed.

use quipu_protocol::quoted::quoted;

use crate::security::scram::Scram;

/// An error of a [`Realm`](super::mechanisms::Realm). Each implementation has its own type.
pub type RealmError = Box<dyn std::error::Error + Send + Sync>;

/// The reason why a message of a login is refused. A name in it is the one that the client claims.
#[derive(Debug, thiserror::Error)]
pub(super) enum LoginError {
    #[error("its SASL message does not have the form of the mechanism")]
    Malformed,
    #[error("the user '{}' is unknown, or the password is wrong", quoted(.0))]
    UserOrPassword(String),
    #[error("the password of '{}' is wrong", quoted(.0))]
    WrongPassword(String),
    #[error(
        "the user '{}' has no password for {}; see `quipu user set`",
        quoted(.user),
        .scram.name()
    )]
    NoCredential { user: String, scram: Scram },
    #[error("the delegation token '{}' is unknown or has expired", quoted(.0))]
    UnknownToken(String),
    #[error("its SCRAM proof belongs to another exchange")]
    ForeignProof,
    #[error("the user '{}' cannot take the place of another user", quoted(.0))]
    Impersonation(String),
    #[error("the user '{}' cannot continue the connection of another login", quoted(.0))]
    ChangedUser(String),
    #[error(transparent)]
    Realm(#[from] RealmError),
}
