//! Joining what a start has found in several directories into one result for the machine.

use std::collections::BTreeMap;

use quipu_protocol::ids::{LogDirId, LogId, Offset, base64};

use crate::disk::Disk;
use crate::files::placements::{KnownDir, PlacementFile};
use crate::lanes::METADATA_DIR;
use crate::ops::Recovered;
use crate::placement::{FoundLogDir, FoundLogDirs, LogDirState, Placement};
use crate::writer::store::Store;

/// A directory after the first one.
pub(super) struct FurtherDir<D: Disk> {
    pub(super) known: KnownDir,
    /// Its store and what was found in it, or why it has none.
    pub(super) opened: Result<(Store<D>, Recovered), LogDirState>,
}

/// Adds the further directories to what was found in the first one, and gives `file` their ids in
/// this run. Returns their stores.
pub(super) fn merge<D: Disk>(
    all: &mut Recovered,
    further: Vec<FurtherDir<D>>,
    file: &mut PlacementFile,
) -> Vec<Option<Store<D>>> {
    renumber(file, further.iter().map(|dir| dir.known.clone()).collect());

    let opened = further
        .iter()
        .zip(further_ids())
        .filter_map(|(dir, id)| dir.opened.as_ref().ok().map(|(_, found)| (id, found)));
    let unplaced = place_longest(std::iter::once((METADATA_DIR, &*all)).chain(opened), file);
    let mut dirs = FoundLogDirs { placements: file.logs.clone(), unplaced, ..Default::default() };

    // The machine knows the path of the first directory from its configs.
    let id = base64::encode16(&all.identity.directory_id);
    let state = LogDirState::Online;
    dirs.dirs.push(FoundLogDir { path: String::new(), id, state, space: all.space });
    keep_placed(all, METADATA_DIR, &mut dirs);

    let has_first_crashed = all.crash.is_some();
    let mut intact = vec![METADATA_DIR];
    let mut stores = Vec::new();
    for ((dir, known), id) in further.into_iter().zip(&mut file.dirs).zip(further_ids()) {
        let (state, space, store) = match dir.opened {
            Ok((store, mut found)) => {
                known.is_behind = found.crash.is_some() && (known.is_behind || !has_first_crashed);
                intact.extend(found.crash.is_none().then_some(id));
                keep_placed(&mut found, id, &mut dirs);
                all.set_aside.extend(found.set_aside.remove(&METADATA_DIR).map(|kept| (id, kept)));
                let space = found.space;
                add(all, found, known);
                (LogDirState::Online, space, Some(store))
            }
            Err(state) => {
                known.is_behind = true;
                (state, (0, 0), None)
            }
        };

        let id = base64::encode16(&known.id);
        dirs.dirs.push(FoundLogDir { path: known.path.clone(), id, state, space });
        stores.push(store);
    }

    all.logs.sort_by_key(|found| found.log);
    if all.is_copy || has_older_copy(all, &dirs) {
        all.crash.get_or_insert_default().checkpoint = None;
    } else if !has_first_crashed {
        dirs.intact = intact;
    }

    all.log_dirs = Some(dirs);
    stores
}

fn further_ids() -> impl Iterator<Item = LogDirId> {
    (METADATA_DIR.0 + 1..).map(LogDirId)
}

/// Replaces the directories of the file by `dirs`, which has all that hold logs.
fn renumber(file: &mut PlacementFile, dirs: Vec<KnownDir>) {
    let now_of = |old: &KnownDir| dirs.iter().zip(further_ids()).find(|(dir, _)| dir.id == old.id);
    let further = file.dirs.iter().map(|old| now_of(old).map(|(_, id)| id));
    let ids: Vec<Option<LogDirId>> = std::iter::once(Some(METADATA_DIR)).chain(further).collect();
    let now = |old: LogDirId| ids.get(old.0 as usize).copied().flatten();

    for placement in file.logs.values_mut() {
        *placement = Placement {
            dir: now(placement.dir).expect("a directory with logs is kept"),
            target: placement.target.and_then(now),
            former: placement.former.and_then(now),
        };
    }
    file.dirs = dirs;
}

/// Returns the directory with the longest copy of each log that has no stored placement.
fn place_longest<'a>(
    opened: impl Iterator<Item = (LogDirId, &'a Recovered)>,
    file: &PlacementFile,
) -> BTreeMap<LogId, LogDirId> {
    let mut longest: BTreeMap<LogId, (Offset, LogDirId)> = BTreeMap::new();
    for (dir, found) in opened {
        let partitions = found.logs.iter().filter(|found| found.log != LogId::METADATA);
        for found in partitions.filter(|found| !file.logs.contains_key(&found.log)) {
            let best = longest.entry(found.log).or_insert((found.end, dir));
            *best = (found.end, dir).max(*best);
        }
    }

    longest.into_iter().map(|(log, (_, dir))| (log, dir)).collect()
}

/// Takes the logs that are placed elsewhere out of what was found in a directory.
fn keep_placed(found: &mut Recovered, dir: LogDirId, dirs: &mut FoundLogDirs) {
    let FoundLogDirs { placements, unplaced, duplicates, unrecorded, .. } = dirs;
    let is_here = |log: &LogId| {
        let placed = placements.get(log).map(|placement| &placement.dir).or(unplaced.get(log));
        placed.is_none_or(|placed| *placed == dir)
    };

    for elsewhere in found.logs.extract_if(.., |found| !is_here(&found.log)) {
        duplicates.push((elsewhere.log, dir));
        unrecorded.extend(elsewhere.is_unrecorded.then_some((elsewhere.log, dir)));
    }
    found.lost_ends.retain(|log, _| is_here(log));
    found.unreadable.retain(|log, _| is_here(log));
}

/// Adds what was found in a further directory.
fn add(all: &mut Recovered, found: Recovered, known: &KnownDir) {
    all.clean &= found.clean;
    all.is_copy |= found.is_copy;
    all.lost_tail |= found.lost_tail;
    all.logs.extend(found.logs);
    all.lost_ends.extend(found.lost_ends);
    all.unreadable.extend(found.unreadable);
    if let Some(file) = found.damaged_journal {
        all.damaged_journal.get_or_insert(format!("{}/{file}", known.path));
    }

    if let Some(crash) = found.crash {
        let of_all = all.crash.get_or_insert_default();
        of_all.is_journal_damaged |= crash.is_journal_damaged;
        of_all.checkpoint.take_if(|_| known.is_behind);
    }
}

/// Returns whether a further directory lacks committed records, which counts as a crash. Runs and
/// marks reveal an older copy only of the first one.
fn has_older_copy(all: &Recovered, dirs: &FoundLogDirs) -> bool {
    let end_of = |log: &LogId| {
        let at = all.logs.binary_search_by_key(log, |found| found.log);
        at.map_or(Offset(0), |at| all.logs[at].end)
    };
    let is_further_and_online = |placement: &Placement| {
        let state = &dirs.dirs[placement.dir.0 as usize].state;
        placement.dir != METADATA_DIR && *state == LogDirState::Online
    };
    let is_short = |(log, high): (&LogId, &Offset)| {
        dirs.placements.get(log).is_some_and(is_further_and_online) && end_of(log) < *high
    };

    all.marks.iter().any(is_short)
}
