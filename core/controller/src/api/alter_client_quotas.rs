//! AlterClientQuotas: changes of the quotas of users, client ids and addresses (KIP-546).

use std::collections::BTreeMap;

use quipu_base::security::quotas::{Entity, QuotaError, Quotas};
use quipu_base::security::state::{SecurityRecord, check_size};
use quipu_metadata::cluster::api_error::ApiError;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::alter_client_quotas::{
    AlterClientQuotasRequest, AlterClientQuotasResponse, QuotaChange, QuotaOp, QuotaResult,
};
use quipu_step::repeated_names;

/// Why the changes of one entity are refused.
#[derive(Debug, thiserror::Error)]
enum InvalidEntry {
    #[error("the name of an entity is empty")]
    EmptyName,
    #[error("a quota of {0} is named twice")]
    NamedTwice(Entity),
    #[error(transparent)]
    Quota(#[from] QuotaError),
}

/// Decides AlterClientQuotas.
pub(crate) fn decide(
    quotas: &Quotas,
    request: &AlterClientQuotasRequest,
    records: &mut Vec<SecurityRecord>,
) -> Result<AlterClientQuotasResponse, ApiError> {
    let ops = || request.entries.iter().flat_map(|entry| &entry.ops);
    let stored: usize = quotas.values().map(BTreeMap::len).sum();
    check_size("quotas", ops().count(), stored + ops().filter(|op| !op.remove).count())?;

    let results = request.entries.iter().map(|entry| {
        let error_message = changes(entry)
            .map(|changes| records.extend(changes.into_iter().filter(|_| !request.validate_only)))
            .err()
            .map(|why| why.to_string());
        let error_code =
            if error_message.is_some() { ErrorCode::INVALID_REQUEST } else { ErrorCode::NONE };
        QuotaResult { error_code, error_message, entity: entry.entity.clone() }
    });

    Ok(AlterClientQuotasResponse { entries: results.collect(), ..Default::default() })
}

fn changes(entry: &QuotaChange) -> Result<Vec<SecurityRecord>, InvalidEntry> {
    let entity = Entity::parse(
        entry.entity.iter().map(|part| (part.entity_type.as_str(), part.entity_name.as_deref())),
    )?;
    if entity.parts().any(|(_, name)| name == Some("")) {
        return Err(InvalidEntry::EmptyName);
    }
    if !repeated_names::repeated(entry.ops.iter().map(|op| &op.key)).is_empty() {
        return Err(InvalidEntry::NamedTwice(entity));
    }

    let change = |op: &QuotaOp| {
        let kind = entity.quota_type(&op.key)?;
        Ok(SecurityRecord::QuotaSet(
            entity.clone(),
            kind,
            (!op.remove).then(|| kind.rate(op.value)).transpose()?,
        ))
    };

    entry.ops.iter().map(change).collect()
}
