//! The leader of a partition brings its remote log in line with the configs and the retention.

use crate::broker::log_line::Subject;
use crate::broker::metadata::state::Metadata;
use crate::broker::partitions::replica_type::Replica;
use crate::broker::parts::Parts;
use crate::broker::remote::state::LedLog;
use crate::broker::remote::upload_plan::{Source, local_retention};
use crate::broker::remote::{purpose, repairs, retention};
use crate::broker::step_context::StepContext;
use crate::cluster::remote::changes::RemoteProposal;
use crate::cluster::remote::remote_log::{Purpose, RemoteChange, RemoteLog};
use crate::config::remote::checked_since;
use crate::ids::{LogId, Offset};
use crate::log::roll_and_retention::Retention;
use crate::replica::Role;
use crate::time::Timestamp;

/// Does what is due for a partition: proposes changes, trims the local log, and queues an upload.
pub(super) fn visit(parts: &mut Parts, step: &mut StepContext, log: LogId) {
    let Parts { metadata, lifecycle, logs, remote, .. } = parts;

    remote.proposals.settle(metadata, log);
    let wanted = purpose::wanted(metadata, log);
    let current = metadata.image().remote().log(log);
    let replica = logs.usable(metadata, log).ok().filter(|_| wanted.is_some() || current.is_some());

    let is_behind = replica.zip(current).is_some_and(|(it, all)| all.is_lacking_in(&it.log));
    remote.problems.set_behind(step, log, replica.filter(|_| is_behind));
    let Some(replica) = replica else {
        remote.led.remove(&log);
        return;
    };

    let now = step.now.wall;
    let trusts_clock = lifecycle.clock_is_trusted(metadata, step.now);
    let led = remote.led.entry(log).or_default();
    let seen = metadata.position().0;
    let propose = |change| RemoteProposal { log, epoch: replica.epoch, seen, change };

    if let Some(source) = Source::of(metadata, &replica.log) {
        repairs::review(led, replica.epoch, &source);
    }
    if !remote.proposals.others.contains_key(&log)
        && let Some(change) = next_change(metadata, replica, wanted, led, now)
    {
        remote.proposals.add(metadata, propose(change));
    }
    let Some(current) = current else { return };

    let start = due_start(metadata, replica, current, now, trusts_clock).max(led.delete_to);
    if !is_behind && !remote.proposals.starts.contains_key(&log) {
        remote.proposals.add(metadata, propose(RemoteChange::RaiseStart(start, now)));
    }
    if !std::mem::replace(&mut led.is_queued, true) {
        remote.uploads.queue.push_back(log);
    }

    if current.purpose == Purpose::Tier {
        // Until the survey, the disk may have the only copy of records that the metadata calls uploaded.
        let wanted = wanted.filter(|_| is_behind || led.is_sound(replica.epoch));
        let keep = local_limits(metadata, log, wanted, trusts_clock);
        let to = retention::local_start(current, &replica.log, keep, now);

        if to > replica.log.start() {
            step.info(Subject::replica(replica).line(format!(
                "{}-{}: the local log now starts at offset {to}, and the partition at {}",
                replica.topic, log.partition, current.start
            )));
            logs.trim(step, log, to);
        }

        // DeleteRecords waits for the start in the metadata.
        logs.touched.insert(log);
    }
}

/// Returns the change that gives a remote log its purpose, or that begins to rewrite it.
fn next_change(
    metadata: &Metadata,
    replica: &Replica,
    wanted: Option<Purpose>,
    led: &LedLog,
    now: Timestamp,
) -> Option<RemoteChange> {
    let local = &replica.log;
    let current = metadata.image().remote().log(local.id());
    let config = metadata.topic_config(local.id().topic);

    if let Some(source) = Source::of(metadata, local).filter(|it| Some(it.remote.purpose) == wanted)
    {
        let interval_ms = metadata.config().remote.upload_interval_ms.unwrap_or(0);
        let expired = Timestamp(now.0.saturating_sub(config.delete_retention_ms));
        let deleted_until = expired.min(checked_since(now, interval_ms));

        let is_due = source.needs_rewrite() || repairs::needs_rewrite(led, replica.epoch, &source);
        return (is_due && !led.is_uploading).then_some(RemoteChange::Rewrite(deleted_until));
    }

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
    replica: &Replica,
    remote: &RemoteLog,
    now: Timestamp,
    trusts_clock: bool,
) -> Offset {
    let config = metadata.topic_config(replica.log.id().topic);

    match remote.purpose {
        Purpose::Copy => replica.log.start(),
        Purpose::Tier if !config.deletes => remote.start,
        Purpose::Tier => {
            let keep = metadata.retention(replica.log.id().topic, trusts_clock);
            retention::total_start(remote, &replica.log, keep, now)
        }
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
        return Retention { age_ms: None, bytes: None };
    }

    let keep = local_retention(config);
    Retention { age_ms: keep.age_ms.filter(|_| trusts_clock), ..keep }
}
