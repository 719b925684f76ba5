//! The cluster's standing in its store: whether it may write, its newest manifest, and what the store
//! lacks.
//!
//! Each manifest is announced in the metadata before it is stored, and only after its writer has seen no
//! later one in the store. So a manifest that was never announced proves that the metadata has gone back
//! in time, or is a copy.

use std::collections::BTreeMap;
use std::ops::Range;

use quipu_protocol::ids::{BrokerId, LogId, Offset};
use quipu_protocol::time::Timestamp;
use quipu_storage::remote::keys::ManifestId;
use quipu_storage::remote::owner::TakeOver;
use serde::{Deserialize, Serialize};

use crate::cluster::remote::forks::Fork;
use crate::cluster::remote::lacks::Lack;
use crate::cluster::remote::shared_objects::SharedObjects;

/// The part of the catalog that is about the whole store.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoreState {
    /// Whether the store was begun at feature level 14 or later. Only 1.0.0 reads this.
    pub is_new: bool,
    /// Set while the cluster must not write.
    pub read_only: Option<ReadOnly>,
    /// The take-overs whose leftovers an operator has not given up, the oldest first.
    pub forks: Vec<Fork>,
    /// The place in the metadata log up to which an operator has given up unknown objects.
    pub given_up_at: Offset,
    /// The last manifest that was announced in this generation.
    pub announced: Option<Announced>,
    /// The last one that was stored.
    pub stored: Option<Stored>,
    /// The place in the metadata log up to which the copies of sweeps no longer count.
    pub fenced_at: Offset,
    /// The shared objects.
    pub shared: SharedObjects,
    /// What the store lacked when it was last swept, and the gaps since.
    pub lacks: BTreeMap<LogId, Vec<Lack>>,
    /// The place in the metadata log at which those last changed.
    pub lacks_at: Offset,
    /// For each broker, the time until which the records of the partitions that it leads are copied.
    pub copied_until: BTreeMap<BrokerId, Timestamp>,
    /// The offsets that disks had given up, and of which the metadata has forgotten the objects.
    pub forgotten: BTreeMap<LogId, Range<Offset>>,
    /// [`quipu_storage::remote::keys::Stamp::changes`].
    pub rule_changes: u64,
    /// The place in the metadata log of the last change of the catalog.
    pub changed_at: Offset,
    /// That place at each of the last deletions of topics, by the number of the deletion.
    pub deletions: BTreeMap<u64, Offset>,
}

/// Why the cluster only reads its store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReadOnly {
    /// The cause.
    pub cause: Cause,
    /// The place in the metadata log at which that began.
    pub since: Offset,
    /// The take-over that is to end it.
    pub take_over: Option<TakeOver>,
    /// The take-over that was under way when a copy became the controller. It may have reached the
    /// store, so it continues if the cluster turns out to be the original.
    pub suspended: Option<TakeOver>,
}

/// The cause of a [`ReadOnly`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Cause {
    /// The cluster has started on copies of its data directories, so its original may still run.
    Copy,
    /// The store has a manifest that this metadata has never announced.
    Behind,
    /// A take-over was asked for, or the quorum was recovered.
    TakingOver,
}

/// A manifest that a broker is about to store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Announced {
    /// Its number.
    pub number: Offset,
    /// That broker.
    pub by: Option<BrokerId>,
}

/// A manifest that is in the store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stored {
    /// Its id.
    pub id: ManifestId,
    /// The broker that has stored it. It sweeps, and stores the next one.
    pub by: BrokerId,
    /// That broker's `quipu.remote.storage.url`.
    pub url: String,
    /// The time until which the store had all records then, if the cluster makes copies. It is 0 before
    /// the first copies are complete.
    pub restore_point: Option<Timestamp>,
}

/// A change of the [`StoreState`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StoreChange {
    /// The cluster has just drawn its store id.
    New,
    /// A controller runs on a copy of its data directory.
    Copied,
    /// A broker runs on the original of its data directory, so the cluster that has been read-only
    /// since this place is no copy.
    Original(Offset),
    /// The store has this manifest, which was never announced.
    Ahead(ManifestId),
    /// The cluster is to take the store over. Unless that is ordered, it only reads until it is.
    TakeOver(TakeOver),
    /// It has done so.
    TookOver {
        /// [`TakeOver::token`].
        token: u64,
        /// Its new generation.
        generation: u32,
    },
    /// An operator gives up what take-overs have left out.
    GiveUp,
    /// A broker is about to store a manifest.
    Announce {
        /// That broker.
        by: BrokerId,
        /// The generation in which it has looked at the store.
        generation: u32,
        /// The number of the manifest that was announced last.
        after: Option<Offset>,
        /// Whether the copies of earlier sweeps no longer count.
        fences: bool,
    },
    /// It has stored one.
    Stored(Stored),
    /// A sweep has compared the store with the metadata up to this place, and it lacks these records.
    Swept(Offset, BTreeMap<LogId, Vec<Lack>>),
    /// The records of the partitions that a broker leads are copied until this time.
    CopiedUntil(BrokerId, Timestamp),
}

