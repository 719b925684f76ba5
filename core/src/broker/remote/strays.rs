//! The objects from lost metadata that the sweeps find. They are kept, and reported until an operator
//! has deleted them or given them up.

use std::collections::BTreeSet;

use crate::ids::Offset;

/// The most keys and directories that are reported.
const MOST_NAMED: usize = 8;

/// What the sweep under way has found.
#[derive(Debug, Default)]
pub(super) struct Strays {
    /// Whether a manifest is ahead of this broker's metadata, or from lost metadata. It may name any
    /// object, and is listed before all of them.
    pub(super) holds_objects: bool,
    manifests: BTreeSet<String>,
    segments: BTreeSet<String>,
    /// The directories with objects that stay only while cleanup is paused.
    held: BTreeSet<String>,
    /// The newest metadata that an uploader of an unknown partition had: in this sweep, and in the last.
    ahead: Offset,
    was_ahead: Offset,
}

impl Strays {
    pub(super) fn add_manifest(&mut self, key: String) {
        self.manifests.extend((self.manifests.len() < MOST_NAMED).then_some(key));
    }

    /// Notes the key of a segment, or the directory of many.
    pub(super) fn add_segments(&mut self, place: String) {
        self.segments.extend((self.segments.len() < MOST_NAMED).then_some(place));
    }

    pub(super) fn add_held(&mut self, directory: String) {
        self.held.extend((self.held.len() < MOST_NAMED).then_some(directory));
    }

    /// Notes an object whose uploader had the metadata up to `seen`, which is more than this broker
    /// has. Returns whether that was so in the last sweep already: a broker that lags catches up sooner.
    pub(super) fn stays_ahead(&mut self, seen: Offset) -> bool {
        self.ahead = self.ahead.max(seen);
        seen <= self.was_ahead
    }

    /// Ends a sweep. Returns the problems for an operator.
    pub(super) fn end_sweep(&mut self) -> Vec<String> {
        let found = std::mem::replace(self, Strays { was_ahead: self.ahead, ..Strays::default() });
        let list = |keys: BTreeSet<String>| {
            let more = if keys.len() == MOST_NAMED { " and perhaps more" } else { "" };
            (!keys.is_empty()).then(|| Vec::from_iter(keys).join(", ") + more)
        };

        let of_manifests = list(found.manifests).map(|keys| {
            format!(
                "the metadata has gone back in time, and the remote storage has manifests from \
                 before: {keys}. No records are deleted there while they exist. Get what the cluster \
                 has lost with `quipu restore --manifest NUMBER`, and then delete them"
            )
        });
        let of_segments = list(found.segments).map(|places| {
            format!(
                "the metadata has gone back in time, and does not know these objects in the remote \
                 storage: {places}. They are kept until you delete them"
            )
        });
        let of_held = list(found.held).map(|directories| {
            format!(
                "these directories in the remote storage have objects that are not in use: \
                 {directories}. After a recovery of the quorum, they may have the only copy of lost \
                 records. They stay while quipu.cleanup.paused is set: copy them first if you need them"
            )
        });

        [of_manifests, of_segments, of_held].into_iter().flatten().collect()
    }
}
