//! Searches by timestamp in a tiered partition: through its objects, and then in the local log.

use quipu_log::log::Log;
use quipu_metadata::Metadata;
use quipu_metadata::cluster::remote::remote_log::RemoteLog;
use quipu_protocol::ids::{LogId, LookupId, Offset};
use quipu_protocol::time::Timestamp;
use quipu_step::interface::Effect;
use quipu_step::step_context::StepContext;
use quipu_storage::error::ReadError;
use quipu_storage::ops::{Found, Lookup};
use quipu_storage::remote::read::RemoteLookup;
use quipu_storage::remote::segment::RemoteSegment;

use crate::Replicas;
use crate::events::Looked;
use crate::tiered::reads::{NOT_FOUND_YET, is_searching};
use crate::waiting::offset_lookups::TimeSearch;

/// A lookup by timestamp, for records below an offset.
#[derive(Clone, Copy)]
pub struct Wanted {
    /// The partition.
    pub log: LogId,
    /// The kind of search.
    pub what: Lookup,
    /// The exclusive upper bound of the offsets to return.
    pub below: Offset,
}

/// Begins a lookup in a partition that is here, whether it is tiered or not.
pub(crate) fn begin(
    metadata: &Metadata,
    replicas: &mut Replicas,
    step: &mut StepContext,
    lookup: LookupId,
    Wanted { log, what, below }: Wanted,
) {
    match metadata.image().remote().tier(log) {
        None => step.emit(Effect::Look { lookup, log, what, below }),
        Some(tier) => {
            let from = tier.start;
            let search = TimeSearch { log, what, below, from, is_local: false, best: None };
            go_on(metadata, replicas, step, lookup, search);
        }
    }
}

/// Takes the result of one part of a lookup. Returns the result of the whole, once it has ended.
pub(crate) fn advance(
    metadata: &Metadata,
    replicas: &mut Replicas,
    step: &mut StepContext,
    lookup: LookupId,
    result: Looked,
) -> Option<Looked> {
    let Some(mut search) = replicas.lookups.searches.remove(&lookup) else { return Some(result) };
    let Ok(found) = result else { return Some(result) };

    let local = replicas.partitions.get(&search.log).map(|replica| &replica.log);
    let catalog = metadata.image().remote();
    let has_gap = |(tier, local): (&RemoteLog, &Log)| {
        search.is_local && tier.leaves_gap_to(local)
            || is_searching(catalog, search.log, tier.start..search.from.min(local.start()))
    };
    if catalog.tier(search.log).zip(local).is_some_and(has_gap) {
        return Some(Err(ReadError::Remote(NOT_FOUND_YET.to_owned())));
    }

    // The disk may have skipped records that were trimmed meanwhile. Objects have them now.
    let local_start = local.map(|local| local.start());
    if !search.is_local || local_start <= Some(search.from) {
        let is_better = |it: &Found| search.best.is_none_or(|best| it.timestamp > best.timestamp);
        search.best = found.filter(is_better).or(search.best);

        if search.is_local || found.is_some() && search.what != Lookup::MaxTimestamp {
            return Some(Ok(search.best));
        }
    }

    go_on(metadata, replicas, step, lookup, search);
    None
}

fn go_on(
    metadata: &Metadata,
    replicas: &mut Replicas,
    step: &mut StepContext,
    lookup: LookupId,
    mut search: TimeSearch,
) {
    let TimeSearch { log, what, below, .. } = search;
    let catalog = metadata.image().remote();
    let local_start =
        replicas.partitions.get(&log).map_or(search.from, |replica| replica.log.start());

    let tier = catalog.tier(log);
    search.from = tier.map_or(search.from, |tier| tier.start.max(search.from));
    let segment = tier.and_then(|tier| candidate(tier, &search));
    let segment = segment.filter(|it| it.id.base.max(search.from) < local_start);

    match segment.and_then(|segment| catalog.object(log, segment)) {
        Some(object) => {
            let in_object = RemoteLookup { object, what, from: search.from };
            step.emit(Effect::RemoteLook { lookup, search: Box::new(in_object) });
            (search.from, search.is_local) = (object.segment.end, false);
        }
        None => {
            step.emit(Effect::Look { lookup, log, what, below });
            (search.from, search.is_local) = (local_start, true);
        }
    }
    replicas.lookups.searches.insert(lookup, search);
}

/// Returns the next object that may have a better result.
fn candidate(tier: &RemoteLog, search: &TimeSearch) -> Option<RemoteSegment> {
    let time = match search.what {
        Lookup::AtOrAfter(time) => time,
        Lookup::MaxTimestamp => {
            let best = search.best.map_or(Timestamp(-1), |best| best.timestamp);
            let first = tier.segments.after(search.from).next()?;

            // Its largest timestamp may be that of a deleted record.
            if first.id.base < search.from && first.max_timestamp > best {
                return Some(first);
            }
            tier.segments.max_timestamp_after(search.from).filter(|most| *most > best)?
        }
    };

    tier.segments.first_reaching(search.from, time)
}

impl Replicas {
    /// Begins a search by time for another part, which gets the result from [`Replicas::looked`].
    pub(crate) fn search_by_time(
        &mut self,
        metadata: &Metadata,
        step: &mut StepContext,
        wanted: Wanted,
    ) -> LookupId {
        let lookup = self.lookups.next_id();
        begin(metadata, self, step, lookup, wanted);
        lookup
    }
}
