//! The rules for creating, renewing, expiring and describing delegation tokens (KIP-48, KIP-373).
//! Their responses have no messages.

use std::collections::{BTreeMap, BTreeSet};

use quipu_base::caller::Client;
use quipu_base::config::security::SecurityConfig;
use quipu_base::security::acl::{Operation, ResourceType};
use quipu_base::security::authorizer::Access;
use quipu_base::security::quotas::Entity;
use quipu_base::security::scram::Scram;
use quipu_base::security::state::{SecurityRecord, SecurityState};
use quipu_base::security::tokens::{Token, hmac};
use quipu_metadata::cluster::api_error::ApiError;
use quipu_protocol::time::Timestamp;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::create_delegation_token::{
    CreateDelegationTokenRequest, CreateDelegationTokenResponse,
};
use quipu_protocol::wire::messages::describe_delegation_token::{
    DescribeDelegationTokenRequest, DescribeDelegationTokenResponse, DescribedDelegationToken,
    DescribedDelegationTokenRenewer,
};
use quipu_protocol::wire::messages::expire_delegation_token::{
    ExpireDelegationTokenRequest, ExpireDelegationTokenResponse,
};
use quipu_protocol::wire::messages::renew_delegation_token::{
    RenewDelegationTokenRequest, RenewDelegationTokenResponse,
};

/// The only type of principal.
const USER: &str = "User";

/// The most valid tokens. A user needs no ACL for them.
const MAX_TOKENS: usize = 10_000;

/// The most valid tokens that one user has requested.
const MAX_TOKENS_OF_USER: usize = 1_000;

/// The most bytes in the principals of a token.
const MAX_BYTES: usize = 1_000;

/// The tokens, as one user may use them.
pub struct Tokens<'a> {
    state: &'a SecurityState,
    config: &'a SecurityConfig,
    key: &'a str,
    client: &'a Client,
    now: Timestamp,
}

impl<'a> Tokens<'a> {
    /// Fails unless tokens are enabled, and the client has logged in without one.
    pub fn open(
        state: &'a SecurityState,
        config: &'a SecurityConfig,
        from: &'a Client,
        now: Timestamp,
    ) -> Result<Tokens<'a>, ApiError> {
        require(
            from.user.is_some() && !from.has_token,
            ErrorCode::DELEGATION_TOKEN_REQUEST_NOT_ALLOWED,
        )?;

