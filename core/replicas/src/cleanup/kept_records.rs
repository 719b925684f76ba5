//! The records that are set aside on this broker: their reports, and the expiry of the tails that
//! were never committed.

use std::cmp::Reverse;

use quipu_base::health::problem::Problem;
use quipu_metadata::Metadata;
use quipu_metadata::cluster::image::MetadataImage;
use quipu_protocol::ids::{LogDirId, LogId};
use quipu_protocol::time::{Instant, Timestamp};
use quipu_step::step_context::StepContext;
use quipu_storage::ops::{KeptRecords, StoreOp};

use crate::Replicas;
use crate::task_timers::PeriodicTask;

/// How often the broker looks whether an operator has removed some, in milliseconds.
pub(crate) const CHECK_MS: i64 = 3_000;
/// How often it looks if all of them expire.
const EXPIRY_CHECK_MS: i64 = 60_000;
/// It looks less often at more files: for so many, the period is twice as long.
const FILES_PER_CHECK: usize = 1_000;
/// The most paths of one kind that are named.
const SHOWN: usize = 3;

/// How long an uncommitted tail is kept: as long as records are by default.
const TAIL_MS: i64 = 7 * 24 * 3_600_000;
/// The most bytes of uncommitted tails in a log directory.
const TAIL_BYTES: u64 = 1 << 30;
/// The most files with them.
const TAIL_FILES: usize = 10_000;

/// Takes a directory's list of what it has set aside, and removes the tails that have expired.
pub(crate) fn kept_listed(
    metadata: &Metadata,
    replicas: &mut Replicas,
    step: &mut StepContext,
    dir: LogDirId,
    kept: &[KeptRecords],
) {
    let (mut tails, mut all): (Vec<_>, Vec<_>) = kept.iter().cloned().partition(expires);

    if metadata.is_ready() {
        let room = room_for_tails(metadata, replicas, dir, tails.iter().map(|it| it.bytes).sum());
        let now = step.is_clock_trusted.then_some(step.now.wall);

        for KeptRecords { path, log, .. } in take_expired(&mut tails, room, now) {
            let lane = replicas.lanes.layout.of_log(dir, log.expect("a tail has a log"));
            replicas.lanes.store_in(step, lane, StoreOp::ExpireTail { path });
        }
    }

    all.append(&mut tails);
    replicas.set_aside.insert(dir, all);
    watch_kept(replicas, step.now.mono);
}

fn expires(kept: &KeptRecords) -> bool {
    kept.expiring_since.is_some()
}

/// Takes out the tails that are too old, and the oldest of those that exceed `room_bytes`.
fn take_expired(
    tails: &mut Vec<KeptRecords>,
    mut room_bytes: u64,
    now: Option<Timestamp>,
) -> Vec<KeptRecords> {
    tails.sort_by_key(|tail| Reverse(tail.expiring_since));
    let mut expired = tails.split_off(tails.len().min(TAIL_FILES));

    expired.extend(tails.extract_if(.., |tail| {
        let age_ms = now.zip(tail.expiring_since).map(|(now, since)| now.0.saturating_sub(since.0));
        let stays = tail.bytes <= room_bytes && age_ms < Some(TAIL_MS);

        room_bytes -= if stays { tail.bytes } else { 0 };
        !stays
    }));
    expired
}

/// Returns the bytes that the uncommitted tails of a directory may take, of which they have
/// `held_bytes`. They give way long before the disk refuses any write.
fn room_for_tails(metadata: &Metadata, replicas: &Replicas, dir: LogDirId, held_bytes: u64) -> u64 {
    let reserved = metadata.config().disk_reserve_bytes.saturating_mul(2);
    let spare = replicas.dirs.get(dir).free.saturating_add(held_bytes).saturating_sub(reserved);

    TAIL_BYTES.min(spare / 2)
}

/// Returns whether the disk of a log has room to spare for an uncommitted tail.
pub(crate) fn has_room_for_tail(metadata: &Metadata, replicas: &Replicas, log: LogId) -> bool {
    room_for_tails(metadata, replicas, replicas.lanes.placements.dir_of(log), 0) > 0
}

/// Schedules the next look, if anything is set aside.
pub(crate) fn watch_kept(replicas: &mut Replicas, now: Instant) {
    replicas.tasks.timers.retain(|(_, task)| *task != PeriodicTask::KeptRecords);

    let all = || replicas.set_aside.values().flatten();
    let files = all().count();
    if files > 0 {
        let period_ms = if all().all(expires) { EXPIRY_CHECK_MS } else { CHECK_MS };
        let wait_ms = period_ms * (1 + files / FILES_PER_CHECK) as i64;

        replicas.tasks.again(now.after_ms(wait_ms), PeriodicTask::KeptRecords);
    }
}

