//! The remote logs of all partitions, and the records that change them.

use std::collections::BTreeMap;

use quipu_log::log::Log;
use quipu_protocol::ids::{LogId, Offset, TopicId};
use quipu_storage::remote::keys::{ManifestId, Owner};
use quipu_storage::remote::object::RemoteObject;
use quipu_storage::remote::owner::Claim;
use quipu_storage::remote::segment::{Part, RemoteSegment};
use quipu_storage::remote::upload::Uploaded;
use serde::{Deserialize, Serialize};

use crate::cluster::remote::forks::Fork;
use crate::cluster::remote::lacks::Lack;
use crate::cluster::remote::manifest_numbers::ManifestNumbers;
use crate::cluster::remote::remote_log::{Purpose, RemoteChange, RemoteLog};
use crate::cluster::remote::store_state::{StoreChange, StoreState};

/// The place at which the objects of a deleted topic are given up.
const DELETED: Offset = Offset(i64::MAX);
/// The most topics of which the catalog remembers that their objects were given up.
const MAX_GIVEN_UP: usize = 10_000;

/// The remote logs of all partitions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemoteCatalog {
    /// This cluster as the owner of its prefix, once a broker has had a store.
    pub owner: Option<Owner>,
    /// The numbers of its manifests.
    pub manifests: ManifestNumbers,
    logs: BTreeMap<LogId, RemoteLog>,
    /// The number of logs that have segments.
    logs_with_objects: u64,
    /// The topics that were deleted, or of which a remote log has ended. An unknown topic alone is no
    /// reason to delete objects: the metadata may have gone back in time.
    given_up: BTreeMap<TopicId, GivenUp>,
    /// How often that has happened.
    times_given_up: u64,
    /// The state of the whole store. A snapshot has it at its end.
    #[serde(skip)]
    pub store: StoreState,
}

/// When objects of a topic were last given up.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct GivenUp {
    /// The place in the metadata log. That of a deleted topic is beyond all.
    at: Offset,
    /// Its number among all topics.
    turn: u64,
}

/// A record of the metadata log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RemoteRecord {
    /// The cluster has drawn the id with which it claims its prefix.
    Identified(Owner),
    /// A remote log has changed.
    Changed {
        /// The partition.
        log: LogId,
        /// The offset in the metadata log where the records of this decision begin.
        at: Offset,
        /// The change.
        change: RemoteChange,
    },
    /// Below feature level 14: the remote storage has a manifest from lost metadata. New ones get
    /// higher numbers.
    ManifestOvertaken {
        /// The offset of this record in the metadata log.
        at: Offset,
        /// The number of that manifest.
        number: Offset,
    },
}

impl RemoteCatalog {
    /// Returns the remote log of a partition.
    #[inline]
    pub fn log(&self, log: LogId) -> Option<&RemoteLog> {
        self.logs.get(&log)
    }

    /// Returns the remote log of a partition that is tiered.
    #[inline]
    pub fn tier(&self, log: LogId) -> Option<&RemoteLog> {
        self.log(log).filter(|remote| remote.purpose == Purpose::Tier)
    }

    /// Returns all remote logs.
    pub fn logs(&self) -> &BTreeMap<LogId, RemoteLog> {
        &self.logs
    }

    /// Returns the first offset of a partition in either tier, given its local log.
    #[inline]
    pub fn log_start(&self, local: &Log) -> Offset {
        self.tier(local.id()).map_or(local.start(), |tier| tier.start)
    }

    /// Returns the cluster's claim to its prefix.
    pub fn claim(&self) -> Option<Claim> {
        let manifest = self.store.stored.as_ref().map(|stored| stored.id);
        let owner = self.owner?;
        let has_objects = self.logs_with_objects > 0 || manifest.is_some() || owner.generation > 0;

        Some(Claim { owner, has_objects, manifest, needs_manifest: true })
    }

