//! Writes to the topic what it has lost, and this instance still has. It replaces nothing.

use serde_json::json;

use crate::api::view::{Decision, View};
use crate::loss::LostVersion;

/// The bytes after which the further records are left to the next request.
const BYTES: usize = 256 << 10;
/// The most versions in an answer that cannot be written back.
const NAMED: usize = 100;
/// The ids that are left unused, since other instances may have given them out just before the loss.
const SKIPPED_IDS: i32 = 1_000;

pub(super) fn write_back(view: View<'_>) -> Decision {
    let Some(earlier) = view.earlier else {
        return Decision::json(&json!({ "written": 0, "left": 0, "taken": [] }));
    };
    let (taken, free): (Vec<_>, Vec<_>) =
        earlier.versions(view.schemas).partition(|lost| lost.is_taken);

    let record = |lost: &LostVersion<'_>| {
        earlier.schemas.of(lost.version).record(lost.subject, lost.number, lost.version)
    };
    let total = earlier.settings(view.schemas).count() + free.len();
    let mut records = Vec::new();
    let mut bytes = 0;

    for (key, value) in earlier.settings(view.schemas).chain(free.iter().map(record)) {
        bytes += key.len() + value.as_ref().map_or(0, |value| value.len());
        if bytes > BYTES && !records.is_empty() {
            break;
        }
        records.push((key, value));
    }

    let name = |lost: &LostVersion<'_>| json!({ "subject": lost.subject, "version": lost.number, "id": lost.version.id });
    let taken = Vec::from_iter(taken.iter().take(NAMED).map(name));
    let answer = json!({ "written": records.len(), "left": total - records.len(), "taken": taken });

    // With the first records, so that no instance gives out the ids of the others.
    if !records.is_empty() || view.schemas.highest_id() < earlier.schemas.highest_id() {
        let is_sure = !earlier.schemas.may_lack_ids() && !earlier.has_missed_records;
        let last = earlier.schemas.highest_id().saturating_add(SKIPPED_IDS);
        records.insert(0, view.schemas.skip_ids_record(last, is_sure));
    }
    Decision::json(&answer).after(records)
}
