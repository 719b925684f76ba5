//! Where the records of a read are: on the disk, or in the remote storage.
//!
//! A shell asks when it is about to read. It asks again if the disk no longer has the records, since
//! the local log may have been trimmed in between.

use std::ops::Range;

use quipu_metadata::Metadata;
use quipu_metadata::cluster::remote::catalog::RemoteCatalog;
use quipu_protocol::ids::{LogId, Offset};
use quipu_storage::remote::object::RemoteObject;

use crate::Replicas;

/// The error for records between the objects and the local log. A follower's metadata may lag, and a
/// sweep looks for them.
pub(crate) const NOT_FOUND_YET: &str = "this broker has not learned of the object yet";

/// The place of the records at an offset.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Location {
    /// The local log has them, or they are deleted.
    Local,
    /// An object has them.
    Remote {
        /// That object.
        object: RemoteObject,
        /// The one that a consumer needs next, unless the local log follows.
        next: Option<RemoteObject>,
    },
    /// No records are left before a later offset.
    Gap {
        /// That offset.
        to: Offset,
    },
    /// They cannot be read now, for this reason.
    Unavailable(&'static str),
}

impl Replicas {
    /// Returns where the records at an offset are.
    pub fn locate(&self, metadata: &Metadata, log: LogId, from: Offset) -> Location {
        let catalog = metadata.image().remote();
        let Some(tier) = catalog.tier(log).filter(|tier| tier.start <= from) else {
            return Location::Local;
        };
        let Some(replica) = self.partitions.get(&log) else {
            return Location::Unavailable("the partition has left this broker");
        };

        let local_start = replica.log.start();
        if from >= local_start {
            return Location::Local;
        }

        if from >= tier.end || is_searching(catalog, log, from..from + 1) {
            return Location::Unavailable(NOT_FOUND_YET);
        }

        let segments = tier.segments.after(from).take_while(|it| it.id.base < local_start);
        let mut objects = segments.filter_map(|segment| catalog.object(log, segment));
        match objects.next() {
            Some(object) if object.segment.id.base <= from => {
                Location::Remote { object, next: objects.next() }
            }
            Some(object) => Location::Gap { to: object.segment.id.base },
            None => Location::Gap { to: tier.end.min(local_start) },
        }
    }
}

/// Returns whether a sweep may yet find some of these offsets, which no segment has.
pub(crate) fn is_searching(catalog: &RemoteCatalog, log: LogId, offsets: Range<Offset>) -> bool {
    let mut gaps = catalog.lacks(log).filter(|lack| lack.segment.is_none() && !lack.is_searched);

    gaps.any(|gap| gap.offsets.start < offsets.end && gap.offsets.end > offsets.start)
}
