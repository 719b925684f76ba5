//! Describes and alters client quotas.

use std::collections::BTreeMap;

use quipu_base::security::quotas::Entity;
use quipu_client::Target;
use quipu_protocol::wire::messages::alter_client_quotas::{
    AlterClientQuotasRequest, AlterClientQuotasResponse, QuotaChange, QuotaOp,
};
use quipu_protocol::wire::messages::describe_client_quotas::{
    DescribeClientQuotasRequest, DescribeClientQuotasResponse, EntityData, ValueData,
};

use crate::connection::Connection;
use crate::error::{AdminError, accepted};

/// Returns the entity of these types, each with its name or `None` for the default.
pub fn entity<'a>(
    parts: impl IntoIterator<Item = (&'a str, Option<&'a str>)>,
) -> Result<Entity, AdminError> {
    Entity::parse(parts).map_err(invalid)
}

/// Returns all quotas.
pub async fn describe(
    cluster: &Connection,
) -> Result<BTreeMap<Entity, Vec<ValueData>>, AdminError> {
    let response: DescribeClientQuotasResponse =
        cluster.send(Target::Any, DescribeClientQuotasRequest::default()).await?;
    accepted(response.error_code, &response.error_message)?;

    let entries = response.entries.into_iter().flatten().map(|entry| {
        let parts = entry
            .entity
            .iter()
            .map(|part| (part.entity_type.as_str(), part.entity_name.as_deref()));
        Ok((entity(parts)?, entry.values))
    });

    entries.collect()
}

/// Sets and deletes quotas of one entity. Values are decimal numbers.
pub async fn alter(
    cluster: &Connection,
    entity: &Entity,
    set: &[(String, String)],
    deleted: &[String],
) -> Result<(), AdminError> {
    let mut ops: Vec<_> =
        deleted.iter().map(|key| QuotaOp { key: key.clone(), value: 0.0, remove: true }).collect();
    for (key, value) in set {
        entity.quota_type(key).map_err(invalid)?;
        let value =
            value.parse().map_err(|_| AdminError::QuotaNotANumber { key: key.to_string() })?;
        ops.push(QuotaOp { key: key.clone(), value, remove: false });
    }

    let entity = entity.parts().map(|(kind, name)| EntityData {
        entity_type: kind.into(),
        entity_name: name.map(Into::into),
    });
    let request = AlterClientQuotasRequest {
        entries: vec![QuotaChange { entity: entity.collect(), ops }],
        validate_only: false,
    };
    let response: AlterClientQuotasResponse = cluster.send(Target::Any, request).await?;

    response.entries.iter().try_for_each(|r| accepted(r.error_code, &r.error_message))
}

fn invalid(reason: impl ToString) -> AdminError {
    AdminError::InvalidQuota { reason: reason.to_string() }
}
