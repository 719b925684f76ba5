//! Registering a schema: its version, and its id.

use std::cell::OnceCell;

use quipu_protocol::quoted::quoted;
use serde_json::Value;

use crate::api::reads::{Place, describe, describe_version};
use crate::api::view::{Decided, Decision, View, missing};
use crate::api::{compatibility, lookup};
use crate::error::ApiError;
use crate::levels::Mode;
use crate::request::{NewSchema, Query, is_set};
use crate::schema::Schema;
use crate::schemas::{StoredSchema, Version};

/// The configs of Confluent's registry that decide what a new version gets, or is compared with.
const UNSUPPORTED_CONFIGS: [&str; 6] = [
    "alias",
    "compatibilityGroup",
    "defaultMetadata",
    "defaultRuleSet",
    "overrideMetadata",
    "overrideRuleSet",
];

pub(super) fn register(view: View<'_>, subject: &str, new: &NewSchema, query: &Query) -> Decided {
    if let Some((number, version)) = lookup::find(view, subject, &new.schema, false)?
        && new.id.is_none_or(|id| id == version.id)
        && new.version.is_none_or(|wanted| wanted == number)
    {
        return Ok(Decision::json(&describe_version(view, subject, number, version, query)?));
    }

    view.check_writable(Some(subject))?;
    let (number, id, schema) = match (view.mode(Some(subject)) == Mode::Import, new.id) {
        (true, Some(id)) => {
            (imported_version(view, subject, new, id)?, id, imported(view, new, id)?)
        }
        (false, None) => {
            let schema = validated(view, subject, &new.schema, query)?;
            (next_version(view, subject, new.version)?, id_for(view, subject, &schema)?, schema)
        }
        (true, None) => {
            return Err(wrong_mode(subject, "is in import mode, so a schema needs an id"));
        }
        (false, Some(_)) => {
            return Err(wrong_mode(
                subject,
                "is not in import mode, so a schema cannot bring an id",
            ));
        }
    };

    let first = first_of_its_id(view, schema);
    let stored = view.schemas.get(id).unwrap_or(&first);
    let version = Version { id, is_deleted: false };

    let skipped = view.evidence.last_skipped(view.schemas);
    let skip = skipped.map(|last| view.schemas.restore_record(last, view.evidence.restored_at));
    let records = skip.into_iter().chain([stored.record(subject, number, version)]).collect();

    let answer = describe(view, stored, Some(Place::new(subject, number, version)), query)?;
    Ok(Decision::json(&answer).after(records))
}

fn wrong_mode(subject: &str, why: &str) -> ApiError {
    ApiError::not_permitted(format!("Subject '{}' {why}; see PUT /mode", quoted(subject)))
}

/// Checks that a schema may be the next version of a subject, and returns it as it is to be stored.
fn validated(
    view: View<'_>,
    subject: &str,
    schema: &Schema,
    query: &Query,
) -> Result<Schema, ApiError> {
    check_without_rules(view, subject)?;

    for reference in &schema.references {
        let version = view.schemas.version(&reference.subject, reference.version);
        if version.is_none_or(|version| version.is_deleted) {
            return Err(ApiError::invalid_schema(missing(reference)));
        }
    }

    let resolved = view.resolve(schema).map_err(ApiError::invalid_schema)?;
    let mut text = view.languages.validate(&resolved).map_err(ApiError::invalid_schema)?;
    if query.normalize || view.config(Some(subject), "normalize") == Some(&Value::Bool(true)) {
        text = view.languages.normalize(&resolved).map_err(ApiError::invalid_schema)?;
    }

    let reasons = compatibility::incompatibilities(view, subject, &resolved);
    if !reasons.is_empty() {
        let message = format!(
            "Schema being registered is incompatible with an earlier schema for subject \"{}\", \
             whose compatibility level is {}: {}",
            quoted(subject),
            view.level(Some(subject)).name(),
            reasons.join("; ")
        );
        return Err(ApiError::new(409, message));
    }

    Ok(Schema { text: text.into(), ..schema.clone() })
}

