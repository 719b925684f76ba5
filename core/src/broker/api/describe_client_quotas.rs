//! DescribeClientQuotas: the quotas of users, client ids and addresses (KIP-546).

use std::collections::BTreeMap;

use quipu_base::security::quotas::{ENTITY_TYPES, Entity, Name, Quotas};
use quipu_metadata::Metadata;
use quipu_metadata::cluster::api_error::ApiError;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::describe_client_quotas::{
    ComponentData, DescribeClientQuotasRequest, DescribeClientQuotasResponse, EntityData,
    EntryData, ValueData,
};
use quipu_step::request_context::RequestContext;

/// The values of `match_type`: one name, the default, or either.
const EXACT: i8 = 0;

const DEFAULT: i8 = 1;

const ANY: i8 = 2;

/// Handles DescribeClientQuotas.
pub(crate) fn handle(
    context: RequestContext,
    metadata: &Metadata,
    request: DescribeClientQuotasRequest,
) {
    let state = metadata.image().security();
    let described = describe(&state.quotas, &request);

    context.reply_or_refuse(metadata, request.into(), described);
}

fn describe(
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
            "a filter needs a name if its match type is exact, and must have none otherwise".into(),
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
