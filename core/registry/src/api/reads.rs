//! Schemas by id and by version, and the lists of subjects, versions and schemas.

use std::borrow::Cow;

use serde::Serialize;
use serde_json::{Value, json};

use crate::api::view::{Decided, Decision, View};
use crate::error::ApiError;
use crate::languages::SchemaType;
use crate::request::{Query, SchemaName, SchemaPart, VersionName, VersionPart};
use crate::schema::Reference;
use crate::schemas::{StoredSchema, Version};

/// A schema in a response.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Described<'a> {
    #[serde(flatten)]
    place: Option<Place<'a>>,
    guid: String,
    /// `None` is Avro.
    #[serde(skip_serializing_if = "Option::is_none")]
    schema_type: Option<SchemaType>,
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    references: &'a [Reference],
    #[serde(skip_serializing_if = "Option::is_none")]
    metadata: Option<&'a Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    rule_set: Option<&'a Value>,
    schema: Cow<'a, str>,
    /// On request, as in Karapace.
    #[serde(skip_serializing_if = "Option::is_none")]
    subjects: Option<Vec<&'a str>>,
}

/// The version that has a schema.
#[derive(Serialize)]
pub(super) struct Place<'a> {
    subject: &'a str,
    version: i32,
    id: i32,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    deleted: bool,
}

impl Place<'_> {
    pub(super) fn new(subject: &str, number: i32, version: Version) -> Place<'_> {
        Place { subject, version: number, id: version.id, deleted: version.is_deleted }
    }
}

pub(super) fn describe<'a>(
    view: View<'a>,
    stored: &'a StoredSchema,
    place: Option<Place<'a>>,
    query: &Query,
) -> Result<Described<'a>, ApiError> {
    let kind = stored.schema.kind;
    let mut schema = Cow::Borrowed(&*stored.schema.text);

    if query.is_serialized && kind == SchemaType::Protobuf {
        let serialized = view.resolve(&stored.schema).and_then(|it| view.languages.serialize(&it));
        schema = Cow::Owned(serialized.map_err(ApiError::invalid_schema)?);
    }

    Ok(Described {
        place,
        guid: stored.guid.to_string(),
        schema_type: (kind != SchemaType::Avro).then_some(kind),
        references: &stored.schema.references,
        metadata: stored.others.get("metadata"),
        rule_set: stored.others.get("ruleSet"),
        schema,
        subjects: None,
    })
}

pub(super) fn describe_version<'a>(
    view: View<'a>,
    subject: &'a str,
    number: i32,
    version: Version,
    query: &Query,
) -> Result<Described<'a>, ApiError> {
    describe(view, view.schemas.of(version), Some(Place::new(subject, number, version)), query)
}

pub(super) fn id_of(view: View<'_>, name: SchemaName) -> Option<i32> {
    match name {
        SchemaName::Id(id) => Some(id),
        SchemaName::Guid(guid) => view.schemas.ids_of(guid).next(),
    }
}

pub(super) fn schema(view: View<'_>, name: SchemaName, part: SchemaPart, query: &Query) -> Decided {
    let found = id_of(view, name).and_then(|id| Some((id, view.schemas.get(id)?)));
    let (id, stored) = found.ok_or_else(ApiError::schema_not_found)?;
    let uses = || view.schemas.uses(id, query.deleted).filter(|(subject, _)| view.shows(subject));
    let subjects = || {
        let mut subjects: Vec<&str> = uses().map(|(subject, _)| subject).collect();
        subjects.dedup();
        subjects
    };

    Ok(match part {
        SchemaPart::Whole => {
            let subjects = query.includes_subjects.then(subjects);
            Decision::json(&Described { subjects, ..describe(view, stored, None, query)? })
        }
        SchemaPart::Text => Decision::text(describe(view, stored, None, query)?.schema),
        SchemaPart::Subjects => list(subjects().into_iter(), query),
        SchemaPart::Versions => {
            let pair = |(subject, version)| json!({ "subject": subject, "version": version });
            list(uses().map(pair), query)
        }
    })
}

pub(super) fn version(
    view: View<'_>,
    subject: &str,
    name: VersionName,
    part: VersionPart,
    query: &Query,
) -> Decided {
    let (number, version) = view.version(subject, name, query.deleted)?;
    let described = || describe_version(view, subject, number, version, query);

    Ok(match part {
        VersionPart::Whole => Decision::json(&described()?),
        VersionPart::Text => Decision::text(described()?.schema),
        VersionPart::Referrers => {
            let is_used = |id: &i32| view.schemas.uses(*id, false).next().is_some();
            list(view.schemas.referrers(subject, number).filter(is_used), query)
        }
    })
}

pub(super) fn list_subjects(view: View<'_>, query: &Query) -> Decision {
    let subjects = view.schemas.subjects(&query.subject_prefix).filter(|(name, versions)| {
        let is_deleted = versions.values().all(|version| version.is_deleted);
        is_listed(is_deleted, query) && view.shows(name)
    });

    list(subjects.map(|(name, _)| name), query)
}

pub(super) fn list_versions(view: View<'_>, subject: &str, query: &Query) -> Decided {
    view.latest(subject, query.deleted || query.deleted_only)?;
    let listed = view.versions(subject, true).filter(|(_, it)| is_listed(it.is_deleted, query));

    Ok(list(listed.map(|(number, _)| number), query))
}

pub(super) fn list_schemas(view: View<'_>, query: &Query) -> Decided {
    let subjects = view.schemas.subjects(&query.subject_prefix);
    let all = subjects.filter(|(subject, _)| view.shows(subject)).flat_map(|(subject, _)| {
        let latest = view.latest(subject, query.deleted).map_or(0, |(number, _)| number);
        let versions = view.versions(subject, query.deleted);

        versions
            .filter(move |(number, _)| !query.latest_only || *number == latest)
            .map(move |(number, version)| (subject, number, version))
    });

    let described = page(all, query)
        .map(|(subject, number, version)| describe_version(view, subject, number, version, query));
    Ok(Decision::json(&described.collect::<Result<Vec<_>, _>>()?))
}

fn is_listed(is_deleted: bool, query: &Query) -> bool {
    if query.deleted_only { is_deleted } else { query.deleted || !is_deleted }
}

fn list<T: Serialize>(items: impl Iterator<Item = T>, query: &Query) -> Decision {
    Decision::json(&page(items, query).collect::<Vec<_>>())
}

fn page<T>(items: impl Iterator<Item = T>, query: &Query) -> impl Iterator<Item = T> {
    items.skip(query.offset).take(query.limit.unwrap_or(usize::MAX))
}