/// A new version would lack the rules that it must inherit, such as those that encrypt fields.
fn check_without_rules(view: View<'_>, subject: &str) -> Result<(), ApiError> {
    let latest = view.latest(subject, false).ok().map(|(_, version)| view.schemas.of(version));
    let inherited = ["ruleSet", "metadata"]
        .into_iter()
        .find(|name| latest.and_then(|stored| stored.others.get(*name)).is_some_and(is_set));
    let is_configured = |name: &&str| view.config(Some(subject), name).is_some_and(is_set);

    match inherited.or_else(|| UNSUPPORTED_CONFIGS.into_iter().find(is_configured)) {
        Some(name) => Err(ApiError::unsupported(format_args!(
            "`{name}`, which subject '{}' has, so it cannot add a version there",
            quoted(subject)
        ))),
        None => Ok(()),
    }
}

fn next_version(view: View<'_>, subject: &str, wanted: Option<i32>) -> Result<i32, ApiError> {
    let last = view.latest(subject, true).map_or(0, |(number, _)| number);

    match last.checked_add(1) {
        Some(next) if wanted.is_none_or(|wanted| wanted == next) => Ok(next),
        _ => Err(ApiError::invalid_schema(format_args!("its version does not follow {last}"))),
    }
}

/// Returns the id of an equal schema, or else one that was never given out.
fn id_for(view: View<'_>, subject: &str, schema: &Schema) -> Result<i32, ApiError> {
    let of_subject = lookup::find(view, subject, schema, true)?.map(|(_, version)| version.id);
    let of_others = schema.guids().into_iter().flat_map(|guid| view.schemas.ids_of(guid));
    let is_equal = |id: &i32| view.schemas.get(*id).is_some_and(|it| it.schema == *schema);
    let has_no_rules = |id: &i32| view.schemas.get(*id).is_some_and(|it| it.others.is_empty());

    let known = of_subject.into_iter().chain(of_others.filter(is_equal)).find(has_no_rules);
    if known.is_none() && view.schemas.may_lack_ids() {
        return Err(ApiError::store(format!(
            "retention or DeleteRecords has removed the first records of topic {}, so a new id \
             may be one that records already have. Run `quipu schema write-back` with an instance that \
             has run since before. Without one, import a schema with an id above the lost ones, and send {{\"mode\":\"READWRITE\"}} with PUT /mode?force=true",
            view.topic
        )));
    }

    let last = view.evidence.last_skipped(view.schemas).unwrap_or(view.schemas.highest_id());

    known.or(last.checked_add(1)).ok_or_else(|| {
        ApiError::not_permitted("All ids are used up; import further schemas with free ones")
    })
}

fn first_of_its_id(view: View<'_>, schema: Schema) -> StoredSchema {
    let [usual, other] = schema.guids();
    let is_another = |id| view.schemas.get(id).is_some_and(|it| it.schema != schema);
    let guid = if view.schemas.ids_of(usual).any(is_another) { other } else { usual };

    StoredSchema { schema, guid, others: Default::default(), normalized: OnceCell::new() }
}

/// Checks that a schema may have this id. Its text stays as the other registry had it.
fn imported(view: View<'_>, new: &NewSchema, id: i32) -> Result<Schema, ApiError> {
    let text = lookup::normalize(view, &new.schema).map_err(ApiError::invalid_schema)?;

    match view.schemas.get(id) {
        Some(stored) if !lookup::is_spelling(view, stored, &new.schema, &text) => {
            Err(ApiError::not_permitted(format!("Another schema has the id {id}")))
        }
        _ => Ok(new.schema.clone()),
    }
}

fn imported_version(
    view: View<'_>,
    subject: &str,
    new: &NewSchema,
    id: i32,
) -> Result<i32, ApiError> {
    let Some(number) = new.version else { return next_version(view, subject, None) };

    match view.schemas.version(subject, number) {
        Some(version) if version.id != id => Err(ApiError::not_permitted(format!(
            "Version {number} of subject '{}' has the id {}",
            quoted(subject),
            version.id
        ))),
        _ => Ok(number),
    }
}