/// The most entries in [`StoreState::deletions`].
const MAX_DELETIONS: usize = 1_000;

/// The announcement with which a generation begins.
const NO_MANIFEST: Announced = Announced { number: Offset(0), by: None };

impl StoreState {
    /// Returns the restore point of the newest manifest.
    pub fn restore_point(&self) -> Option<Timestamp> {
        self.stored.as_ref()?.restore_point
    }

    /// Returns the token of the take-over that is to be carried out.
    pub fn ordered_take_over(&self) -> Option<u64> {
        self.read_only?.take_over.filter(|it| it.is_ordered).map(|it| it.token)
    }

    /// Returns whether a change lets the cluster's history part from the store's.
    pub(super) fn forks_at(&self, change: &StoreChange) -> bool {
        self.read_only.is_none()
            && matches!(
                change,
                StoreChange::Copied | StoreChange::Ahead(_) | StoreChange::TakeOver(_)
            )
    }

    /// Applies a change at this offset of the metadata log. A manifest that it announces has `number`.
    pub(super) fn apply(&mut self, at: Offset, number: Offset, change: &StoreChange) {
        let read_only = |cause| ReadOnly { cause, since: at, take_over: None, suspended: None };

        self.changed_at = at;
        match change {
            StoreChange::New => {
                self.is_new = true;
                self.announced = Some(NO_MANIFEST);
            }
            StoreChange::Copied => {
                let suspended = self.read_only.and_then(|it| it.take_over);
                self.read_only = Some(ReadOnly { suspended, ..read_only(Cause::Copy) });
            }
            StoreChange::Ahead(_) => self.read_only = Some(read_only(Cause::Behind)),
            StoreChange::Original(_) => match self.read_only.take().and_then(|it| it.suspended) {
                None => drop(self.forks.pop()),
                take_over => {
                    self.read_only = Some(ReadOnly { take_over, ..read_only(Cause::TakingOver) });
                }
            },
            StoreChange::TakeOver(request) => {
                let read_only = self.read_only.get_or_insert(read_only(Cause::TakingOver));
                read_only.take_over = Some(*request);
            }
            StoreChange::TookOver { generation, .. } => {
                self.read_only = None;
                self.announced = Some(NO_MANIFEST);
                self.stored = None;
                self.forks.iter_mut().for_each(|fork| {
                    fork.next_generation.get_or_insert(*generation);
                });

                // Objects that were unknown may be searched now.
                self.lacks.values_mut().flatten().for_each(|lack| lack.is_searched = false);
            }
            StoreChange::GiveUp => {
                self.forks.clear();
                self.given_up_at = at;
            }
            StoreChange::Announce { by, fences, .. } => {
                self.announced = Some(Announced { number, by: Some(*by) });
                self.fenced_at = if *fences { at } else { self.fenced_at };
            }
            StoreChange::Stored(stored) => self.stored = Some(stored.clone()),
            StoreChange::Swept(_, lacks) => {
                self.lacks.clone_from(lacks);
                self.lacks_at = at;
            }
            StoreChange::CopiedUntil(broker, time) => {
                self.copied_until.insert(*broker, *time);
            }
        }
    }

    /// Notes a change of a remote log. Only changes after the first announcement count.
    pub(super) fn note_change(&mut self, at: Offset) {
        if self.announced.is_some() {
            self.changed_at = at;
        }
    }

    /// Notes a change of topics, configs, users or ACLs.
    pub(in crate::cluster) fn note_rule_change(&mut self) {
        self.rule_changes += u64::from(self.announced.is_some());
    }

    /// Notes the deletion of a topic, which has this number.
    pub(super) fn note_deletion(&mut self, number: u64) {
        if self.announced.is_some() {
            self.deletions.insert(number, self.changed_at);
        }
        if self.deletions.len() > MAX_DELETIONS {
            self.deletions.pop_first();
        }
    }

    /// Notes a gap in a remote log.
    pub(super) fn skipped(
        &mut self,
        at: Offset,
        log: LogId,
        offsets: Range<Offset>,
        is_forgotten: bool,
    ) {
        // The disk is newer than the metadata, so the objects of the other history are this cluster's.
        for fork in self.forks.iter_mut().filter(|_| is_forgotten) {
            let common = fork.common.get_mut(&log).filter(|common| **common >= offsets.start);
            common.into_iter().for_each(|common| *common = offsets.end.max(*common));
        }

        if is_forgotten {
            self.forgotten.entry(log).or_insert(offsets.clone()).end = offsets.end;
        }

        self.lacks.entry(log).or_default().push(Lack::gap(offsets));
        self.lacks_at = at;
    }

    /// Returns what a restored cluster keeps when it takes the store over.
    pub(super) fn restored(&self) -> StoreState {
        StoreState {
            is_new: self.is_new,
            forks: self.forks.clone(),
            announced: Some(NO_MANIFEST),
            ..StoreState::default()
        }
    }
}
