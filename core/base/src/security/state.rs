//! The part of the metadata that is about security, and the records that change it.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use base64ct::{Base64, Encoding};
use quipu_protocol::quoted::quoted;
use quipu_protocol::time::Timestamp;
use quipu_protocol::wire::ErrorCode;
use serde::{Deserialize, Serialize};

use crate::config::security::SecurityConfig;
use crate::security::acl::Acl;
use crate::security::acl_index::Acls;
use crate::security::quotas::{Entity, QuotaType, Quotas, Rate};
use crate::security::scram::{Credential, Scram};
use crate::security::tokens::{self, Token};

/// The most ACLs, credentials or quotas that one request changes.
const MAX_CHANGED: usize = 10_000;
/// The most of each that a cluster has.
const MAX_STORED: usize = 100_000;

/// One change. `None` removes a value.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SecurityRecord {
    /// An ACL was created.
    AclCreated(Acl),
    /// An ACL was deleted.
    AclDeleted(Acl),
    /// A user's credential was set.
    CredentialSet(String, Scram, Option<Credential>),
    /// A quota was set.
    QuotaSet(Entity, QuotaType, Option<Rate>),
    /// The token with this id was created or got another expiry.
    TokenSet(String, Option<Token>),
}

/// The ACLs, credentials, quotas and tokens that result from all security records.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SecurityState {
    /// The ACLs.
    pub acls: Acls,
    /// The SCRAM credentials.
    pub credentials: BTreeMap<(String, Scram), Credential>,
    /// True once a credential was set. The initial users do not come back after they were deleted.
    pub had_users: bool,
    /// The quotas, which connections share.
    pub quotas: Arc<Quotas>,
    /// The delegation tokens, by id.
    pub tokens: BTreeMap<String, Token>,
}

/// Whom a client claims to be in a SCRAM exchange.
#[derive(Clone, Debug)]
pub struct ScramName {
    /// The name of a user, or the id of a token.
    pub name: String,
    /// Whether it is a token.
    pub is_token: bool,
    /// The mechanism.
    pub scram: Scram,
}

/// What such a claim is checked against.
pub enum ScramSecret {
    /// The credential of a user.
    User(Credential),
    /// A token, and its password.
    Token(Token, String),
}

impl SecurityState {
    /// Applies a record.
    pub fn apply(&mut self, record: &SecurityRecord) {
        match record.clone() {
            SecurityRecord::AclCreated(acl) => self.acls.insert(acl),
            SecurityRecord::AclDeleted(acl) => self.acls.remove(&acl),
            SecurityRecord::CredentialSet(user, scram, credential) => {
                self.had_users = true;
                set(&mut self.credentials, (user, scram), credential);
            }
            SecurityRecord::QuotaSet(entity, kind, rate) => {
                let quotas = Arc::make_mut(&mut self.quotas);
                set(quotas.entry(kind).or_default(), entity, rate);
                quotas.retain(|_, set| !set.is_empty());
            }
            SecurityRecord::TokenSet(id, token) => set(&mut self.tokens, id, token),
        }
    }

    /// Returns the secret of a user or a token.
    pub fn secret(&self, config: &SecurityConfig, claimed: &ScramName) -> Option<ScramSecret> {
        if !claimed.is_token {
            return self
                .credentials
                .get(&(claimed.name.clone(), claimed.scram))
                .cloned()
                .map(ScramSecret::User);
        }

        let token = self.tokens.get(&claimed.name)?.clone();
        let hmac = tokens::hmac(&config.token_key.as_ref()?.0, &claimed.name);

        // A token from before a change of the key could not be revoked by its new HMAC.
        (Scram::Sha256.hash(&hmac) == token.digest)
            .then(|| ScramSecret::Token(token, Base64::encode_string(&hmac)))
    }
}

/// Checks how many ACLs, credentials or quotas a request changes, and how many there are after it.
pub fn check_size(what: &str, changed: usize, stored: usize) -> Result<(), (ErrorCode, String)> {
    if changed <= MAX_CHANGED && stored <= MAX_STORED {
        return Ok(());
    }
    Err((
        ErrorCode::POLICY_VIOLATION,
        format!("a request may change {MAX_CHANGED} {what}, and a cluster may have {MAX_STORED}"),
    ))
}

fn set<K: Ord, V>(map: &mut BTreeMap<K, V>, key: K, value: Option<V>) {
    match value {
        Some(value) => map.insert(key, value),
        None => map.remove(&key),
    };
}

/// The words of the audit log.
impl fmt::Display for SecurityRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::AclCreated(acl) => write!(f, "ACL [{acl}] created"),
            Self::AclDeleted(acl) => write!(f, "ACL [{acl}] deleted"),
            Self::CredentialSet(user, scram, credential) => {
                let how = if credential.is_some() { "set" } else { "deleted" };
                write!(f, "{} password of user '{}' {how}", scram.name(), quoted(user))
            }
            Self::QuotaSet(entity, kind, Some(Rate(rate))) => {
                write!(f, "{} of {entity} set to {rate}", kind.name())
            }
            Self::QuotaSet(entity, kind, None) => write!(f, "{} of {entity} deleted", kind.name()),
            Self::TokenSet(id, Some(Token { owner, expires: Timestamp(ms), .. })) => {
                write!(f, "delegation token {id} of user '{}' made valid until {ms}", quoted(owner))
            }
            Self::TokenSet(id, None) => write!(f, "delegation token {id} deleted"),
        }
    }
}
