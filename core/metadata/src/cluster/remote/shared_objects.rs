//! The shared objects that are in use.

use std::collections::BTreeMap;

use quipu_protocol::time::Timestamp;
use quipu_storage::remote::segment::{Part, RemoteSegment, SharedId};
use serde::{Deserialize, Serialize};

/// What the catalog knows of a shared object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SharedObject {
    /// [`Part::class`].
    pub class: u8,
    /// The number of its segments.
    pub parts: u32,
    /// The number of those that are in use.
    pub used: u32,
    /// The time of the newest upload among them.
    pub uploaded_at: Timestamp,
}

/// The shared objects with at least one segment that is in use.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SharedObjects(BTreeMap<SharedId, SharedObject>);

impl SharedObjects {
    /// Returns all of them.
    pub fn all(&self) -> &BTreeMap<SharedId, SharedObject> {
        &self.0
    }

    pub(super) fn add(&mut self, segment: &RemoteSegment, part: Part) {
        let Part { class, parts, .. } = part;
        let unused = SharedObject { class, parts, used: 0, uploaded_at: segment.uploaded_at };
        let object = self.0.entry(segment.id.shared()).or_insert(unused);

        object.used += 1;
        object.uploaded_at = object.uploaded_at.max(segment.uploaded_at);
    }

    /// Notes that a segment is not in use any more.
    pub(super) fn release(&mut self, segment: &RemoteSegment) {
        let Some(id) = segment.shared() else { return };
        let Some(object) = self.0.get_mut(&id) else { return };

        object.used = object.used.saturating_sub(1);
        if object.used == 0 {
            self.0.remove(&id);
        }
    }
}
