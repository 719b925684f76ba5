//! Reports of compacted logs: replicas tell the active controller how far they have compacted
//! ([`crate::cluster::compaction_watermarks`]).

use crate::broker::lifecycle::state::Lifecycle;
use crate::broker::metadata::state::Metadata;
use crate::broker::metadata_log::state::MetadataLog;
use crate::broker::partitions::logs::Logs;
use crate::broker::peers::to_controller;
use crate::broker::step_context::StepContext;
use crate::cluster::compaction_watermarks::CompactedLog;
use crate::cluster::features::FeatureLevel;
use crate::ids::{LogId, Offset};
use crate::peer::message::ToController;

/// Returns the offset below which compaction may remove tombstones and markers. While some
/// brokers have a release without watermarks, it removes none.
pub(crate) fn removable_below(metadata: &Metadata, log: LogId) -> Offset {
    let image = metadata.image();
    let replicated =
        if metadata.is_alone() { Offset(i64::MAX) } else { image.compaction_watermark(log) };

    image.remote().log(log).map_or(replicated, |copy| copy.removable_below().min(replicated))
}

/// Reports those of `slice` that are compacted beyond their watermarks. This is repeated until
/// the watermarks rise.
pub(crate) fn report_compactions(
    metadata: &Metadata,
    metadata_log: &MetadataLog,
    lifecycle: &Lifecycle,
    logs: &Logs,
    step: &mut StepContext,
    slice: &[LogId],
) {
    if metadata.image().level() < FeatureLevel::COMPACTION_WATERMARKS {
        return;
    }

    let reports: Vec<CompactedLog> =
        slice.iter().filter_map(|log| report_of(metadata, logs, *log)).collect();
    if !reports.is_empty() {
        to_controller::send(metadata_log, step, ToController::Compacted(lifecycle.run(), reports));
    }
}

fn report_of(metadata: &Metadata, logs: &Logs, log: LogId) -> Option<CompactedLog> {
    let state =
        metadata.image().partition(log).filter(|state| state.isr.contains(&metadata.me()))?;
    let partition = logs.partitions.get(&log).filter(|partition| partition.offline.is_none())?;

    let below = partition.log.kept_compacted_below();
    let is_news = metadata.topic_config(log.topic).compacts
        && below > metadata.image().compaction_watermark(log);
    is_news.then_some(CompactedLog { log, epoch: state.leader_epoch, below })
}