/// Asks the directories for their lists.
pub(crate) fn list_kept(replicas: &mut Replicas, step: &mut StepContext) {
    for (dir, _) in replicas.set_aside.iter().filter(|(_, kept)| !kept.is_empty()) {
        if replicas.dirs.get(*dir).is_online() && !replicas.stall.is_stalled() {
            replicas.lanes.store_in(step, replicas.lanes.layout.first_of(*dir), StoreOp::ListKept);
        }
    }
}

impl Replicas {
    /// Returns the size of all that is set aside.
    pub fn kept_bytes(&self) -> u64 {
        self.set_aside.values().flatten().map(|kept| kept.bytes).sum()
    }

    /// Returns the number of uncommitted tails that are kept for a while.
    pub fn kept_tails(&self) -> usize {
        self.set_aside.values().flatten().filter(|kept| expires(kept)).count()
    }
}

/// Returns the problems and notes about the records that wait for an operator.
pub(crate) fn problems(replicas: &Replicas, image: &MetadataImage) -> Vec<Problem> {
    let is_diverged = |kept: &KeptRecords| kept.path.ends_with(".diverged");
    let is_unclaimed = |kept: &KeptRecords| is_unclaimed(replicas, image, kept);

    let diverged = kept_paths(replicas, is_diverged).map(|paths| {
        let report = format!(
            "records that their leaders lacked are kept in {}. They may have been acknowledged. On \
             its machine, `quipu log print PATH` prints them, and `quipu log remove PATH` deletes them",
            paths.join(", ")
        );
        Problem::RecordsDiverged { partition: None, report }
    });
    let unclaimed = kept_paths(replicas, is_unclaimed).map(|paths| Problem::LogsSetAside { paths });
    let others = kept_paths(replicas, |kept| !is_diverged(kept) && !is_unclaimed(kept))
        .map(|paths| Problem::RecordsSetAside { paths });

    [diverged, unclaimed, others].into_iter().flatten().collect()
}

/// Returns whether this is a log of which nothing proves that the cluster has its records.
fn is_unclaimed(replicas: &Replicas, image: &MetadataImage, kept: &KeptRecords) -> bool {
    let is_replicated = |log: LogId| {
        if log == LogId::METADATA {
            return image.voters().len() > 1;
        }

        replicas.partitions.contains_key(&log)
            && image.partition(log).is_some_and(|state| state.replicas.len() > 1)
    };
    let is_claimed = |log: LogId| is_replicated(log) || image.safeguards().is_deleted(log.topic);

    kept.is_whole_log && !kept.log.is_some_and(is_claimed)
}

/// Returns the first paths of one kind, and then the number of the others, unless there are none.
fn kept_paths(
    replicas: &Replicas,
    is_wanted: impl Fn(&KeptRecords) -> bool,
) -> Option<Vec<String>> {
    let all = replicas.set_aside.iter().flat_map(|(dir, all)| all.iter().map(|kept| (*dir, kept)));
    let mut wanted = all.filter(|(_, kept)| !expires(kept) && is_wanted(kept));

    let path =
        |(dir, kept): (_, &KeptRecords)| format!("{}/{}", replicas.dirs.get(dir).path, kept.path);
    let mut paths: Vec<String> = wanted.by_ref().take(SHOWN).map(path).collect();
    if let more @ 1.. = wanted.count() {
        paths.push(format!("and {more} more"));
    }

    (!paths.is_empty()).then_some(paths)
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Timestamp = Timestamp(10 * TAIL_MS);

    /// Returns the ages of those that stay of the tails with these ages and sizes.
    fn staying(tails: &[(i64, u64)], room_bytes: u64, now: Option<Timestamp>) -> Vec<i64> {
        let tail = |(age_ms, bytes): &(i64, u64)| KeptRecords {
            path: String::new(),
            log: None,
            bytes: *bytes,
            is_whole_log: false,
            expiring_since: Some(Timestamp(NOW.0 - age_ms)),
        };
        let mut all = Vec::from_iter(tails.iter().map(tail));

        let expired = take_expired(&mut all, room_bytes, now);
        assert_eq!(expired.len() + all.len(), tails.len());
        all.iter().map(|tail| NOW.0 - tail.expiring_since.unwrap().0).collect()
    }

    #[test]
    fn tail_expires_after_a_week_by_a_trusted_clock() {
        let tails = [(TAIL_MS, 1), (TAIL_MS - 1, 1)];

        assert_eq!(staying(&tails, 9, Some(NOW)), [TAIL_MS - 1]);
        assert_eq!(staying(&tails, 9, None).len(), 2);
    }

    #[test]
    fn oldest_tails_give_way_and_a_huge_one_displaces_none() {
        assert_eq!(staying(&[(4, 4), (3, 4), (2, 4), (1, 99)], 9, Some(NOW)), [2, 3]);

        let many = Vec::from_iter((0..=TAIL_FILES as i64).map(|age_ms| (age_ms, 1)));
        assert_eq!(staying(&many, TAIL_BYTES, Some(NOW)).len(), TAIL_FILES);
    }
}