        let key = config
            .token_key
            .as_ref()
            .ok_or((ErrorCode::DELEGATION_TOKEN_AUTH_DISABLED, String::new()))?;
        Ok(Tokens { state, config, key: &key.0, client: from, now })
    }

    /// Returns the end of a period that a client asks for. One that is not positive means the
    /// longest.
    fn end(&self, asked_ms: i64, longest_ms: i64) -> Timestamp {
        Timestamp(self.now.0.saturating_add(if asked_ms > 0 {
            asked_ms.min(longest_ms)
        } else {
            longest_ms
        }))
    }

    /// Creates a token, and removes those that have expired.
    pub fn create(
        &self,
        id: String,
        request: &CreateDelegationTokenRequest,
        records: &mut Vec<SecurityRecord>,
    ) -> Result<CreateDelegationTokenResponse, ApiError> {
        let (expired, valid): (Vec<_>, Vec<_>) =
            self.state.tokens.iter().partition(|(_, token)| token.expires < self.now);
        let own = valid.iter().filter(|(_, token)| self.client.is_user(&token.requester)).count();
        require(valid.len() < MAX_TOKENS && own < MAX_TOKENS_OF_USER, ErrorCode::POLICY_VIOLATION)?;

        let token = self.new_token(&id, request)?;
        records
            .extend(expired.into_iter().map(|(id, _)| SecurityRecord::TokenSet(id.clone(), None)));
        records.push(SecurityRecord::TokenSet(id.clone(), Some(token.clone())));
        Ok(CreateDelegationTokenResponse {
            principal_type: USER.into(),
            principal_name: token.owner,
            token_requester_principal_type: USER.into(),
            token_requester_principal_name: token.requester,
            issue_timestamp_ms: token.issued.0,
            expiry_timestamp_ms: token.expires.0,
            max_timestamp_ms: token.latest.0,
            hmac: hmac(self.key, &id).into(),
            token_id: id,
            ..Default::default()
        })
    }

    fn new_token(
        &self,
        id: &str,
        request: &CreateDelegationTokenRequest,
    ) -> Result<Token, ApiError> {
        let owner = request.owner_principal_name.as_deref().filter(|name| !name.is_empty());
        let is_user = owner.is_none() || request.owner_principal_type.as_deref() == Some(USER);
        require(
            is_user && request.renewers.iter().all(|r| r.principal_type == USER),
            ErrorCode::INVALID_PRINCIPAL_TYPE,
        )?;
        let names = request.renewers.iter().map(|renewer| renewer.principal_name.as_str());
        let bytes: usize = names.clone().chain(owner).map(|name| USER.len() + name.len()).sum();
        require(bytes <= MAX_BYTES, ErrorCode::POLICY_VIOLATION)?;

        let owner = match owner.filter(|owner| !self.client.is_user(owner)) {
            Some(other) => other,
            None => self.own_name()?,
        };
        let latest = self.end(request.max_lifetime_ms, self.config.token_lifetime_ms);
        Ok(Token {
            owner: owner.into(),
            requester: self.client.user_name().into(),
            renewers: names.map(Into::into).collect(),
            issued: self.now,
            expires: self.end(0, self.config.token_expiry_ms).min(latest),
            latest,
            digest: Scram::Sha256.hash(&hmac(self.key, id)),
        })
    }

    /// Returns the name under which the client's own token has its rights and its limits. Fails if
    /// the token would get only one of two names that both have some.
    fn own_name(&self) -> Result<&'a str, ApiError> {
        let present = self.client.user_name();
        let is_named = |user: &str| {
            let entities = self.state.quotas.values().flat_map(BTreeMap::keys);

            self.config.super_users.contains(user)
                || self
                    .state
                    .acls
                    .all()
                    .any(|acl| acl.principal.strip_prefix("User:") == Some(user))
                || entities.flat_map(Entity::parts).any(|part| part == ("user", Some(user)))
        };

        match &self.client.former_user {
            Some(former) if !former.is_derivable && is_named(&former.name) => {
                require(!is_named(present), ErrorCode::POLICY_VIOLATION)
                    .map(|()| former.name.as_str())
            }
            _ => Ok(present),
        }
    }

    /// Decides RenewDelegationToken.
    pub fn renew(
        &self,
        request: &RenewDelegationTokenRequest,
        records: &mut Vec<SecurityRecord>,
    ) -> Result<RenewDelegationTokenResponse, ApiError> {
        let end = self.end(request.renew_period_ms, self.config.token_expiry_ms);
        let expiry_timestamp_ms = self.set_expiry(&request.hmac, Some(end), records)?.0;
        Ok(RenewDelegationTokenResponse { expiry_timestamp_ms, ..Default::default() })
    }

    /// Decides ExpireDelegationToken.
    pub fn expire(
        &self,
        request: &ExpireDelegationTokenRequest,
        records: &mut Vec<SecurityRecord>,
    ) -> Result<ExpireDelegationTokenResponse, ApiError> {
        let end =
            Some(request.expiry_time_period_ms).filter(|ms| *ms >= 0).map(|ms| self.end(0, ms));
        let expiry_timestamp_ms = self.set_expiry(&request.hmac, end, records)?.0;
        Ok(ExpireDelegationTokenResponse { expiry_timestamp_ms, ..Default::default() })
    }

    /// Sets when a token expires, or removes it. Returns the time.
    fn set_expiry(
        &self,
        hmac: &[u8],
        end: Option<Timestamp>,
        records: &mut Vec<SecurityRecord>,
    ) -> Result<Timestamp, ApiError> {
        let digest = Scram::Sha256.hash(hmac);
        let found = self.state.tokens.iter().find(|(_, token)| token.digest == digest);
        let (id, token) = found.ok_or((ErrorCode::DELEGATION_TOKEN_NOT_FOUND, String::new()))?;
        require(
            self.client.is_user(&token.owner)
                || token.renewers.iter().any(|user| self.client.is_user(user)),
            ErrorCode::DELEGATION_TOKEN_OWNER_MISMATCH,
        )?;

        require(end.is_none() || token.expires >= self.now, ErrorCode::DELEGATION_TOKEN_EXPIRED)?;
        let end = end.map(|end| end.min(token.latest));
        records.push(SecurityRecord::TokenSet(
            id.clone(),
            end.map(|expires| Token { expires, ..token.clone() }),
        ));
        Ok(end.unwrap_or(self.now))
    }

    /// Answers DescribeDelegationToken.
    pub fn describe(
        &self,
        request: &DescribeDelegationTokenRequest,
        access: &Access<'_>,
    ) -> DescribeDelegationTokenResponse {
        let owners = request.owners.iter().flatten().filter(|owner| owner.principal_type == USER);
        let owners: BTreeSet<&str> = owners.map(|owner| owner.principal_name.as_str()).collect();
        let is_wanted = |token: &Token| {
            request.owners.is_none() || token.users().any(|user| owners.contains(user))
        };
        let is_visible = |id: &str, token: &Token| {
            self.client.user_names().any(|user| token.belongs_to(user))
                || access.allows(Operation::Describe, ResourceType::DelegationToken, id)
                || access.allows(
                    Operation::DescribeTokens,
                    ResourceType::User,
                    &format!("{USER}:{}", token.owner),
                )
        };

        let found = self
            .state
            .tokens
            .iter()
            .filter(|(id, t)| t.expires >= self.now && is_wanted(t) && is_visible(id, t));

        DescribeDelegationTokenResponse {
            tokens: found.map(|(id, token)| self.described(id, token.clone())).collect(),
            ..Default::default()
        }
    }

    fn described(&self, id: &str, token: Token) -> DescribedDelegationToken {
        let renewer = |principal_name| DescribedDelegationTokenRenewer {
            principal_type: USER.into(),
            principal_name,
        };
        DescribedDelegationToken {
            principal_type: USER.into(),
            principal_name: token.owner,
            token_requester_principal_type: USER.into(),
            token_requester_principal_name: token.requester,
            issue_timestamp: token.issued.0,
            expiry_timestamp: token.expires.0,
            max_timestamp: token.latest.0,
            token_id: id.into(),
            hmac: hmac(self.key, id).into(),
            renewers: token.renewers.into_iter().map(renewer).collect(),
        }
    }
}

fn require(holds: bool, code: ErrorCode) -> Result<(), ApiError> {
    if holds { Ok(()) } else { Err((code, String::new())) }
}
