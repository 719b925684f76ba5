//! Which changes of remote logs the controller accepts, and which objects can never count again.
//!
//! The two rules fit together. An upload counts only if its leader had seen the last change of the
//! remote log, and still leads. Neither becomes true again, so any broker can tell from its
//! committed metadata that an object is garbage, however old that metadata is.
//!
//! Metadata can also go back in time, with a damaged disk or a backup. So it is not enough that it does
//! not name an object: it must say that the records are deleted, or are in other objects.

use serde::{Deserialize, Serialize};

use crate::cluster::image::MetadataImage;
use crate::cluster::remote::remote_log::RemoteChange;
use crate::ids::{LeaderEpoch, LogId, Offset};
use crate::storage::remote::segment::SegmentName;

/// A change that the leader of a partition asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemoteProposal {
    /// The partition.
    pub log: LogId,
    /// The epoch in which the broker leads it.
    pub epoch: LeaderEpoch,
    /// The end of the metadata on which the change is based.
    pub seen: Offset,
    /// The change.
    pub change: RemoteChange,
}

/// What the metadata says of an object in the remote storage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// It is in use, or may yet be.
    Kept,
    /// It is not in use and never will be, and its records are not needed.
    Garbage,
    /// It comes from metadata that was lost. Only an operator may delete it.
    Stray,
    /// Its uploader had newer metadata, with a partition that this one lacks.
    Ahead,
}

impl MetadataImage {
    /// Returns whether a proposal may be decided. It may not once it is applied.
    pub fn accepts(&self, proposal: &RemoteProposal) -> bool {
        let RemoteProposal { log, epoch, seen, change } = *proposal;
        if self.partition(log).is_none_or(|state| state.leader_epoch != epoch) {
            return false;
        }
        let Some(remote) = self.remote.log(log) else {
            return matches!(change, RemoteChange::Begin { .. });
        };

        let is_current = seen > remote.changed_at;
        match change {
            RemoteChange::RaiseStart(start, _) => start > remote.start,
            RemoteChange::Add(segment, _) => is_current && segment.end > remote.start,
            RemoteChange::Begin { .. } | RemoteChange::Rewrite(_) | RemoteChange::End => is_current,
        }
    }

    /// Judges an object. `position` is the end of this image, which must be committed.
    pub fn fate_of(&self, position: Offset, log: LogId, name: SegmentName) -> Fate {
        let Some(owner) = self.remote.owner else { return Fate::Kept };
        let id = name.id;
        let remote = self.remote.log(log);

        // A later cluster, or a broker with newer metadata, may know more topics.
        let is_newer = (id.generation, id.seen) > (owner.generation, position);
        if is_newer && remote.is_none() {
            return Fate::Ahead;
        }
        if is_newer || remote.is_some_and(|remote| remote.segments.contains(name)) {
            return Fate::Kept;
        }

        let is_given_up =
            id.generation < owner.generation || Some(id.seen) <= self.remote.given_up(log.topic);
        let Some((remote, state)) = remote.zip(self.partition(log)) else {
            return if is_given_up { Fate::Garbage } else { Fate::Stray };
        };

        let may_be_added = id.generation == owner.generation
            && id.epoch >= state.leader_epoch
            && id.seen > remote.changed_at;

        match () {
            () if may_be_added => Fate::Kept,
            () if is_given_up => Fate::Garbage,
            () if id.base < remote.began => Fate::Stray,
            () if name.end > remote.end => Fate::Kept,
            () => Fate::Garbage,
        }
    }
}
