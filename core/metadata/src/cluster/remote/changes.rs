//! Which changes of remote logs the controller accepts, and which objects can never count again.
//!
//! The two rules fit together. An upload counts only if its leader had seen the last change of the
//! remote log and still leads, and the copy of a sweep only until a manifest fences it. None of this
//! becomes true again, so any manifest shows that an object is garbage, however old it is.
//!
//! Metadata can also go back in time, with a damaged disk or a backup. So it is not enough that it does
//! not name an object: it must say that the records are deleted, or are in other objects.

use quipu_protocol::ids::{LeaderEpoch, LogId, Offset};
use quipu_storage::remote::segment::SegmentName;
use serde::{Deserialize, Serialize};

use crate::cluster::image::MetadataImage;
use crate::cluster::remote::remote_log::RemoteChange;
use crate::cluster::remote::store_state::{Cause, StoreChange};

/// A change that the leader of a partition or a sweep asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemoteProposal {
    /// The partition.
    pub log: LogId,
    /// The epoch in which the broker leads it. That of a sweep does not count.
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
    /// A take-over has left it out, or the metadata has lost it. It stays until an operator gives it up.
    Stray,
    /// Its uploader had newer metadata, with a partition that this one lacks.
    Ahead,
}

impl MetadataImage {
    /// Returns whether a proposal may be decided. It may not once it is applied.
    pub fn accepts(&self, proposal: &RemoteProposal) -> bool {
        let RemoteProposal { log, epoch, seen, change } = *proposal;
        let leads = self.partition(log).is_some_and(|state| state.leader_epoch == epoch);
        let Some(remote) = self.remote.log(log) else {
            return leads && matches!(change, RemoteChange::Begin { .. });
        };

        let store = &self.remote.store;
        let is_current = leads && seen > remote.changed_at;
        let fits = change.segment().is_none_or(|(segment, _)| {
            store.read_only.is_none()
                && self.remote.owner.is_some_and(|it| it.generation == segment.id.generation)
                && segment.end > remote.start
                && (!segment.id.is_of_sweep() || segment.id.seen > store.fenced_at)
                && !remote.would_uncover(&segment)
        });

        fits && match change {
            RemoteChange::RaiseStart(start, _) => leads && start > remote.start,
            RemoteChange::Skip { to, .. } => is_current && to > remote.end,
            RemoteChange::Replace { segment, of, .. } => {
                let offsets = segment.id.base..segment.end;

                // The next piece of a rewrite would replace it, and only has its later records.
                let spans_rewrite =
                    remote.rewritten_to.is_some_and(|to| offsets.start < to && to < offsets.end);

                segment.id.is_of_sweep()
                    && segment.end <= remote.end
                    && !spans_rewrite
                    && remote.fingerprint(offsets) == of
            }
            RemoteChange::Begin { .. }
            | RemoteChange::Add(..)
            | RemoteChange::AddShared(..)
            | RemoteChange::Rewrite(_)
            | RemoteChange::End => is_current,
        }
    }

    /// Returns whether a change of the store's state may be decided, in metadata that ends at
    /// `position`. It may not once it is applied.
    pub fn accepts_for_store(&self, position: Offset, change: &StoreChange) -> bool {
        let Some(owner) = self.remote.owner else { return false };
        let store = &self.remote.store;
        let writes = store.read_only.is_none();
        let announced = store.announced.map(|announced| announced.number);
        let take_over = store.read_only.and_then(|read_only| read_only.take_over);

        match change {
            StoreChange::New => store.announced.is_none(),
            // A copy does not complete the take-over that its original was asked for.
            StoreChange::Copied => writes || take_over.is_some(),
            StoreChange::Original(at) => store.read_only.is_some_and(|it| {
                it.cause == Cause::Copy && it.since == *at && it.take_over.is_none()
            }),
            StoreChange::Ahead(id) => {
                let own = announced.unwrap_or(self.remote.manifests.at(position));
                writes && id.generation == owner.generation && id.number > own
            }
            StoreChange::TakeOver(request) if request.is_ordered => take_over != Some(*request),
            StoreChange::TakeOver(withdrawn) => store.ordered_take_over() == Some(withdrawn.token),
            StoreChange::TookOver { token, .. } => take_over.is_some_and(|it| it.token == *token),
            StoreChange::GiveUp => writes,
            StoreChange::Announce { generation, after, .. } => {
                writes && *generation == owner.generation && *after == announced
            }
            StoreChange::Stored(new) => {
                new.id.generation == owner.generation
                    && store.stored.as_ref().is_none_or(|old| old.id < new.id)
            }
            StoreChange::Swept(seen, lacks) => *seen > store.lacks_at && *lacks != store.lacks,
            StoreChange::CopiedUntil(broker, time) => store.copied_until.get(broker) != Some(time),
        }
    }

    /// Judges a segment. `position` is the end of this image at least, which must be committed.
    pub fn fate_of(&self, position: Offset, log: LogId, name: SegmentName) -> Fate {
        let Some(owner) = self.remote.owner else { return Fate::Kept };
        let id = name.id;
        let remote = self.remote.log(log);
        let store = &self.remote.store;

        // A later cluster, or a broker with newer metadata, may know more topics.
        let is_newer = (id.generation, id.seen) > (owner.generation, position);
        if is_newer && remote.is_none() {
            return Fate::Ahead;
        }
        if is_newer || remote.is_some_and(|remote| remote.segments.contains(name)) {
            return Fate::Kept;
        }

        if id.generation < owner.generation {
            let deletion = self.remote.deletion_of(log.topic);
            let is_left_out = store.forks.iter().any(|it| it.leaves_out(log, name, deletion));

            return if is_left_out { Fate::Stray } else { Fate::Garbage };
        }

        let is_given_up = Some(id.seen) <= self.remote.given_up(log.topic);
        let unknown = if id.seen <= store.given_up_at { Fate::Garbage } else { Fate::Stray };
        let Some((remote, state)) = remote.zip(self.partition(log)) else {
            return if is_given_up { Fate::Garbage } else { unknown };
        };

        let may_be_added = !id.is_of_sweep()
            && id.epoch >= state.leader_epoch
            && id.seen > remote.changed_at
            && name.end > remote.start;
        match () {
            () if may_be_added || id.seen > store.fenced_at => Fate::Kept,
            () if is_given_up => Fate::Garbage,
            () if id.base < remote.began => unknown,
            () if name.end > remote.end => Fate::Kept,
            () => Fate::Garbage,
        }
    }
}
