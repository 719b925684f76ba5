//! Writes the batches of a partition's objects into a new log, with their offsets.

use std::ops::Range;

use bytes::Bytes;

use crate::cluster::image::Topic;
use crate::cluster::topic_names::GROUP_OFFSETS;
use crate::config::{BrokerConfig, TopicConfig};
use crate::group::OffsetClamp;
use crate::ids::{LeaderEpoch, LogId, Offset};
use crate::log::Log;
use crate::log::roll_and_retention::RollParams;
use crate::log::tail::TailSpace;
use crate::record::Batch;
use crate::record::build::BatchBuilder;
use crate::record::control::{Marker, Outcome};
use crate::restore::error::RestoreError;
use crate::restore::report::LostRange;
use crate::restore::source::Source;
use crate::restore::target::{self, Target};
use crate::storage::ops::StoreOp;
use crate::storage::remote::object::RemoteObject;
use crate::storage::remote::store::{ObjectRange, RemoteError, RemoteResult};
use crate::time::Timestamp;

/// The most objects that are downloaded together, and the bytes after which no further one is.
const OBJECTS_AT_ONCE: usize = 32;
const BYTES_AT_ONCE: u64 = 128 << 20;
/// How long a producer without batches is remembered, in milliseconds, as by default.
const PRODUCER_KEPT_MS: i64 = 86_400_000;
/// The most offsets of one batch without records.
const MOST_SKIPPED: i64 = 1 << 30;
/// The most lowered offsets in one batch.
const CORRECTIONS_A_BATCH: usize = 1_000;

/// A log that is being restored.
pub(super) struct LogCopy {
    log: Log,
    /// The offsets to restore.
    offsets: Range<Offset>,
    has_begun: bool,
    roll: RollParams,
    space: TailSpace,
    /// The operations that have not run yet.
    ops: Vec<StoreOp>,
    /// The groups' offsets, if the log stores them.
    groups: Option<OffsetClamp>,
    now: Timestamp,
}

/// How a restored log has come out.
pub(super) struct Ending {
    pub(super) start: Offset,
    /// The first offsets of the transactions that were open at its end.
    pub(super) aborted: Vec<Offset>,
    pub(super) lowered_offsets: usize,
}

impl LogCopy {
    pub(super) fn new(
        topic: &Topic,
        log: LogId,
        offsets: Range<Offset>,
        now: Timestamp,
    ) -> LogCopy {
        let config = TopicConfig::resolve(&BrokerConfig::default(), &topic.configs);

        LogCopy {
            log: Log::empty(log),
            offsets,
            has_begun: false,
            roll: RollParams { bytes: config.segment_bytes.into(), age_ms: config.segment_ms },
            space: TailSpace::new(usize::MAX),
            ops: vec![target::create(log, &topic.name, config.index_interval_bytes)],
            groups: (topic.name == GROUP_OFFSETS).then(OffsetClamp::default),
            now,
        }
    }

