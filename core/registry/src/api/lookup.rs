//! Finding a schema among the versions of a subject, however it is spelt.

use crate::api::reads::describe_version;
use crate::api::view::{Decided, Decision, View};
use crate::error::ApiError;
use crate::request::Query;
use crate::schema::{Guid, Schema};
use crate::schemas::{StoredSchema, Version};

pub(super) fn look_up(view: View<'_>, subject: &str, schema: &Schema, query: &Query) -> Decided {
    view.latest(subject, query.deleted)?;

    let found = find(view, subject, schema, query.deleted)?;
    let (number, version) = found.ok_or_else(ApiError::schema_not_found)?;
    Ok(Decision::json(&describe_version(view, subject, number, version, query)?))
}

/// Returns the last version of a subject that has this very text, or else another spelling of it.
pub(super) fn find(
    view: View<'_>,
    subject: &str,
    schema: &Schema,
    with_deleted: bool,
) -> Result<Option<(i32, Version)>, ApiError> {
    let last = |is_wanted: &dyn Fn(&StoredSchema) -> bool| {
        view.versions(subject, with_deleted).rfind(|(_, it)| is_wanted(view.schemas.of(*it)))
    };

    if let Some(found) = last(&|stored| stored.schema == *schema) {
        return Ok(Some(found));
    }

    let text = normalize(view, schema).map_err(ApiError::invalid_schema)?;
    Ok(last(&|stored| is_spelling(view, stored, schema, &text)))
}

/// Returns whether a stored schema equals `schema`, whose normalized text is given.
pub(super) fn is_spelling(
    view: View<'_>,
    stored: &StoredSchema,
    schema: &Schema,
    normalized: &str,
) -> bool {
    let has_references_of = |one: &Schema, other: &Schema| {
        other.references.iter().all(|reference| one.references.contains(reference))
    };
    let own = || normalize(view, &stored.schema).ok();
    let hash = || *stored.normalized.get_or_init(|| own().as_deref().map(Guid::of_text));

    // The hash only saves parsing each version again. Two texts can be made to have the same.
    stored.schema.kind == schema.kind
        && has_references_of(&stored.schema, schema)
        && has_references_of(schema, &stored.schema)
        && hash() == Some(Guid::of_text(normalized))
        && own().as_deref() == Some(normalized)
}

pub(super) fn normalize(view: View<'_>, schema: &Schema) -> Result<String, String> {
    view.languages.normalize(&view.resolve(schema)?)
}
