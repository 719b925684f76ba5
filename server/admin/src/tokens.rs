//! Creates, lists, renews and expires the delegation tokens of a user who has logged in (KIP-48).

use std::time::Duration;

use bytes::Bytes;
use quipu_client::Target;
use quipu_protocol::time::Timestamp;
use quipu_protocol::wire::messages::create_delegation_token::{
    CreatableRenewers, CreateDelegationTokenRequest, CreateDelegationTokenResponse,
};
use quipu_protocol::wire::messages::describe_delegation_token::{
    DescribeDelegationTokenRequest, DescribeDelegationTokenResponse, DescribedDelegationToken,
};
use quipu_protocol::wire::messages::expire_delegation_token::{
    ExpireDelegationTokenRequest, ExpireDelegationTokenResponse,
};
use quipu_protocol::wire::messages::renew_delegation_token::{
    RenewDelegationTokenRequest, RenewDelegationTokenResponse,
};

use crate::connection::Connection;
use crate::error::{AdminError, BrokerError};

/// Creates a token that these users may also renew. Without a lifetime, the broker's longest
/// applies.
pub async fn create(
    cluster: &Connection,
    renewers: &[String],
    max_lifetime: Option<Duration>,
) -> Result<CreateDelegationTokenResponse, AdminError> {
    let renewer = |user: &String| CreatableRenewers {
        principal_type: "User".into(),
        principal_name: user.clone(),
    };
    let request = CreateDelegationTokenRequest {
        owner_principal_type: None,
        owner_principal_name: None,
        renewers: renewers.iter().map(renewer).collect(),
        max_lifetime_ms: millis(max_lifetime),
    };

    let response: CreateDelegationTokenResponse = cluster.send(Target::Any, request).await?;
    BrokerError::check(response.error_code, None)?;
    Ok(response)
}

/// Returns all tokens that the user may see.
pub async fn list(cluster: &Connection) -> Result<Vec<DescribedDelegationToken>, AdminError> {
    let request = DescribeDelegationTokenRequest { owners: None };
    let response: DescribeDelegationTokenResponse = cluster.send(Target::Any, request).await?;
    BrokerError::check(response.error_code, None)?;
    Ok(response.tokens)
}

/// Renews a token for this period, or for the broker's usual one. Returns its new expiry.
pub async fn renew(
    cluster: &Connection,
    hmac: Bytes,
    period: Option<Duration>,
) -> Result<Timestamp, AdminError> {
    let request = RenewDelegationTokenRequest { hmac, renew_period_ms: millis(period) };
    let response: RenewDelegationTokenResponse = cluster.send(Target::Any, request).await?;
    BrokerError::check(response.error_code, None)?;
    Ok(Timestamp(response.expiry_timestamp_ms))
}

/// Lets a token expire after this period, or at once. Returns its expiry.
pub async fn expire(
    cluster: &Connection,
    hmac: Bytes,
    after: Option<Duration>,
) -> Result<Timestamp, AdminError> {
    let request = ExpireDelegationTokenRequest { hmac, expiry_time_period_ms: millis(after) };
    let response: ExpireDelegationTokenResponse = cluster.send(Target::Any, request).await?;
    BrokerError::check(response.error_code, None)?;
    Ok(Timestamp(response.expiry_timestamp_ms))
}

/// Returns a period as requests carry it. -1 stands for none.
fn millis(period: Option<Duration>) -> i64 {
    period.map_or(-1, |period| i64::try_from(period.as_millis()).unwrap_or(i64::MAX))
}
