//! Intact segments that a catalog does not name, and that may have records which it lacks.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use quipu_metadata::cluster::remote::catalog::RemoteCatalog;
use quipu_protocol::ids::{LeaderEpoch, LogId, Offset};
use quipu_protocol::time::Timestamp;
use quipu_storage::remote::keys::Owner;
use quipu_storage::remote::object::{RemoteObject, download};
use quipu_storage::remote::segment::{SegmentName, SharedId};
use quipu_storage::remote::shared::{Entry, has_damaged_table, read_tables};
use quipu_storage::remote::store::{ObjectStore, RemoteError, RemoteResult};
use quipu_storage::remote::upload::Uploaded;

use crate::inventory::listing::Listing;

/// The tables that are downloaded together.
pub(crate) const TABLES_AT_ONCE: usize = 32;

/// Segments that may be used. Each is read before it is: its upload may never have been verified.
pub(crate) struct Candidates<'a> {
    store: &'a dyn ObjectStore,
    owner: Owner,
    now: Timestamp,
    of_logs: BTreeMap<LogId, Vec<Candidate>>,
    /// Those that are damaged.
    pub(crate) damaged: Vec<(LogId, SegmentName, RemoteError)>,
    /// The shared objects of which not even the table can be read.
    pub(crate) damaged_tables: Vec<(SharedId, RemoteError)>,
}

struct Candidate {
    name: SegmentName,
    /// Its description, once it has been read.
    read: Option<Uploaded>,
}

impl<'a> Candidates<'a> {
    pub(crate) fn new(store: &'a dyn ObjectStore, owner: Owner, now: Timestamp) -> Candidates<'a> {
        Candidates {
            store,
            owner,
            now,
            of_logs: BTreeMap::new(),
            damaged: Vec::new(),
            damaged_tables: Vec::new(),
        }
    }

    /// Adds the wanted segments among the unnamed objects of single partitions, and in these shared
    /// objects.
    pub(crate) fn collect(
        &mut self,
        listing: &Listing,
        shared: &[SharedId],
        is_wanted: impl Fn(LogId, SegmentName) -> bool,
    ) -> RemoteResult<()> {
        for (log, names) in &listing.unnamed {
            for name in names.iter().filter(|name| is_wanted(*log, **name)) {
                self.of_logs.entry(*log).or_default().push(Candidate { name: *name, read: None });
            }
        }

        for ids in shared.chunks(TABLES_AT_ONCE) {
            for (id, table) in ids.iter().zip(read_tables(self.store, self.owner, ids)) {
                let mut entries = match table {
                    Ok(entries) => entries,
                    Err(RemoteError::Missing(_)) => continue,
                    Err(damage @ RemoteError::Damaged { .. })
                        if has_damaged_table(self.store, self.owner, *id).unwrap_or(true) =>
                    {
                        self.damaged_tables.push((*id, damage));
                        continue;
                    }
                    Err(error) => return Err(error),
                };

                entries.retain(|entry| is_wanted(entry.log, entry.segment.name()));
                self.add_intact(&entries)?;
            }
        }
        Ok(())
    }

    /// Adds an intact segment.
    pub(crate) fn add(&mut self, log: LogId, uploaded: Uploaded) {
        let candidate = Candidate { name: uploaded.segment.name(), read: Some(uploaded) };
        self.of_logs.entry(log).or_default().push(candidate);
    }

    /// Returns the partitions that have any.
    pub(crate) fn logs(&self) -> Vec<LogId> {
        self.of_logs.keys().copied().collect()
    }

    /// Returns the first offset from this one on that a candidate of at least this leader epoch has.
    pub(crate) fn next_offset(
        &self,
        log: LogId,
        from: Offset,
        epoch: LeaderEpoch,
    ) -> Option<Offset> {
        let all = self.of_logs.get(&log)?.iter().map(|candidate| candidate.name);
        let later = all.filter(|name| name.end > from && name.id.epoch >= epoch);

        later.map(|name| name.id.base.max(from)).min()
    }

    /// Takes an intact segment that has an offset: of the oldest generation that of the latest leader,
    /// and of those one that begins there.
    pub(crate) fn take_at(&mut self, log: LogId, offset: Offset) -> RemoteResult<Option<Uploaded>> {
        let all = self.of_logs.entry(log).or_default();
        let rank =
            |SegmentName { id, end }| (Reverse(id.generation), id.epoch, id.base == offset, end);

        loop {
            let names = all.iter().map(|candidate| candidate.name).enumerate();
            let fitting = names.filter(|(_, name)| (name.id.base..name.end).contains(&offset));
            let Some((index, name)) = fitting.max_by_key(|(_, name)| rank(*name)) else {
                return Ok(None);
            };
            if let Some(read) = all.swap_remove(index).read {
                return Ok(Some(read));
            }

            match RemoteObject::examine(self.store, self.owner, log, name, self.now) {
                Ok(segment) => return Ok(Some(Uploaded { segment, last_epoch: None, part: None })),
                Err(RemoteError::Missing(_)) => {}
                Err(damage @ RemoteError::Damaged { .. }) => self.damaged.push((log, name, damage)),
                Err(error) => return Err(error),
            }
        }
    }

    fn add_intact(&mut self, entries: &[Entry]) -> RemoteResult<()> {
        let owner = self.owner;
        let object = |entry: &Entry| RemoteObject { owner, log: entry.log, segment: entry.segment };
        let objects: Vec<RemoteObject> = entries.iter().map(object).collect();

        for (entry, bytes) in entries.iter().zip(download(self.store, &objects)) {
            let Entry { log, segment, part } = *entry;

            match bytes.and_then(|bytes| object(entry).check_whole(&bytes)) {
                Ok(_) => self.add(log, Uploaded { segment, last_epoch: None, part: Some(part) }),
                Err(RemoteError::Missing(_)) => {}
                Err(damage @ RemoteError::Damaged { .. }) => {
                    self.damaged.push((log, segment.name(), damage))
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}

/// Returns the offset below which the segments of a generation have the records of a catalog's cluster.
pub(crate) fn usable_below(catalog: &RemoteCatalog, log: LogId, generation: u32) -> Offset {
    if catalog.owner.is_some_and(|owner| owner.generation == generation) {
        return Offset(i64::MAX);
    }

    let forks = catalog.store.forks.iter();
    let limit = forks.map(|fork| fork.shared_below(log, generation)).min();
    limit.filter(|limit| limit.0 < i64::MAX).unwrap_or_default()
}
