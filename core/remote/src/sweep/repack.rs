//! Repacking: the segments of shared objects are copied into new ones, so that the old ones can go.
//!
//! That has two reasons. The objects of a past window of time are merged, so that a slow partition has a
//! few dozen segments, and not one for each period. And an object that has deleted records beside others
//! is rewritten without them.

use std::collections::BTreeMap;

use quipu_metadata::cluster::remote::catalog::RemoteCatalog;
use quipu_metadata::cluster::remote::lacks::Lack;
use quipu_metadata::cluster::remote::remote_log::RemoteLog;
use quipu_metadata::cluster::remote::shared_objects::SharedObject;
use quipu_protocol::ids::{LogId, Offset};
use quipu_protocol::time::Timestamp;
use quipu_step::sweep_order::{SweepOrder, WINDOW_PERIODS};
use quipu_storage::remote::segment::{RemoteSegment, SharedId};
use quipu_storage::remote::shared::MOST_PARTS;
use quipu_storage::remote::store::RemoteResult;

use crate::sweep::new_objects::{NewObjects, Run};

/// The class of the longest window.
const HIGHEST_CLASS: u8 = 4;
/// The fewest objects that are worth a merge. Fewer wait for the window of the next class.
const LEAST_MERGED: usize = 8;
/// The most bytes that the indexes of a run may have.
const MOST_INDEX_BYTES: usize = 1 << 20;

/// Objects that are repacked together: the class of the new ones, and the number of their window.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Group {
    class: u8,
    window: i64,
}

/// Repacks what is due, except for segments that are known to be missing.
pub(super) fn run(
    writer: &mut NewObjects<'_>,
    missing: &BTreeMap<LogId, Vec<Lack>>,
) -> RemoteResult<()> {
    let order = writer.order;
    let catalog = writer.manifest.image.remote();
    let mut due = due_merges(catalog, order);
    if order.erases {
        add_erasures(catalog, order, &mut due);
    }

    let mut groups: BTreeMap<Group, Vec<Run>> = BTreeMap::new();
    for (log, remote) in catalog.logs().iter().filter(|_| order.erases || !due.is_empty()) {
        let lacks = missing.get(log).map_or(&[][..], Vec::as_slice);

        for (group, run) in runs_of(catalog, order, &due, *log, remote, lacks) {
            groups.entry(group).or_default().push(run);
        }
    }

    for (group, runs) in groups {
        let mut rest = &runs[..];

        while !rest.is_empty() && !writer.is_exhausted() {
            let mut bytes = 0;
            let has_room = |run: &&Run| {
                let has_room = bytes < order.config.object_bytes;
                bytes += run.bytes();
                has_room
            };
            let count = rest.iter().take(MOST_PARTS).take_while(has_room).count();

            writer.write(group.class, &rest[..count])?;
            rest = &rest[count..];
        }
    }
    Ok(())
}

impl Group {
    /// Returns the group of this class for objects of a time. Uploads have the shortest windows too.
    fn at(order: &SweepOrder, class: u8, time: Timestamp) -> Group {
        let periods = WINDOW_PERIODS.pow(class.clamp(1, HIGHEST_CLASS).into());

        Group { class, window: time.0 / order.config.period_ms().saturating_mul(periods).max(1) }
    }
}

/// Returns the objects in past windows that have enough of them, each in the longest such window.
fn due_merges(catalog: &RemoteCatalog, order: &SweepOrder) -> BTreeMap<SharedId, Group> {
    let mut due = BTreeMap::new();

    for class in (1..=HIGHEST_CLASS).rev() {
        let mut groups: BTreeMap<Group, Vec<SharedId>> = BTreeMap::new();
        for (id, object) in catalog.store.shared.all() {
            if object.class < class && !due.contains_key(id) {
                groups.entry(Group::at(order, class, object.uploaded_at)).or_default().push(*id);
            }
        }

        groups.remove(&Group::at(order, class, order.now));
        for (group, ids) in groups.into_iter().filter(|(_, ids)| ids.len() >= LEAST_MERGED) {
            due.extend(ids.into_iter().map(|id| (id, group)));
        }
    }
    due
}

/// Adds the shared objects that have records which are not in use.
fn add_erasures(catalog: &RemoteCatalog, order: &SweepOrder, due: &mut BTreeMap<SharedId, Group>) {
    let all = catalog.store.shared.all();

    // The controller may not have accepted all segments of a new object yet.
    let is_settled = |object: &SharedObject| {
        order.now.0.saturating_sub(object.uploaded_at.0).saturating_abs() > order.config.period_ms()
    };
    let with_holes = all.iter().filter(|(_, it)| it.used < it.parts && is_settled(it));
    let partly_deleted = catalog.logs().values().filter_map(|remote| {
        let first = remote.segments.after(remote.start).next()?;
        all.get_key_value(&first.shared().filter(|_| first.id.base < remote.start)?)
    });

    for (id, object) in with_holes.chain(partly_deleted) {
        due.entry(*id).or_insert(Group::at(order, object.class, object.uploaded_at));
    }
}

/// Returns the segments of a partition that are due, joined as far as they are neighbours.
fn runs_of(
    catalog: &RemoteCatalog,
    order: &SweepOrder,
    due: &BTreeMap<SharedId, Group>,
    log: LogId,
    remote: &RemoteLog,
    lacks: &[Lack],
) -> Vec<(Group, Run)> {
    let group_of = |segment: &RemoteSegment| match segment.shared() {
        _ if lacks.iter().any(|lack| lack.segment == Some(segment.id)) => None,
        Some(id) => due.get(&id).copied(),
        None => (order.erases && segment.id.base < remote.start)
            .then(|| Group::at(order, 0, segment.uploaded_at)),
    };

    // A rewrite goes on at its own bound, and a manifest that was left out needs the records below a fork.
    let of_forks = catalog.store.forks.iter().filter_map(|fork| fork.common.get(&log).copied());
    let bounds: Vec<Offset> = of_forks.chain(remote.rewritten_to).collect();
    let continues = |run: &Run, from: Offset, segment: &RemoteSegment| {
        let index_bytes: usize = run.sources.iter().map(|it| it.index_bytes as usize).sum();

        run.offsets.end == from
            && !bounds.contains(&from)
            && run.bytes() + segment.size() as usize <= order.config.object_bytes
            && index_bytes < MOST_INDEX_BYTES
    };

    let mut runs: Vec<(Group, Run)> = Vec::new();
    let mut next = remote.start;
    for segment in remote.segments.after(remote.start) {
        let from = std::mem::replace(&mut next, segment.end).max(segment.id.base);
        let Some(group) = group_of(&segment) else { continue };

        match runs.last_mut() {
            Some((of, run)) if *of == group && continues(run, from, &segment) => {
                run.offsets.end = segment.end;
                run.sources.push(segment);
            }
            _ => {
                runs.push((group, Run { log, offsets: from..segment.end, sources: vec![segment] }))
            }
        }
    }
    runs
}
