//! Delegation tokens (KIP-48): short-lived passwords with which others log in as the token's owner.

use quipu_protocol::time::Timestamp;
use serde::{Deserialize, Serialize};

use crate::security::scram::Scram;

/// A token. Its password, the HMAC, is derived from its id and is never stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Token {
    /// The user as whom it logs in.
    pub owner: String,
    /// The user who created it.
    pub requester: String,
    /// The other users who may renew it.
    pub renewers: Vec<String>,
    /// When it was created.
    pub issued: Timestamp,
    /// When it expires unless it is renewed.
    pub expires: Timestamp,
    /// When it expires at the latest.
    pub latest: Timestamp,
    /// The SHA-256 of its HMAC, by which requests name it.
    pub digest: Vec<u8>,
}

impl Token {
    /// Returns whether a user is its owner, its requester or one of its renewers.
    pub fn belongs_to(&self, user: &str) -> bool {
        self.users().any(|name| name == user)
    }

    /// Returns all these users.
    pub fn users(&self) -> impl Iterator<Item = &str> {
        [&self.owner, &self.requester].into_iter().chain(&self.renewers).map(String::as_str)
    }
}

/// Returns the HMAC of a token under `delegation.token.secret.key`.
pub fn hmac(key: &str, id: &str) -> Vec<u8> {
    Scram::Sha512.hmac(key.as_bytes(), id.as_bytes())
}
