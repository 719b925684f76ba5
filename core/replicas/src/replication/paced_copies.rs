//! The replicas that the balancer adds. Their leaders copy them at a pace
//! ([`quipu_log::replica::copy_pace`]).

use std::collections::BTreeMap;

use quipu_log::log::Log;
use quipu_log::replica::copy_pace::CopyPace;
use quipu_log::replica::follower_read::{FollowerRead, Share};
use quipu_log::replica::messages::{FetchResult, ReplicaAnswer};
use quipu_metadata::Metadata;
use quipu_protocol::ids::{BrokerId, LogId, Offset};
use quipu_protocol::time::Instant;
use quipu_step::peer::message::Carried;

/// The pace towards each broker that gets replicas from this one.
#[derive(Debug, Default)]
pub(crate) struct PacedCopies(BTreeMap<BrokerId, CopyPace>);

/// A replica that the balancer adds, and how far it is behind.
#[derive(Clone, Copy)]
pub(crate) struct AddedReplica {
    log: LogId,
    broker: BrokerId,
    lag_bytes: u64,
}

impl AddedReplica {
    /// Returns the replica of a follower that is not in sync, if the balancer adds it.
    pub(crate) fn of(
        metadata: &Metadata,
        log: &Log,
        broker: BrokerId,
        end: Offset,
    ) -> Option<AddedReplica> {
        let image = metadata.image();
        image.balancer().moves().get(&log.id())?;
        image.partition(log.id()).filter(|state| state.adding.contains(&broker))?;

        let offsets = (log.end() - log.start()).max(1);
        let behind = (log.end() - end).clamp(0, offsets);
        let lag_bytes = u128::from(log.segments().bytes()) * behind as u128 / offsets as u128;
        Some(AddedReplica { log: log.id(), broker, lag_bytes: lag_bytes as u64 })
    }
}

impl PacedCopies {
    /// Returns whether an added replica is so far behind that it is paced.
    pub(crate) fn applies(&mut self, now: Instant, added: AddedReplica) -> bool {
        self.0.retain(|_, pace| !pace.is_stale(now));
        self.0.entry(added.broker).or_default().applies(added.lag_bytes)
    }

    /// Finds the records for a replica, within the pace if that applies to it. `find` gets the most
    /// bytes, or `None` if there is no room for records.
    pub(crate) fn within_pace(
        &mut self,
        now: Instant,
        added: Option<AddedReplica>,
        most: Option<usize>,
        find: impl FnOnce(Option<usize>) -> FollowerRead<Carried>,
    ) -> FollowerRead<Carried> {
        let Some((added, most)) = added.zip(most) else { return find(most) };
        let pace = self.0.entry(added.broker).or_default();

        match pace.turn(now) {
            Ok(bytes) => {
                let found = find(Some(most.min(bytes)));
                if found.bytes > 0 {
                    pace.begin(now, added.log, added.lag_bytes);
                }
                found
            }
            Err(until) => {
                let found = find(None);
                let quota = if found.more { Share::Awaited(until) } else { Share::None };
                FollowerRead { more: false, quota, ..found }
            }
        }
    }

    /// Notes an answer that is sent.
    pub(crate) fn sent(&mut self, to: BrokerId, answer: &ReplicaAnswer<Carried>) {
        let Some(pace) = self.0.get_mut(&to) else { return };

        pace.sent(|log| {
            let (_, partition) = answer.partitions.iter().find(|(of, _)| *of == log)?;
            let FetchResult::Records { records, .. } = &partition.news else { return None };
            Some(records.batches.last()?.header().next_offset())
        });
    }

    /// Notes how far a follower has logs on its disk.
    pub(crate) fn flushed(
        &mut self,
        now: Instant,
        from: BrokerId,
        ends: impl Iterator<Item = (LogId, Offset)>,
    ) {
        if let Some(pace) = self.0.get_mut(&from) {
            ends.for_each(|(log, flushed)| pace.flushed(now, log, flushed));
        }
    }
}
