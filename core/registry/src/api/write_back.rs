//! Writes to the topic what it has lost, and this instance still has. It replaces nothing.

use serde_json::{Value, json};

use crate::api::view::{Decision, View};
use crate::loss::{Earlier, LostVersion};
use crate::records::NewRecord;
use crate::schemas::{Schemas, StoredSchema, Version};
use crate::skipped_ids::SKIPPED_IDS;

/// The bytes after which the further records are left to the next request.
const BYTES: usize = 256 << 10;

/// The records of one request, and the versions among them that have another place or id now.
struct Part {
    records: Vec<NewRecord>,
    bytes: usize,
    last_id: i32,
    moved: Vec<Value>,
    taken: Vec<Value>,
}

/// Keeps the lost ids from being given out again, even if this instance stops before a write-back.
/// Without a loss, it writes a record only to bring the topic of ids up to date.
pub(super) fn reserve_ids(view: View<'_>) -> Decision {
    let now = view.schemas;
    let lacks_copy = view.evidence.reserved.is_some_and(|id| id < now.highest_id());

    let record = match view.earlier.filter(|earlier| earlier.has_higher_id_than(now)) {
        Some(earlier) => {
            Some(now.restore_record(last_lost_id(view, earlier), earlier.schemas.restored_at()))
        }
        None => lacks_copy.then(|| now.highest_id_record(!now.may_lack_ids())),
    };
    Decision::text("{}").after(Vec::from_iter(record))
}

/// Returns the last id that any instance may have given out before the loss.
fn last_lost_id(view: View<'_>, earlier: &Earlier) -> i32 {
    let of_instance = earlier.schemas.highest_id().saturating_add(SKIPPED_IDS);

    view.evidence.after_loss(view.schemas).unwrap_or(0).max(of_instance)
}

pub(super) fn write_back(view: View<'_>) -> Decision {
    let Some(earlier) = view.earlier else {
        return Decision::json(&json!({ "written": 0, "left": 0, "moved": [], "taken": [] }));
    };
    let now = view.schemas;

    // A schema then follows those that it refers to.
    let mut versions = Vec::from_iter(earlier.versions(now));
    versions.sort_by_key(|lost| lost.version.id);
    let total = earlier.settings(now).count() + versions.len();

    let last_id = last_lost_id(view, earlier).max(now.highest_id());
    let mut part =
        Part { records: Vec::new(), bytes: 0, last_id, moved: Vec::new(), taken: Vec::new() };

    let mut has_room = earlier.settings(now).all(|record| part.add(record));
    for lost in &versions {
        has_room = has_room && part.add_version(earlier, now, lost);
    }

    let Part { mut records, moved, taken, .. } = part;
    let written = records.len();
    let answer =
        json!({ "written": written, "left": total - written, "moved": moved, "taken": taken });

    // With the first records, so that no instance gives out the ids of the others.
    if written > 0 || earlier.has_higher_id_than(now) {
        let is_sure = !earlier.schemas.may_lack_ids() && !earlier.has_missed_records;
        records.insert(0, now.skip_ids_record(part.last_id, is_sure));
    }
    Decision::json(&answer).after(records)
}

impl Part {
    /// Returns whether the record has room.
    fn add(&mut self, record: NewRecord) -> bool {
        self.bytes += record.0.len() + record.1.as_ref().map_or(0, |value| value.len());

        let has_room = self.bytes <= BYTES || self.records.is_empty();
        self.records.extend(has_room.then_some(record));
        has_room
    }

    /// A schema whose id is taken is kept under a new one.
    fn add_version(&mut self, earlier: &Earlier, now: &Schemas, lost: &LostVersion<'_>) -> bool {
        let (subject, number) = &lost.place;
        let id = if lost.is_taken { self.last_id.saturating_add(1) } else { lost.version.id };

        let stored = with_moved_references(earlier, now, lost.version);
        if !self.add(stored.record(subject, *number, Version { id, ..lost.version })) {
            return false;
        }
        self.last_id = self.last_id.max(id);

        if subject != lost.subject {
            let list = if lost.is_taken { &mut self.taken } else { &mut self.moved };
            let new = json!({ "subject": subject, "version": number, "id": id });
            list.push(json!({ "subject": lost.subject, "version": lost.number, "id": lost.version.id, "now": new }));
        }
        true
    }
}

/// Returns a schema whose references lead to the same schemas as before the loss.
fn with_moved_references(earlier: &Earlier, now: &Schemas, version: Version) -> StoredSchema {
    let mut stored = earlier.schemas.of(version).clone();

    for to in &mut stored.schema.references {
        if let Some(target) = earlier.schemas.version(&to.subject, to.version) {
            (to.subject, to.version) = earlier.place(now, &to.subject, to.version, target);
        }
    }
    stored
}
