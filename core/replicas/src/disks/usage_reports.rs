//! This broker's reports to the balancer: the sizes of the logs that it leads, and how full its disks
//! are.

use std::time::Duration;

use quipu_base::balancer::plan::DiskUsage;
use quipu_lanes::log_dirs::LogDir;
use quipu_log::replica::Role;
use quipu_metadata::Metadata;
use quipu_protocol::ids::{BrokerId, LogId};
use quipu_protocol::time::Instant;
use quipu_step::peer::message::{ToController, TroubleReport, UsageReport};
use quipu_step::step_context::StepContext;
use quipu_storage::placement::LogDirState;

use crate::Replicas;
use crate::replica::Replica;
use crate::task_timers::PeriodicTask;

impl Replicas {
    /// Begins a report, unless one is under way.
    pub(crate) fn usage_asked(
        &mut self,
        metadata: &Metadata,
        step: &mut StepContext,
        asked_at: Instant,
    ) {
        if !metadata.is_ready() || self.tasks.usage_asked_at.is_some() {
            return;
        }
        self.tasks.usage_asked_at = Some(asked_at);
        self.tasks.again(step.now.mono, PeriodicTask::UsageReport);

        // Only a round measures the free space, and other programs may fill an idle disk.
        if !self.stall.is_stalled() {
            for (dir, _) in self.dirs.online() {
                self.lanes.probe(step, dir);
            }
        }
    }
}

fn disk_usage(replicas: &Replicas) -> DiskUsage {
    let mut usage = DiskUsage { used_bytes: 0, total_bytes: 0 };
    for (_, dir) in replicas.dirs.online() {
        usage.used_bytes = usage.used_bytes.saturating_add(dir.total.saturating_sub(dir.free));
        usage.total_bytes = usage.total_bytes.saturating_add(dir.total);
    }

    // The balancer must not make room a second time for the logs that have just moved away.
    let leaving = replicas.unassigned.keys().map(|log| replicas[*log].log.segments().bytes());
    DiskUsage { used_bytes: usage.used_bytes.saturating_sub(leaving.sum()), ..usage }
}

/// Sends the part of a report that is about these logs.
pub(crate) fn report(
    metadata: &Metadata,
    replicas: &mut Replicas,
    step: &mut StepContext,
    slice: &[LogId],
    is_last: bool,
) {
    let Some(asked_at) = replicas.tasks.usage_asked_at else { return };
    if let Some(trouble) = trouble(metadata, replicas, step.now.mono, slice, asked_at) {
        replicas.report_to_controller(ToController::Trouble(trouble));
    }

    let size = |log: &LogId| {
        let led = replicas.partitions.get(log).filter(|it| matches!(it.role, Role::Leads(_)))?;
        Some((*log, led.log.segments().bytes()))
    };

    let sizes = slice.iter().filter_map(size).collect();
    let disk = is_last.then(|| disk_usage(replicas));
    replicas.report_to_controller(ToController::Usage(UsageReport { asked_at, sizes, disk }));

    replicas.tasks.usage_asked_at.take_if(|_| is_last);
}

/// Returns what limits the moves of these logs, if anything does.
fn trouble(
    metadata: &Metadata,
    replicas: &Replicas,
    now: Instant,
    slice: &[LogId],
    asked_at: Instant,
) -> Option<TroubleReport> {
    let is_offline = |dir: &LogDir| matches!(dir.state, LogDirState::Offline(_));
    let has_offline_dir = replicas.has_offline_dir();
    let offline = slice.iter().copied().filter(|log| is_offline(replicas.dir_of(*log))).collect();

    let stalled = |log: &LogId| {
        Some((*log, stalled_replica(metadata, replicas.partitions.get(log)?, now, 1)?))
    };
    let stalled: Vec<_> = slice.iter().filter_map(stalled).collect();

    let roomiest = replicas.dirs.online().map(|(_, dir)| dir).max_by_key(|dir| dir.free);
    let roomiest = roomiest.filter(|dir| replicas.dirs.are_several() && dir.total > 0).map(|dir| {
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

/// Returns a replica that the reassignment of a partition led here waits for, and that has copied
/// nothing for `intervals` of the balancer.
pub(crate) fn stalled_replica(
    metadata: &Metadata,
    partition: &Replica,
    now: Instant,
    intervals: u32,
) -> Option<BrokerId> {
    let Role::Leads(leading) = &partition.role else { return None };
    let state = metadata.image().partition(partition.log.id()).filter(|it| it.is_reassigning())?;
    let interval =
        Duration::from_millis(metadata.config().cluster.balancer.interval_ms.unsigned_abs());

    let is_stalled = |id: &BrokerId| leading.stalled_for(now, *id) >= interval * intervals;
    state.target_replicas().into_iter().find(is_stalled)
}
