//! The leader of a partition brings its remote log in line with the configs and the retention.

use quipu_base::config::remote::checked_since;
use quipu_log::log::roll_and_retention::Retention;
use quipu_log::replica::Role;
use quipu_metadata::Metadata;
use quipu_metadata::cluster::remote::changes::RemoteProposal;
use quipu_metadata::cluster::remote::lacks::Lack;
use quipu_metadata::cluster::remote::remote_log::{Purpose, RemoteChange};
use quipu_protocol::ids::{LogId, Offset};
use quipu_protocol::time::{Now, Timestamp};
use quipu_replicas::{CopiedLogs, Replica, purpose};
use quipu_step::step_context::StepContext;

use crate::copying::copy_progress::Mark;
use crate::copying::upload_plan::{Source, local_retention};
use crate::copying::{claim, repairs, retention};
use crate::{LedLog, Remote};

/// Does what is due for a partition: proposes changes, trims the local log, and queues an upload.
pub(crate) fn visit(
    metadata: &Metadata,
    replicas: &mut dyn CopiedLogs,
    remote: &mut Remote,
    step: &mut StepContext,
    log: LogId,
) {
    remote.proposals.settle(metadata, log);
    let awaited = replicas.delete_if_copied(metadata, step, log);

    let wanted = purpose::wanted(metadata, log);
    let current = metadata.image().remote().log(log);
    let replica =
        replicas.usable(metadata, log).ok().filter(|_| wanted.is_some() || current.is_some());

    let is_behind = replica.zip(current).is_some_and(|(it, all)| all.is_lacking_in(&it.log));
    remote.problems.set_behind(step, log, replica.filter(|_| is_behind));
    let Some(replica) = replica else {
        remote.progress.forget(log);
        remote.led.remove(&log);
        return;
    };

    let now = step.now.wall;
    let source = Source::of(metadata, replicas, &replica.log);
    let led = review(metadata, remote, replica, source.as_ref(), now);
    let change = match source.filter(|it| Some(it.remote.purpose) == wanted) {
        Some(source) => next_change(&source, led, now),
        None => change_of_purpose(metadata, replica, wanted, now),
    };

    let seen = metadata.position().0;
    let propose = |change| RemoteProposal { log, epoch: replica.epoch, seen, change };
    if let Some(change) = change.filter(|_| !remote.proposals.others.contains_key(&log)) {
        remote.proposals.add(metadata, propose(change));
    }

    let Some((source, led)) = source.zip(remote.led.get_mut(&log)) else { return };
    let trusts_clock = step.is_clock_trusted;
    let mut start = due_start(metadata, &source, now, trusts_clock);
    match source.remote.purpose {
        Purpose::Tier => start = start.max(led.delete_to),
        Purpose::Copy => led.copy_to = led.copy_to.max(awaited.unwrap_or_default()),
    }
    if !is_behind && !remote.proposals.starts.contains_key(&log) {
        remote.proposals.add(metadata, propose(RemoteChange::RaiseStart(start, now)));
    }

    if source.remote.purpose == Purpose::Copy && source.remote.end < replica.log.start() {
        remote.deleted.note_outrun_copy(metadata, step, replica);
    }

    remote.problems.set_lacking(step, replica, repairs::describe(&source, led));
    if source.is_unknown_to_store() {
        remote.uploads.unknown.insert(log);
    } else if !std::mem::replace(&mut led.is_queued, true) {
        remote.uploads.queue.push_back(log);
    }

    if source.remote.purpose == Purpose::Tier {
        let keep = local_limits(metadata, log, wanted, trusts_clock);
        let to = local_start(metadata, remote, &source, keep, step.now);

        if to > replica.log.start() {
            step.info(replica.line(format!(
                "{replica}: the local log now starts at offset {to}, and the partition at {}",
                source.remote.start
            )));
            replicas.trim(step, log, to);
        }

        // DeleteRecords waits for the start in the metadata.
        replicas.touch(log);
    } else if remote.manifests.allow_writing(metadata) {
        remote.scrub_copy(metadata, step.now, log, source.remote);
    }
}

/// Brings the state of a partition that is led here up to date, and returns it.
fn review<'a>(
    metadata: &Metadata,
    remote: &'a mut Remote,
    replica: &Replica,
    source: Option<&Source<'_>>,
    now: Timestamp,
) -> &'a LedLog {
    let local = &replica.log;
    let led = remote.led.entry(local.id()).or_default();

    if led.epoch.replace(replica.epoch) != Some(replica.epoch) {
        let until = metadata.image().remote().store.restore_point().unwrap_or_default();
        let mark = Mark { end: local.high_watermark(), at: now };

        remote.progress.fell_behind(local.id(), until, mark);
        led.is_compacted_ahead = source.is_some_and(|it| local.compacted_to() > it.remote.end);
    }

    // A copy with records that this log has lost has none of the new ones at their offsets.
    let own_copy = source.filter(|it| !it.remote.is_lacking_in(local));
    let copied_to = own_copy.map_or(local.start(), |it| it.remote.end);
    match purpose::is_copied(metadata, local.id()) {
        true => remote.progress.copied(local.id(), copied_to),
        false => remote.progress.forget(local.id()),
    }

    let has_begun_anew = |it: &Source<'_>| it.remote.rewritten_to == Some(it.remote.start);
    if source.is_none_or(|it| has_begun_anew(it) || it.remote.segments.is_empty()) {
        led.rewritten_for = local.compacted_to();
        led.is_compacted_ahead = false;
    }
    led.is_compacted_ahead &= source.is_some_and(Source::is_compacted_copy);
    led
}

