//! This broker's reports to the balancer: the sizes of the logs that it leads, and how full its disks
//! are.

use crate::broker::metadata::state::Metadata;
use crate::broker::metadata_log::state::MetadataLog;
use crate::broker::partitions::log_dirs::LogDir;
use crate::broker::partitions::logs::Logs;
use crate::broker::partitions::stalled_moves;
use crate::broker::partitions::task_schedule::PeriodicTask;
use crate::broker::peers::to_controller;
use crate::broker::step_context::StepContext;
use crate::cluster::balancer::plan::DiskUsage;
use crate::cluster::features::FeatureLevel;
use crate::ids::LogId;
use crate::peer::message::TroubleReport;
use crate::peer::message::{ToController, UsageReport};
use crate::replica::Role;
use crate::storage::ops::StoreOp;
use crate::storage::placement::LogDirState;
use crate::time::Instant;

/// Begins a report, unless one is under way.
pub(crate) fn usage_asked(logs: &mut Logs, step: &mut StepContext, asked_at: Instant) {
    if !logs.is_ready() || logs.tasks.usage_asked_at.is_some() {
        return;
    }
    logs.tasks.usage_asked_at = Some(asked_at);
    logs.tasks.again(step.now.mono, PeriodicTask::UsageReport);

    // Only a round measures the free space, and other programs may fill an idle disk.
    if !logs.stall.is_stalled() {
        for (dir, _) in logs.dirs.online() {
            let lane = logs.lanes.layout.first_of(dir);
            logs.lanes.store_in(step, lane, StoreOp::Tidy { logs: Vec::new() });
        }
    }
}

fn disk_usage(logs: &Logs) -> DiskUsage {
    let mut usage = DiskUsage { used_bytes: 0, total_bytes: 0 };
    for (_, dir) in logs.dirs.online() {
        usage.used_bytes = usage.used_bytes.saturating_add(dir.total.saturating_sub(dir.free));
        usage.total_bytes = usage.total_bytes.saturating_add(dir.total);
    }
    usage
}

/// Sends the part of a report that is about these logs.
pub(crate) fn report(
    metadata: &Metadata,
    metadata_log: &MetadataLog,
    logs: &mut Logs,
    step: &mut StepContext,
    slice: &[LogId],
    is_last: bool,
) {
    let Some(asked_at) = logs.tasks.usage_asked_at else { return };
    if metadata.image().level() >= FeatureLevel::SAFEGUARDS
        && let Some(trouble) = trouble(metadata, logs, step.now.mono, slice, asked_at)
    {
        to_controller::send(metadata_log, step, ToController::Trouble(trouble));
    }

    let size = |log: &LogId| {
        let led = logs.partitions.get(log).filter(|it| matches!(it.role, Role::Leads(_)))?;
        Some((*log, led.log.segments().bytes()))
    };

    let sizes = slice.iter().filter_map(size).collect();
    let disk = is_last.then(|| disk_usage(logs));
    to_controller::send(
        metadata_log,
        step,
        ToController::Usage(UsageReport { asked_at, sizes, disk }),
    );

    logs.tasks.usage_asked_at.take_if(|_| is_last);
}

/// Returns what limits the moves of these logs, if anything does.
fn trouble(
    metadata: &Metadata,
    logs: &Logs,
    now: Instant,
    slice: &[LogId],
    asked_at: Instant,
) -> Option<TroubleReport> {
    let is_offline = |dir: &LogDir| matches!(dir.state, LogDirState::Offline(_));
    let has_offline_dir = logs.dirs.iter().any(|(_, dir)| is_offline(dir));
    let offline = slice.iter().copied().filter(|log| is_offline(logs.dir_of(*log))).collect();

    let stalled = |log: &LogId| {
        Some((*log, stalled_moves::stalled_replica(metadata, logs.partitions.get(log)?, now, 1)?))
    };
    let stalled: Vec<_> = slice.iter().filter_map(stalled).collect();

    let roomiest = logs.dirs.online().map(|(_, dir)| dir).max_by_key(|dir| dir.free);
    let roomiest = roomiest.filter(|dir| logs.dirs.are_several() && dir.total > 0).map(|dir| {
        DiskUsage { used_bytes: dir.total.saturating_sub(dir.free), total_bytes: dir.total }
    });

    (has_offline_dir || !stalled.is_empty() || roomiest.is_some()).then_some(TroubleReport {
        asked_at,
        has_offline_dir,
        offline,
        stalled,
        roomiest,
    })
}