    /// Writes all records. Returns the offsets that cannot be read, which get no records.
    pub(super) fn download(
        &mut self,
        source: &mut Source<'_>,
        target: &mut dyn Target,
        progress: &mut dyn FnMut(u64),
    ) -> Result<Vec<LostRange>, RestoreError> {
        let mut lost = Vec::new();
        let mut next = self.offsets.start;

        'objects: while next < self.offsets.end {
            let objects = self.next_objects(source, next);
            let wanted: Vec<ObjectRange> = objects.iter().map(|it| (it.key(), None)).collect();

            if let Some(deleted) = self.deleted_meanwhile(source, next) {
                next = deleted.offsets.end;
                lost.extend(self.has_begun.then_some(deleted));
                self.offsets.start = if self.has_begun { self.offsets.start } else { next };
                continue;
            }
            if objects.is_empty() {
                break;
            }

            for (object, bytes) in objects.iter().zip(source.store.get_all(&wanted)) {
                let end = object.segment.end.min(self.offsets.end);

                match bytes.and_then(|bytes| batches_of(object, &bytes)) {
                    Ok(batches) => self.append_all(&batches, next, object.segment.uploaded_at),
                    Err(RemoteError::Missing(_)) if source.is_replaced(object)? => {
                        continue 'objects;
                    }
                    Err(why @ (RemoteError::Missing(_) | RemoteError::Damaged { .. })) => {
                        lost.push(LostRange { offsets: next..end, why })
                    }
                    Err(error) => return Err(error.into()),
                }

                next = end;
                self.flush(target)?;
                progress(object.segment.bytes.into());
            }
        }
        Ok(lost)
    }

    /// Ends the log at its last offset, aborts the open transactions, and lowers the offsets of
    /// groups to `end_of` their topic and partition.
    pub(super) fn finish(
        mut self,
        target: &mut dyn Target,
        end_of: impl Fn(&str, i32) -> Option<Offset>,
    ) -> Result<Ending, RestoreError> {
        self.skip_to(self.offsets.end, self.now);

        let producers = self.log.producers();
        let open: Vec<_> = producers.transactions().open().collect();
        for (producer_id, _) in &open {
            let marker = Marker {
                producer_id: *producer_id,
                producer_epoch: self.log.producers().newest_epoch(*producer_id).unwrap_or(0),
                coordinator_epoch: 0,
                outcome: Outcome::Abort,
                ends: None,
            };
            self.append_own(self.log.marker(marker, self.now));
        }

        let corrections = self.groups.take().map(|it| it.corrections(end_of)).unwrap_or_default();
        for some in corrections.chunks(CORRECTIONS_A_BATCH) {
            let records: Vec<_> =
                some.iter().map(|it| (Some(it.key.clone()), it.value.clone())).collect();
            self.append_own(BatchBuilder::plain(self.now, &records));
        }

        let log = self.log.id();
        let start = self.offsets.start.min(self.offsets.end);
        let table = self.log.producers().clone();
        self.ops.push(StoreOp::Producers { log, at: self.log.end(), table });
        self.ops.extend((self.log.start() < start).then_some(StoreOp::Trim { log, start }));
        self.flush(target)?;

        let aborted = open.iter().map(|(_, began)| began.first_offset).collect();
        Ok(Ending { start, aborted, lowered_offsets: corrections.len() })
    }

    fn next_objects(&self, source: &Source<'_>, next: Offset) -> Vec<RemoteObject> {
        let log = self.log.id();
        let segments = source.log(log).into_iter().flat_map(|remote| remote.segments.after(next));
        let mut bytes = 0;

        let needed = segments.take_while(|segment| {
            let has_room = bytes < BYTES_AT_ONCE;
            bytes += u64::from(segment.bytes);
            has_room && segment.id.base < self.offsets.end
        });
        needed.take(OBJECTS_AT_ONCE).map(|segment| source.object(log, segment)).collect()
    }

    /// Returns the offsets from `next` on that the cluster has deleted since the restore began.
    fn deleted_meanwhile(&self, source: &Source<'_>, next: Offset) -> Option<LostRange> {
        let start = source.log(self.log.id()).map_or(self.offsets.end, |remote| remote.start);
        let why = RemoteError::Unavailable("the cluster has deleted them meanwhile".into());

        (next < start).then(|| LostRange { offsets: next..start.min(self.offsets.end), why })
    }

    fn append_all(&mut self, batches: &[Batch], from: Offset, at: Timestamp) {
        let below = self.offsets.end;
        let is_wanted = |batch: &&Batch| (from..below).contains(&batch.header().last_offset());

        for batch in batches.iter().filter(is_wanted) {
            let header = batch.header();
            self.begin_at(header.base_offset);

            // A gap of compaction is copied as it is. Any other would count as damage.
            if !header.follows(self.log.end(), self.last_epoch()) {
                self.skip_to(header.base_offset, at);
            }
            self.append(batch, at);
        }
        self.log.expire_producers(Timestamp(at.0.saturating_sub(PRODUCER_KEPT_MS)));
    }

    /// Starts the log at its first offset, or at the batch that contains it.
    fn begin_at(&mut self, first_batch: Offset) {
        let at = self.offsets.start.min(first_batch);

        if !std::mem::replace(&mut self.has_begun, true) && at > Offset(0) {
            self.log.restart(at, None, &mut self.space);
            self.ops.push(StoreOp::Restart { log: self.log.id(), at, epoch: None });
        }
    }

    fn skip_to(&mut self, offset: Offset, at: Timestamp) {
        self.begin_at(offset);

        while self.log.end() < offset {
            let to = offset.min(self.log.end() + MOST_SKIPPED);
            self.append(&Batch::filler(self.log.end(), to, self.last_epoch()), at);
        }
    }

    fn append_own(&mut self, mut batch: Batch) {
        batch.stamp(self.log.end(), self.last_epoch());
        self.append(&batch, self.now);
    }

    /// A batch that does not follow the log is one that an overlapping object has had already.
    fn append(&mut self, batch: &Batch, at: Timestamp) {
        let Ok(appended) = self.log.follow(batch, self.roll, at, &mut self.space) else { return };
        self.groups.iter_mut().for_each(|groups| groups.read(batch));

        match self.ops.last_mut() {
            Some(StoreOp::Append { batches, .. }) if !appended.roll => batches.push(batch.clone()),
            _ => {
                let log = self.log.id();
                let roll = appended.roll;
                self.ops.push(StoreOp::Append { log, batches: vec![batch.clone()], roll });
            }
        }
    }

    fn last_epoch(&self) -> LeaderEpoch {
        self.log.epochs().last().map_or(LeaderEpoch(0), |last| last.epoch)
    }

    fn flush(&mut self, target: &mut dyn Target) -> Result<(), RestoreError> {
        target.run(std::mem::take(&mut self.ops))?;

        let end = self.log.end();
        self.log.flushed_to(end);
        self.log.raise_high(end);
        self.log.clear_tail(&mut self.space);
        Ok(())
    }
}

/// Checks a whole object, and returns its batches.
fn batches_of(object: &RemoteObject, bytes: &Bytes) -> RemoteResult<Vec<Batch>> {
    let part = |range: Range<u64>| {
        let within = |position: u64| (position as usize).min(bytes.len());
        bytes.slice(within(range.start)..within(range.end))
    };

    let mut batches = Vec::new();
    for entry in &object.check_index(&part(object.segment.index_range()))?.blocks {
        batches.extend(object.check_block(entry, part(entry.range()))?.batches);
    }
    Ok(batches)
}
