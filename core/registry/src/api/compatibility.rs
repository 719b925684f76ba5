//! Comparing a new schema with the versions of a subject, by its compatibility level.

use serde_json::json;

use crate::api::view::{Decided, Decision, View};
use crate::error::ApiError;
use crate::languages::Resolved;
use crate::levels::Level;
use crate::request::{Query, VersionName};
use crate::schema::Schema;
use crate::schemas::Version;

/// The most reasons in an answer.
const REASONS: usize = 20;

/// Answers whether a schema is compatible with one version, or could be registered.
pub(super) fn check(
    view: View<'_>,
    subject: &str,
    version: Option<VersionName>,
    schema: &Schema,
    query: &Query,
) -> Decided {
    let new = view.resolve(schema).map_err(ApiError::invalid_schema)?;
    view.languages.validate(&new).map_err(ApiError::invalid_schema)?;

    let messages = match version {
        Some(name @ VersionName::Number(number)) => {
            let found = view.version(subject, name, false);
            let (_, version) = found.map_err(|_| ApiError::version_not_found(number))?;
            against(view, view.level(Some(subject)), &new, number, version)
        }
        // A user's CI asks for the latest version, and must learn what a registration would say.
        Some(VersionName::Latest) | None => incompatibilities(view, subject, &new),
    };

    Ok(Decision::json(&match messages.is_empty() && !query.verbose {
        true => json!({ "is_compatible": true }),
        false => json!({ "is_compatible": messages.is_empty(), "messages": messages }),
    }))
}

/// Returns the reasons why a schema may not be the next version of a subject.
pub(super) fn incompatibilities(view: View<'_>, subject: &str, new: &Resolved<'_>) -> Vec<String> {
    let level = view.level(Some(subject));
    let count = if level.is_transitive { usize::MAX } else { 1 };

    let earlier = view.versions(subject, false).rev().take(count);
    let mut reasons = earlier.map(|(number, version)| against(view, level, new, number, version));
    reasons.find(|reasons| !reasons.is_empty()).unwrap_or_default()
}

fn against(
    view: View<'_>,
    level: Level,
    new: &Resolved<'_>,
    number: i32,
    version: Version,
) -> Vec<String> {
    let old = view.resolve(&view.schemas.of(version).schema);
    let mut reasons = Vec::new();

    if level.is_backward {
        let found = old.clone().and_then(|old| compare(view, new, &old));
        reasons.extend(explain(&format!("the new schema cannot read version {number}"), found));
    }
    if level.is_forward {
        let found = old.and_then(|old| compare(view, &old, new));
        reasons.extend(explain(&format!("version {number} cannot read the new schema"), found));
    }

    reasons.truncate(REASONS);
    reasons
}

fn compare(
    view: View<'_>,
    reader: &Resolved<'_>,
    writer: &Resolved<'_>,
) -> Result<Vec<String>, String> {
    if reader.kind != writer.kind {
        let kinds = [reader, writer].map(|schema| schema.kind.name());
        return Ok(vec![format!("the reader is {}, and the writer {}", kinds[0], kinds[1])]);
    }
    view.languages.incompatibilities(reader, writer)
}

/// Schemas that cannot be compared count as incompatible.
fn explain(direction: &str, found: Result<Vec<String>, String>) -> Vec<String> {
    let reasons = found.unwrap_or_else(|why| vec![format!("they cannot be compared: {why}")]);

    reasons.iter().map(|reason| format!("{direction}: {reason}")).collect()
}