/// Returns the change that notes a gap of a tier, or that begins to rewrite a copy.
fn next_change(source: &Source<'_>, led: &LedLog, now: Timestamp) -> Option<RemoteChange> {
    if source.remote.leaves_gap_to(source.local) {
        return Some(RemoteChange::Skip { to: source.local.start(), is_forgotten: true });
    }

    let interval_ms = source.store.upload_interval_ms.unwrap_or(0);
    let expired = Timestamp(now.0.saturating_sub(source.config.delete_retention_ms));
    let deleted_until = expired.min(checked_since(now, interval_ms));

    let is_due =
        source.needs_rewrite(led.rewritten_for, now) || repairs::needs_rewrite(source, led);
    (is_due && !led.is_uploading).then_some(RemoteChange::Rewrite(deleted_until))
}

/// Returns the change that gives a remote log its purpose, or that ends it.
fn change_of_purpose(
    metadata: &Metadata,
    replica: &Replica,
    wanted: Option<Purpose>,
    now: Timestamp,
) -> Option<RemoteChange> {
    let local = &replica.log;
    let current = metadata.image().remote().log(local.id());

    // Without the tier, the local start counts again. Deleted records must not come back with it.
    if let (Some(remote), Role::Leads(leading)) = (current, &replica.role)
        && remote.purpose == Purpose::Tier
        && leading.low() < remote.start
    {
        return None;
    }

    let has_deleted = local.start().max(local.compacted_below()) > Offset(0);
    let deleted_until = if has_deleted { now } else { Timestamp(0) };
    let is_lacking = current.is_some_and(|remote| remote.is_lacking_in(local));

    Some(match wanted.filter(|_| !is_lacking) {
        Some(purpose) => RemoteChange::Begin { purpose, start: local.start(), deleted_until },
        None => RemoteChange::End,
    })
}

/// Returns the start offset that a remote log should have.
fn due_start(
    metadata: &Metadata,
    source: &Source<'_>,
    now: Timestamp,
    trusts_clock: bool,
) -> Offset {
    let Source { remote, local, config, .. } = *source;
    // The age and the size of the records in a gap are unknown until a sweep has searched for them.
    let is_unsearched = |lack: Lack| lack.segment.is_none() && !lack.is_searched;
    let has_unknown_records =
        remote.leaves_gap_to(local) || source.catalog.lacks(local.id()).any(is_unsearched);

    let by_retention = match remote.purpose {
        Purpose::Copy => return local.start(),
        Purpose::Tier if !config.deletes || has_unknown_records => remote.start,
        Purpose::Tier => {
            let keep = metadata.retention(local.id().topic, trusts_clock);
            retention::total_start(remote, local, keep, now)
        }
    };

    by_retention.max(repairs::deleted_to(source).unwrap_or_default())
}

/// Returns the offset at which the local part of a tier may start, and has the next objects checked.
fn local_start(
    metadata: &Metadata,
    remote: &mut Remote,
    source: &Source<'_>,
    keep: Retention,
    now: Now,
) -> Offset {
    let log = source.local.id();
    let from = source.local.start().max(source.remote.start);
    let start_below =
        |stored| retention::local_start(source.remote, source.local, keep, now.wall, stored);

    // The objects of a cluster that only reads may be deleted by their owner.
    let may_write = remote.manifests.allow_writing(metadata) && claim::own_url(metadata).is_some();
    let wanted = start_below(if may_write { repairs::kept_from(source) } else { from });

    match wanted > from {
        true => start_below(remote.check(metadata, now, log, from..wanted)).min(wanted),
        false => wanted,
    }
}

/// Returns the local retention that is in force. A topic that uploads nothing more has none.
fn local_limits(
    metadata: &Metadata,
    log: LogId,
    wanted: Option<Purpose>,
    trusts_clock: bool,
) -> Retention {
    let config = metadata.topic_config(log.topic);
    if config.tiering.is_copy_disabled || wanted != Some(Purpose::Tier) {
        return Retention::default();
    }

    let keep = local_retention(config);
    Retention { age_ms: keep.age_ms.filter(|_| trusts_clock), ..keep }
}