    /// Returns the end of the metadata that the newest manifest has.
    pub fn stored_position(&self) -> Option<Offset> {
        Some(self.manifests.position_of(self.store.stored.as_ref()?.id.number))
    }

    /// Returns whether any records may be only in the remote storage.
    pub fn has_tiered_records(&self) -> bool {
        self.logs.values().any(|it| it.purpose == Purpose::Tier && !it.segments.is_empty())
    }

    /// Returns how often the objects of a topic were given up.
    pub fn times_given_up(&self) -> u64 {
        self.times_given_up
    }

    /// Returns the number of a topic's deletion among [`RemoteCatalog::times_given_up`].
    pub fn deletion_of(&self, topic: TopicId) -> Option<u64> {
        self.given_up.get(&topic).filter(|it| it.at == DELETED).map(|it| it.turn)
    }

    /// Returns what is known to be missing of a partition, as far as that is still so.
    pub fn lacks(&self, log: LogId) -> impl Iterator<Item = Lack> + '_ {
        let lacks = self.store.lacks.get(&log).into_iter().flatten();

        lacks.filter_map(move |lack| lack.remaining(self.log(log)?))
    }

    /// Returns whether a manifest has metadata that this cluster has lost or left out.
    pub fn is_left_out(&self, id: ManifestId) -> bool {
        let is_current = self.owner.is_some_and(|owner| owner.generation == id.generation);

        self.store.forks.iter().any(|fork| fork.leaves_out_manifest(id))
            || is_current && self.manifests.is_abandoned(id.number)
    }

    /// Returns the place in the metadata log up to which a topic's objects were given up, unless a
    /// remote log still names them.
    pub fn given_up(&self, topic: TopicId) -> Option<Offset> {
        self.given_up.get(&topic).map(|given_up| given_up.at)
    }

    /// Returns one of its segments as an upload describes it.
    pub fn described(&self, segment: RemoteSegment) -> Option<Uploaded> {
        let part = match segment.position {
            Some(position) => {
                let object = self.store.shared.all().get(&segment.id.shared())?;
                Some(Part { position, parts: object.parts, class: object.class })
            }
            None => None,
        };

        Some(Uploaded { segment, last_epoch: None, part })
    }

    /// Returns the object of a segment.
    pub fn object(&self, log: LogId, segment: RemoteSegment) -> Option<RemoteObject> {
        Some(RemoteObject { owner: self.owner?, log, segment })
    }

    pub(in crate::cluster) fn apply(&mut self, record: &RemoteRecord) {
        let (log, at, change) = match *record {
            RemoteRecord::Identified(owner) => return self.owner = Some(owner),
            RemoteRecord::ManifestOvertaken { at, number } => {
                return self.manifests.overtake(at, number);
            }
            RemoteRecord::Changed { log, at, change } => (log, at, change),
        };

        self.store.note_change(at);

        let remote = match (self.remove(log), change) {
            (Some(remote), RemoteChange::End) => {
                self.release(log, &remote);
                return self.give_up(log.topic, at);
            }
            (None, RemoteChange::End) => return self.give_up(log.topic, at),
            (None, RemoteChange::Begin { purpose, start, deleted_until }) => {
                Some(RemoteLog::new(purpose, start, deleted_until))
            }
            (remote, _) => remote,
        };
        let Some(mut remote) = remote else { return };

        if let Some((segment, Some(part))) = change.segment() {
            self.store.shared.add(&segment, part);
        }
        if let RemoteChange::Skip { to, is_forgotten } = change {
            self.store.skipped(at, log, remote.end..to, is_forgotten);
        }

        // The leader's own repair is not repeated then, so a failed attempt must become garbage.
        if let RemoteChange::Replace { segment, .. } = change
            && self
                .store
                .lacks
                .get(&log)
                .into_iter()
                .flatten()
                .any(|it| it.overlaps(segment.name()))
        {
            remote.changed_at = at;
        }

        remote.apply(at, change).iter().for_each(|segment| self.store.shared.release(segment));
        self.insert(log, remote);
    }

    /// Applies a change that is at this offset of the metadata log.
    pub(in crate::cluster) fn change_store(&mut self, at: Offset, change: &StoreChange) {
        let Some(mut owner) = self.owner else { return };
        let own_number = self.manifests.at(at + 1);

        if self.store.forks_at(change) {
            let number = self.store.announced.map_or(own_number, |announced| announced.number);
            let fork = self.fork(ManifestId { generation: owner.generation, number, stamp: None });
            self.store.forks.push(fork);
        }

        match change {
            StoreChange::TookOver { generation, .. } => {
                owner.generation = *generation;
                self.manifests.forget_abandoned();
            }
            StoreChange::GiveUp => self.manifests.forget_abandoned(),
            _ => {}
        }
        self.owner = Some(owner);
        self.store.apply(at, own_number, change);
    }

    /// Returns the fork of a history that has this catalog, and whose last manifest is this one.
    pub(crate) fn fork(&self, manifest: ManifestId) -> Fork {
        Fork {
            manifest,
            next_generation: None,
            deletions: self.times_given_up,
            common: self.logs.iter().map(|(log, remote)| (*log, remote.end)).collect(),
        }
    }

    /// Returns the catalog of a restored cluster that goes on in the prefix with these logs. `manifest`
    /// is the one that it was restored from.
    pub(in crate::cluster) fn taken_over(
        &self,
        owner: Owner,
        manifest: ManifestId,
        logs: Vec<(LogId, RemoteLog)>,
    ) -> RemoteCatalog {
        let mut catalog = RemoteCatalog {
            owner: Some(owner),
            given_up: self.given_up.clone(),
            times_given_up: self.times_given_up,
            store: self.store.restored(),
            ..RemoteCatalog::default()
        };
        catalog.given_up.retain(|_, given_up| given_up.at == DELETED);

        for (log, remote) in logs {
            for segment in remote.segments.after(remote.start) {
                let part = self.described(segment).and_then(|described| described.part);
                part.into_iter().for_each(|part| catalog.store.shared.add(&segment, part));
            }
            catalog.insert(log, remote);
        }

        let fork = Fork { next_generation: Some(owner.generation), ..catalog.fork(manifest) };
        catalog.store.forks.push(fork);
        catalog
    }

    pub(in crate::cluster) fn topic_deleted(&mut self, topic: TopicId) {
        let logs: Vec<LogId> = self.logs.range(LogId::all_of(topic)).map(|(log, _)| *log).collect();
        if !logs.is_empty() {
            self.give_up(topic, DELETED);
            self.store.note_deletion(self.times_given_up);
        }

        for log in logs {
            self.remove(log).inspect(|remote| self.release(log, remote));
        }
    }

    /// Forgets all else about a remote log that was removed.
    fn release(&mut self, log: LogId, remote: &RemoteLog) {
        self.store.lacks.remove(&log);
        self.store.forgotten.remove(&log);

        if !self.store.shared.all().is_empty() {
            remote.segments.after(remote.start).for_each(|it| self.store.shared.release(&it));
        }
    }

    fn insert(&mut self, log: LogId, remote: RemoteLog) {
        self.logs_with_objects += u64::from(!remote.segments.is_empty());
        self.logs.insert(log, remote);
    }

    fn give_up(&mut self, topic: TopicId, at: Offset) {
        self.times_given_up += 1;
        self.given_up.insert(topic, GivenUp { at, turn: self.times_given_up });

        if self.given_up.len() > MAX_GIVEN_UP {
            let oldest_kept = self.times_given_up - MAX_GIVEN_UP as u64 / 2;
            self.given_up.retain(|_, given_up| given_up.turn >= oldest_kept);
        }
    }

    fn remove(&mut self, log: LogId) -> Option<RemoteLog> {
        let remote = self.logs.remove(&log)?;
        self.logs_with_objects -= u64::from(!remote.segments.is_empty());
        Some(remote)
    }
}
