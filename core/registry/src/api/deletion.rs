//! Soft and hard deletes. A soft delete hides a version, and its id still decodes records.

use quipu_protocol::quoted::quoted;
use serde_json::json;

use crate::api::view::{Decided, Decision, View};
use crate::error::ApiError;
use crate::records::{Key, NewRecord};
use crate::request::{Query, VersionName};
use crate::schemas::Version;

pub(super) fn delete_subject(view: View<'_>, subject: &str, query: &Query) -> Decided {
    let (last, _) = view.latest(subject, true)?;
    let is_deleted = view.latest(subject, false).is_err();
    let name = quoted(subject);

    if is_deleted && !query.permanent {
        let why =
            format!("Subject '{name}' was soft deleted.Set permanent=true to delete permanently");
        return Err(ApiError::new(40404, why));
    }
    if query.permanent && !is_deleted {
        let why =
            format!("Subject '{name}' was not deleted first before being permanently deleted");
        return Err(ApiError::new(40405, why));
    }

    let numbers: Vec<i32> = view.versions(subject, query.permanent).map(|(it, _)| it).collect();
    check_deletable(view, subject, &numbers, query)?;

    let mut records = if query.permanent {
        tombstones(view, subject, &numbers)
    } else {
        let value = json!({ "subject": subject, "version": last });
        vec![Key::DeleteSubject(subject.into()).with(&value)]
    };

    for key in [Key::Config(Some(subject.into())), Key::Mode(Some(subject.into()))] {
        if view.schemas.setting(&key).is_some() {
            records.extend(view.schemas.tombstones(&key));
        }
    }
    Ok(Decision::json(&numbers).after(records))
}

pub(super) fn delete_version(
    view: View<'_>,
    subject: &str,
    name: VersionName,
    query: &Query,
) -> Decided {
    let with_deleted = query.permanent || matches!(name, VersionName::Number(_));
    let (number, version) = view.version(subject, name, with_deleted)?;
    let name = format!("Subject '{}' Version {number}", quoted(subject));

    if version.is_deleted && !query.permanent {
        let why = format!("{name} was soft deleted. Set permanent=true to delete permanently");
        return Err(ApiError::new(40406, why));
    }
    if query.permanent && !version.is_deleted {
        let why = format!("{name} was not deleted first before being permanently deleted");
        return Err(ApiError::new(40407, why));
    }
    check_deletable(view, subject, &[number], query)?;

    let records = if query.permanent {
        tombstones(view, subject, &[number])
    } else {
        let deleted = Version { is_deleted: true, ..version };
        vec![view.schemas.of(version).record(subject, number, deleted)]
    };
    Ok(Decision::json(&number).after(records))
}

/// Checks that no schema that stays refers to these versions. One that is soft-deleted still needs
/// them to decode records, so it prevents a hard delete.
fn check_deletable(
    view: View<'_>,
    subject: &str,
    numbers: &[i32],
    query: &Query,
) -> Result<(), ApiError> {
    view.check_writable(Some(subject))?;

    for &number in numbers {
        let referrers = view.schemas.referrers(subject, number);
        let mut uses = referrers.flat_map(|id| view.schemas.uses(id, query.permanent));
        let stays =
            |(of, number): &(&str, i32)| *of != subject || numbers.binary_search(number).is_err();

        if let Some((other, other_number)) = uses.find(stays) {
            let why = format!(
                "One or more references exist to version {number} of subject '{}'; delete version \
                 {other_number} of subject '{}' first{}",
                quoted(subject),
                quoted(other),
                if query.permanent { ", permanently" } else { "" }
            );
            return Err(ApiError::new(42206, why));
        }
    }
    Ok(())
}

/// Compaction will remove all traces of these versions, so a record keeps their ids from being
/// given out again.
fn tombstones(view: View<'_>, subject: &str, numbers: &[i32]) -> Vec<NewRecord> {
    let highest = view.schemas.highest_id_record(!view.schemas.may_lack_ids());
    let keys = numbers.iter().map(|&version| Key::Schema { subject: subject.into(), version });

    [highest].into_iter().chain(keys.flat_map(|key| view.schemas.tombstones(&key))).collect()
}
