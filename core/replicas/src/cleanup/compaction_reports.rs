//! Reports of compacted logs: replicas tell the active controller how far they have compacted
//! ([`quipu_metadata::cluster::compaction_watermarks`]).

use quipu_metadata::Metadata;
use quipu_metadata::cluster::compaction_watermarks::CompactedLog;
use quipu_protocol::ids::{LogId, Offset};
use quipu_step::peer::message::ToController;

use crate::Replicas;

/// Returns the offset below which compaction may remove tombstones and markers.
pub(crate) fn removable_below(metadata: &Metadata, log: LogId) -> Offset {
    let image = metadata.image();
    let replicated =
        if metadata.is_alone() { Offset(i64::MAX) } else { image.compaction_watermark(log) };

    image.remote().log(log).map_or(replicated, |copy| copy.removable_below().min(replicated))
}

/// Reports those of `slice` that are compacted beyond their watermarks. This is repeated until
/// the watermarks rise.
pub(crate) fn report_compactions(metadata: &Metadata, replicas: &mut Replicas, slice: &[LogId]) {
    if metadata.is_alone() {
        return;
    }

    let reports: Vec<CompactedLog> =
        slice.iter().filter_map(|log| report_of(metadata, replicas, *log)).collect();
    if !reports.is_empty() {
        replicas.report_to_controller(ToController::Compacted(metadata.run(), reports));
    }
}

fn report_of(metadata: &Metadata, replicas: &Replicas, log: LogId) -> Option<CompactedLog> {
    let state =
        metadata.image().partition(log).filter(|state| state.isr.contains(&metadata.me()))?;
    let partition = replicas.partitions.get(&log).filter(|partition| !partition.is_offline())?;

    let below = partition.log.kept_compacted_below();
    let is_news = metadata.topic_config(log.topic).compacts
        && below > metadata.image().compaction_watermark(log);
    is_news.then_some(CompactedLog { log, epoch: state.leader_epoch, below })
}
