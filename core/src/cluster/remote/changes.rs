//! Which changes of remote logs the controller accepts, and which objects can never count again.
//!
//! The two rules fit together. An upload counts only if its leader had seen the last change of the
//! remote log, and still leads. Neither becomes true again, so any broker can tell from its
//! committed metadata that an object is garbage, however old that metadata is.

use serde::{Deserialize, Serialize};

use crate::cluster::image::MetadataImage;
use crate::cluster::remote::remote_log::RemoteChange;
use crate::ids::{LeaderEpoch, LogId, Offset};
use crate::storage::remote::segment::SegmentId;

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

    /// Returns whether an object is not in use and never will be. `position` is the end of this image,
    /// which must be committed.
    pub fn is_garbage(&self, position: Offset, log: LogId, id: SegmentId) -> bool {
        let Some(owner) = self.remote.owner else { return false };

        // A later cluster, or a broker with newer metadata, may know more topics.
        if (id.generation, id.seen) > (owner.generation, position) {
            return false;
        }
        let Some((remote, state)) = self.remote.log(log).zip(self.partition(log)) else {
            return true;
        };

        let may_be_added = id.generation == owner.generation
            && id.epoch >= state.leader_epoch
            && id.seen > remote.changed_at;
        !may_be_added && !remote.segments.contains(id)
    }
}
