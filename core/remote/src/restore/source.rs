//! The objects of a cluster that may still be running, and that replaces and deletes them meanwhile.

use std::collections::BTreeMap;

use quipu_base::config::BrokerConfig;
use quipu_metadata::cluster::remote::catalog::RemoteCatalog;
use quipu_metadata::cluster::remote::lacks::Lack;
use quipu_metadata::cluster::remote::remote_log::{RemoteChange, RemoteLog};
use quipu_protocol::ids::{LogId, Offset};
use quipu_protocol::time::Timestamp;
use quipu_storage::remote::keys::Owner;
use quipu_storage::remote::object::RemoteObject;
use quipu_storage::remote::segment::RemoteSegment;
use quipu_storage::remote::store::ObjectStore;
use quipu_storage::remote::upload::Uploaded;

use crate::inventory::candidates::usable_below;
use crate::inventory::manifests::ReadManifest;
use crate::restore::adoption::{add_later, change};
use crate::restore::choice;
use crate::restore::error::RestoreError;

/// A prefix with the manifest that is restored.
#[derive(Clone)]
pub(super) struct Source<'a> {
    pub(super) store: &'a dyn ObjectStore,
    pub(super) owner: Owner,
    pub(super) manifest: ReadManifest,
    /// The defaults for topics that were in effect.
    pub(super) config: BrokerConfig,
    /// What the listing has lacked.
    pub(super) lacks: BTreeMap<LogId, Vec<Lack>>,
    /// Whether the manifest was the newest, so that later deletions count.
    pub(super) is_newest: bool,
    /// The catalog of the newest manifest, once an object was missing.
    pub(super) later: Option<RemoteCatalog>,
    /// The bytes after which no further segment joins a download.
    pub(super) bytes_at_once: u64,
}

/// What has taken the place of a segment.
#[derive(Default)]
struct Replacement {
    /// The start of the log, if its first records are deleted.
    start: Option<Offset>,
    segments: Vec<Uploaded>,
}

impl Source<'_> {
    /// Returns the objects of a partition.
    pub(super) fn log(&self, log: LogId) -> Option<&RemoteLog> {
        self.manifest.image.remote().log(log)
    }

    pub(super) fn object(&self, log: LogId, segment: RemoteSegment) -> RemoteObject {
        RemoteObject { owner: self.owner, log, segment }
    }

    /// Returns whether the cluster has given a missing object up. [`Source::log`] then has what has
    /// taken its place.
    pub(super) fn is_replaced(&mut self, object: &RemoteObject) -> Result<bool, RestoreError> {
        let RemoteObject { log, segment, .. } = *object;
        let names = |remote: Option<&RemoteLog>| {
            remote.is_some_and(|remote| remote.segments.contains(segment.name()))
        };
        let was_missing = self
            .lacks
            .get(&log)
            .is_some_and(|all| all.iter().any(|it| it.segment == Some(segment.id)));

        if self.later.as_ref().is_none_or(|later| names(later.log(log)) && !was_missing) {
            let newest = choice::newest(self.store, self.owner)?;
            self.later = newest.map(|manifest| manifest.image.remote().clone());
        }

        let Replacement { start, segments } = self.replacement(log, &segment).unwrap_or_default();
        let image = &mut self.manifest.image;

        if let Some(start) = start {
            change(image, log, RemoteChange::RaiseStart(start, Timestamp(i64::MAX)));
        }
        for found in segments {
            add_later(image, log, found, Some(segment.name()));
        }
        Ok(!names(self.log(log)))
    }

    /// Returns what the newest catalog has for the offsets of a segment.
    fn replacement(&self, log: LogId, segment: &RemoteSegment) -> Option<Replacement> {
        let later = self.later.as_ref()?;
        let offsets = self.log(log)?.offsets_of(segment);
        let limit = usable_below(later, log, self.manifest.id.generation);

        let Some(remote) = later.log(log) else {
            let deletion = Replacement { start: Some(self.log(log)?.end), segments: Vec::new() };
            return (self.is_newest && offsets.end <= limit).then_some(deletion);
        };
        if offsets.end > limit || remote.segments.contains(segment.name()) {
            return None;
        }

        let start = (remote.start > offsets.start).then(|| remote.start.min(offsets.end));
        if start.is_some() && !self.is_newest {
            return None;
        }

        let others = remote.segments.after(offsets.start);
        let others = others.take_while(|other| other.id.base < offsets.end && other.end <= limit);
        let segments = others.filter_map(|other| later.described(other)).collect();
        Some(Replacement { start, segments })
    }
}
