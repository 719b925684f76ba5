//! The repair of a remote log after the metadata has gone back in time.
//!
//! No broker can tell that this has happened. So each new leader surveys the objects of its partition
//! before it uploads or trims anything. It uploads again what they lack, from its disk or from objects
//! that the metadata has forgotten, and surveys again until nothing is left.

use crate::broker::log_line::Subject;
use crate::broker::metadata::state::Metadata;
use crate::broker::remote::state::LedLog;
use crate::broker::remote::upload_plan::{MERGED_AT_ONCE, Source};
use crate::broker::step_context::StepContext;
use crate::cluster::remote::remote_log::{Purpose, RemoteCatalog};
use crate::ids::{LeaderEpoch, LogId};
use crate::storage::remote::survey::{Finding, Survey};

/// The last segments that a survey checks. A merge replaces only the last ones, and a rewrite of a
/// compacted log all.
const SURVEYED: usize = 2 * MERGED_AT_ONCE;
const SURVEYED_IF_COMPACTED: usize = 1_000;

const SOUND: Finding = Finding::Nothing { has_later_objects: false };

/// Returns the survey of a partition.
pub(super) fn survey(catalog: &RemoteCatalog, source: &Source<'_>) -> Survey {
    let Source { remote, local, config, .. } = *source;
    let count = if config.compacts { SURVEYED_IF_COMPACTED } else { SURVEYED };

    let mut named: Vec<_> = remote.segments.backwards().take(count).map(|it| it.name()).collect();
    named.reverse();

    Survey {
        log: local.id(),
        named,
        start: match remote.purpose {
            Purpose::Tier => remote.start,
            Purpose::Copy => remote.start.max(local.start()),
        },
        end: remote.end,
        local_start: local.start(),
        given_up: catalog.given_up(local.id().topic),
    }
}

/// Settles a finding that needs no upload, or that is outdated.
pub(super) fn review(led: &mut LedLog, epoch: LeaderEpoch, source: &Source<'_>) {
    let Source { remote, local, .. } = *source;
    let has_gap = remote.leaves_gap_to(local);
    let has_begun_anew = remote.rewritten_to == Some(remote.start) || remote.segments.is_empty();
    let sound = Some((epoch, SOUND));

    match led.finding(epoch) {
        None if remote.segments.is_empty() && !has_gap => led.surveyed = sound,
        None => {}
        Some(_) if needs_rewrite(led, epoch, source) && has_begun_anew => led.surveyed = sound,
        Some(_) if needs_rewrite(led, epoch, source) => {}
        Some(Finding::Nothing { has_later_objects }) => {
            // The object of an interrupted upload is kept until others have its records, and its
            // segment may stay open for days.
            if *has_later_objects {
                led.copy_to = led.copy_to.max(local.end());
            }
            led.surveyed = sound.filter(|_| !has_gap);
        }
        Some(Finding::OnDisk(from)) if *from < local.start().max(remote.start) => {
            led.surveyed = None;
        }
        Some(Finding::OnDisk(_)) => {}
        Some(Finding::Gap { from, below, sources }) => {
            if *from < remote.start || remote.purpose == Purpose::Copy {
                led.surveyed = None;
            } else if sources.is_empty() && *from == remote.start {
                // The records were deleted, before the partition was tiered or by lost metadata.
                led.delete_to = led.delete_to.max(*below);
            }
        }
    }
}

/// Returns whether the copy of a compacted log must be uploaded anew. The log may have lost tombstones
/// that only missing or forgotten objects have, and older objects would bring their keys back.
pub(super) fn needs_rewrite(led: &LedLog, epoch: LeaderEpoch, source: &Source<'_>) -> bool {
    let has_compacted = source.local.compacted_below() > source.remote.end;

    source.config.compacts
        && match led.finding(epoch) {
            Some(Finding::Nothing { has_later_objects }) => *has_later_objects && has_compacted,
            Some(Finding::OnDisk(_)) => true,
            Some(Finding::Gap { .. }) | None => false,
        }
}

/// Logs what a survey has found wrong.
pub(super) fn warn(metadata: &Metadata, step: &mut StepContext, log: LogId, finding: &Finding) {
    let Some(topic) = metadata.image().topic_by_id(log.topic) else { return };

    let text = match finding {
        Finding::Nothing { .. } => return,
        Finding::OnDisk(from) => {
            format!("the object of offset {from} is missing, and is uploaded again from the disk")
        }
        Finding::Gap { from, below, sources } if sources.is_empty() => format!(
            "neither the disk nor an object has the offsets from {from} to {below}, so consumers \
             skip them"
        ),
        Finding::Gap { from, .. } => format!(
            "the metadata has gone back in time, and lacks the object of offset {from}. Its records \
             are taken from the remote storage, and their consumers wait for that"
        ),
    };
    step.warn(Subject::log(log).line(format!("{}-{}: {text}", topic.name, log.partition)));
}
