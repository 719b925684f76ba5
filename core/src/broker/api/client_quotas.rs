//! DescribeClientQuotas and AlterClientQuotas.

use std::collections::BTreeMap;

use crate::broker::api::repeated_names::repeated;
use crate::cluster::api_error::ApiError;
use crate::security::quotas::{ENTITY_TYPES, Entity, Name, Quotas};
use crate::security::state::{SecurityRecord, check_size};
use crate::wire::ErrorCode;
use crate::wire::messages::alter_client_quotas::{
    AlterClientQuotasRequest, AlterClientQuotasResponse, QuotaChange, QuotaOp, QuotaResult,
};
use crate::wire::messages::describe_client_quotas::{
    ComponentData, DescribeClientQuotasRequest, DescribeClientQuotasResponse, EntityData,
    EntryData, ValueData,
};

/// The values of `match_type`: one name, the default, or either.
const EXACT: i8 = 0;
const DEFAULT: i8 = 1;
const ANY: i8 = 2;

pub(super) fn describe(
    quotas: &Quotas,
    request: &DescribeClientQuotasRequest,
) -> Result<DescribeClientQuotasResponse, ApiError> {
    let Entity(wanted) = filter(&request.components)?;
    let is_any = ENTITY_TYPES.map(|kind| {
        request.components.iter().any(|c| c.entity_type == kind && c.match_type == ANY)
    });
    let matches = |at: usize, name: &Name| match &wanted[at] {
        _ if is_any[at] => *name != Name::Absent,
        Name::Absent if !request.strict => true,
        wanted => wanted == name,
    };
    let mut found: BTreeMap<&Entity, Vec<ValueData>> = BTreeMap::new();
    for (kind, set) in quotas {
        for (entity, rate) in
            set.iter().filter(|(entity, _)| (0..3).all(|at| matches(at, &entity.0[at])))
        {
            found
                .entry(entity)
                .or_default()
                .push(ValueData { key: kind.name().into(), value: rate.0 });
        }
    }
    let part = |(kind, name): (&str, Option<&str>)| EntityData {
        entity_type: kind.into(),
        entity_name: name.map(Into::into),
    };
    let entries = found
        .into_iter()
        .map(|(entity, values)| EntryData { entity: entity.parts().map(part).collect(), values });
    Ok(DescribeClientQuotasResponse {
        error_message: None,
        entries: Some(entries.collect()),
        ..Default::default()
    })
}

fn filter(components: &[ComponentData]) -> Result<Entity, ApiError> {
    if !components
        .iter()
        .all(|c| matches!((c.match_type, &c.r#match), (EXACT, Some(_)) | (DEFAULT | ANY, None)))
    {
        return Err((
            ErrorCode::INVALID_REQUEST,
            "an exact match needs a name, and no other match has one".into(),
        ));
    }
    if components.is_empty() {
        return Ok(Entity::default());
    }
    let is_known = components.iter().all(|c| ENTITY_TYPES.contains(&c.entity_type.as_str()));
    let code = if is_known { ErrorCode::INVALID_REQUEST } else { ErrorCode::UNSUPPORTED_VERSION };
    Entity::parse(components.iter().map(|c| (c.entity_type.as_str(), c.r#match.as_deref())))
        .map_err(|why| (code, why.to_string()))
}

pub(super) fn alter(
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
            .err();
        let error_code =
            if error_message.is_some() { ErrorCode::INVALID_REQUEST } else { ErrorCode::NONE };
        QuotaResult { error_code, error_message, entity: entry.entity.clone() }
    });
    Ok(AlterClientQuotasResponse { entries: results.collect(), ..Default::default() })
}

fn changes(entry: &QuotaChange) -> Result<Vec<SecurityRecord>, String> {
    let entity = Entity::parse(
        entry.entity.iter().map(|part| (part.entity_type.as_str(), part.entity_name.as_deref())),
    )
    .map_err(|why| why.to_string())?;
    if entity.parts().any(|(_, name)| name == Some("")) {
        return Err("the name of an entity is empty".into());
    }
    if !repeated(entry.ops.iter().map(|op| &op.key)).is_empty() {
        return Err(format!("a quota of {entity} is named twice"));
    }
    let change = |op: &QuotaOp| {
        let kind = entity.quota_type(&op.key).map_err(|why| why.to_string())?;
        Ok(SecurityRecord::QuotaSet(
            entity.clone(),
            kind,
            (!op.remove).then(|| kind.rate(op.value)).transpose().map_err(|why| why.to_string())?,
        ))
    };
    entry.ops.iter().map(change).collect()
}
