//! The log cleaner of a broker: it works beside the rounds of writes, and its steps take as long as
//! reads.

use std::collections::BTreeSet;

use bytes::Bytes;
use quipu_protocol::record::{Batch, Records};
use quipu_step::interface::Input;
use quipu_storage::compaction::progress::{CleanerOrder, Progress};
use quipu_storage::ops::CleanedSegment;

use super::{Around, Server};
use crate::disk::SimDisk;
use crate::history::COMPACTED;
use crate::world::event::{Event, ServerEvent};
use crate::world::event_queue::EventQueue;
use crate::world::log_directory::log_of;

/// The additional time that a slow cleaner takes.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct CleanerDelays {
    /// For each step.
    pub(crate) step_ms: u64,
    /// For handing over a segment that merges several.
    pub(crate) merge_ms: u64,
}

impl Server {
    pub(super) fn plan_cleaning(&mut self, queue: &mut EventQueue<Event>, order: CleanerOrder) {
        let Some(process) = &mut self.process else { return };
        assert!(process.cleaning.replace(order).is_none(), "the cleaner does one step at a time");
        let takes = self.disk_speed.read_us / 2 + self.rng.below(self.disk_speed.read_us);
        self.plan(queue, takes + self.cleaner_delays.step_ms * 1000, ServerEvent::Cleaned);
    }

    /// Lets the cleaner do a step beside the rounds of writes, or hand over the result of its last
    /// one.
    pub(super) fn cleaned(&mut self, around: &mut Around<'_>) {
        let Some(process) = &mut self.process else { return };
        if let Some(progress) = process.merged.take() {
            return self.step(around, [Input::Cleaned { result: Ok(progress) }]);
        }

        let Some(order) = process.cleaning.take() else { return };
        self.disk.set_clock(self.clock.at(around.queue.now()).wall);
        let result = process.cleaner.run(order);
        if let Ok(Progress::Cleaned { segment, .. }) = &result {
            self.compacted_at = around.queue.now();

            for record in left_out(&self.disk, segment).unwrap_or_default() {
                self.cleaned_at.entry(record).or_insert(self.compacted_at);
            }
        }
        if self.disk.is_down() {
            return;
        }

        let merges =
            matches!(&result, Ok(Progress::Cleaned { segment, .. }) if segment.replaces.len() > 1);
        if merges && self.cleaner_delays.merge_ms > 0 {
            process.merged = result.ok();
            self.plan(around.queue, self.cleaner_delays.merge_ms * 1000, ServerEvent::Cleaned);
        } else {
            self.step(around, [Input::Cleaned { result }]);
        }
    }
}

/// Returns the partition and the offset of each record that a new segment lacks, if it is of the
/// compacted topic.
fn left_out(disk: &SimDisk, segment: &CleanedSegment) -> Option<Vec<(i32, i64)>> {
    let name = format!("/{:020}.{}.cleaned", segment.span.base.0, segment.generation);
    let files = disk.paths_in(|dir| dir.starts_with(COMPACTED));
    let path = files.into_keys().find(|path| path.ends_with(&name))?;
    let log = log_of(path.strip_suffix(&name)?)?;
    if !path.starts_with(&format!("{COMPACTED}-{}-", log.partition)) {
        return None;
    }

    let mut bytes = Bytes::from(disk.contents(&path)?);
    let mut kept = BTreeSet::new();
    while let Ok(batch) = Batch::take(&mut bytes) {
        kept.extend(
            Records::read_all(&batch, usize::MAX).ok()?.iter().map(|record| record.offset.0),
        );
    }

    let offsets = (segment.span.base.0..segment.end.0).filter(|offset| !kept.contains(offset));
    Some(offsets.map(|offset| (log.partition, offset)).collect())
}
