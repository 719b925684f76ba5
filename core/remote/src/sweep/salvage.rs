//! The search for tiered records that the catalog lacks, in objects that it does not name.
//!
//! The metadata may have forgotten their objects, or name ones that were repacked and deleted since. The
//! other objects may go on with another history, so the records are copied into new ones.

use quipu_metadata::cluster::remote::catalog::RemoteCatalog;
use quipu_metadata::cluster::remote::lacks::Lack;
use quipu_protocol::ids::{LeaderEpoch, LogId, Offset};
use quipu_step::sweep_order::Findings;
use quipu_storage::remote::segment::{SegmentName, SharedId};
use quipu_storage::remote::store::RemoteResult;

use crate::inventory::candidates::{Candidates, usable_below};
use crate::inventory::listing::Listing;
use crate::sweep::new_objects::{NewObjects, Run};

/// The most missing segments that one sweep reports. The next one finds the others.
pub(super) const MOST_MISSING: usize = 2_000;

/// Searches the lacks that no sweep has searched before, and reports all.
pub(super) fn run(
    writer: &mut NewObjects<'_>,
    listing: &Listing,
    findings: &mut Findings,
) -> RemoteResult<()> {
    let catalog = writer.manifest.image.remote();
    let mut missing = 0;

    for (log, lacks) in &listing.lacks {
        for lack in lacks {
            missing += usize::from(lack.segment.is_some());

            if lack.segment.is_none() || missing <= MOST_MISSING {
                let is_searched = needs_no_search(catalog, *log, lack);
                findings.lacks.entry(*log).or_default().push(Lack { is_searched, ..lack.clone() });
            }
        }
    }
    if findings.lacks.values().flatten().all(|lack| lack.is_searched) {
        return Ok(());
    }

    let is_wanted = |log, name: SegmentName| {
        let mut lacks = findings.lacks.get(&log).into_iter().flatten();

        lacks.any(|lack| {
            !lack.is_searched
                && lack.overlaps(name)
                && name.id.base < usable_for(catalog, log, lack, name)
        })
    };
    let shared: Vec<SharedId> = listing.shared_with_unnamed().collect();
    let mut candidates = Candidates::new(writer.store, writer.order.claim.owner, writer.order.now);
    candidates.collect(listing, &shared, is_wanted)?;

    for (log, lacks) in &mut findings.lacks {
        for lack in lacks.iter_mut().filter(|lack| !lack.is_searched) {
            let has_source = copy(writer, &mut candidates, *log, lack)?;
            let mut damaged = candidates.damaged.iter();
            let damaged = damaged.find(|(of, name, _)| of == log && lack.overlaps(*name));

            lack.is_searched = !has_source && damaged.is_none();
            let damage = damaged.filter(|_| !has_source).map(|(.., error)| (*log, error.clone()));
            findings.damaged_sources.extend(damage);
        }
    }
    Ok(())
}

/// Returns the offset below which a segment may fill a lack. The metadata may have forgotten take-overs
/// along with the objects, so any generation may have those.
fn usable_for(catalog: &RemoteCatalog, log: LogId, lack: &Lack, name: SegmentName) -> Offset {
    let forgotten = catalog.store.forgotten.get(&log).filter(|it| it.contains(&lack.offsets.start));

    usable_below(catalog, log, name.id.generation).max(forgotten.map_or(Offset(0), |it| it.end))
}

/// The disk has all records of a copy, and older objects of a compacted one have deleted keys.
fn needs_no_search(catalog: &RemoteCatalog, log: LogId, lack: &Lack) -> bool {
    let searched = Lack { is_searched: true, ..lack.clone() };

    catalog.tier(log).is_none() || catalog.lacks(log).any(|known| known == searched)
}

/// Copies the records of a lack, as far as this sweep may. Returns whether any object has some.
fn copy(
    writer: &mut NewObjects<'_>,
    candidates: &mut Candidates<'_>,
    log: LogId,
    lack: &Lack,
) -> RemoteResult<bool> {
    let catalog = writer.manifest.image.remote();
    let mut next = lack.offsets.start;
    let mut has_source = false;
    let mut taken = Vec::new();

    // A missing segment is replaced from its start on, or what is left of it would look like a gap.
    while let Some(from) = candidates.next_offset(log, next, LeaderEpoch(i32::MIN))
        && from < lack.offsets.end
        && (from == next || lack.segment.is_none())
    {
        if writer.is_exhausted() {
            has_source = true;
            break;
        }
        let Some(found) = candidates.take_at(log, from)? else { continue };

        let source = found.segment;
        let end = source.end.min(lack.offsets.end);
        let end = end.min(usable_for(catalog, log, lack, source.name()));
        if from < end {
            writer.write(0, &[Run { log, offsets: from..end, sources: vec![source] }])?;
            has_source = true;
            next = end;
        }
        taken.push(found);
    }

    // A repacked object has the records of several missing segments.
    taken.into_iter().for_each(|found| candidates.add(log, found));
    Ok(has_source)
}
