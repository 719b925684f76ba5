//! Downloads the segments of a partition into its new log.

use std::ops::Range;

use bytes::Bytes;
use quipu_base::topic_names::{GROUP_OFFSETS, SHARE_STATE};
use quipu_coordinators::coordinator::CoordinatorRecord;
use quipu_coordinators::group::OffsetClamp;
use quipu_coordinators::share::clamp::ProgressClamp;
use quipu_protocol::ids::{LogId, Offset};
use quipu_protocol::record::Batch;
use quipu_protocol::record::build::BatchBuilder;
use quipu_protocol::record::control::Outcome;
use quipu_protocol::time::Timestamp;
use quipu_storage::remote::damaged::{Remains, is_foreign};
use quipu_storage::remote::object::{RemoteObject, download};
use quipu_storage::remote::store::{ObjectStore, RemoteError, RemoteResult};

use crate::restore::error::RestoreError;
use crate::restore::journal::{self, Ending, Entry};
use crate::restore::log_writer::LogWriter;
use crate::restore::lost_markers::Outcomes;
use crate::restore::report::LostRange;
use crate::restore::source::Source;
use crate::restore::target::Target;

/// The most segments that are downloaded together, and the bytes after which no further one is.
const SEGMENTS_AT_ONCE: usize = 32;
pub(super) const BYTES_AT_ONCE: u64 = 128 << 20;
/// The most lowered offsets in one batch.
const CORRECTIONS_A_BATCH: usize = 1_000;

/// Why offsets are lost that no segment has.
pub(super) const NO_OBJECT: &str =
    "no object has them: they were damaged or deleted before their upload, or their object is gone";

/// A log that is being restored.
pub(super) struct LogCopy<'a> {
    writer: LogWriter,
    target: &'a mut dyn Target,
    /// The offsets that cannot be read, which get no records.
    lost: Vec<LostRange>,
    outcomes: Outcomes,
    clamp: Clamp,
    now: Timestamp,
}

/// The progress of groups, if the log stores that.
enum Clamp {
    None,
    Groups(OffsetClamp),
    ShareGroups(ProgressClamp),
}

/// The ends of all restored logs.
pub(super) trait Ends {
    fn of(&self, log: LogId) -> Option<Offset>;
    fn of_named(&self, topic: &str, partition: i32) -> Option<Offset>;
}

impl<'a> LogCopy<'a> {
    /// `lost` is what an interrupted restore has noted of the log.
    pub(super) fn new(
        name: &str,
        writer: LogWriter,
        target: &'a mut dyn Target,
        mut lost: Vec<LostRange>,
        now: Timestamp,
    ) -> LogCopy<'a> {
        let clamp = match name {
            GROUP_OFFSETS => Clamp::Groups(OffsetClamp::default()),
            SHARE_STATE => Clamp::ShareGroups(ProgressClamp::default()),
            _ => Clamp::None,
        };
        lost.retain(|lost| lost.offsets.start < writer.end());

        LogCopy { writer, target, lost, outcomes: Outcomes::default(), clamp, now }
    }

    /// Writes all records. `progress` gets the bytes of each segment.
    pub(super) fn download(
        &mut self,
        source: &mut Source<'_>,
        progress: &mut dyn FnMut(u64),
    ) -> Result<(), RestoreError> {
        let end = self.writer.offsets.end;
        let mut next = self.first_offset();

        'segments: while next < end {
            next = self.skip_deleted(source, next)?;
            let objects = self.next_objects(source, next);
            if objects.is_empty() {
                return self.lose(next..end, RemoteError::Unavailable(NO_OBJECT.into()));
            }

            for (object, bytes) in objects.iter().zip(download(source.store, &objects)) {
                if matches!(bytes, Err(RemoteError::Missing(_))) && source.is_replaced(object)? {
                    continue 'segments;
                }

                self.lose(
                    next..object.segment.id.base,
                    RemoteError::Unavailable(NO_OBJECT.into()),
                )?;
                self.copy(source.store, object, bytes, next)?;
                next = object.segment.end.min(end);
                progress(object.segment.bytes.into());
            }
        }
        Ok(())
    }

    /// Ends the log at its last offset, aborts the open transactions, and lowers the progress of groups.
    /// `noted` is how an interrupted restore was about to end it.
    pub(super) fn finish(
        mut self,
        ends: &dyn Ends,
        noted: Option<Ending>,
    ) -> Result<(Ending, Vec<LostRange>), RestoreError> {
        let Range { start, end } = self.writer.offsets;
        self.end_lost_transactions(end, &[]);
        self.writer.skip_to(end, self.now);

        let open = self.writer.open_transactions();
        let corrections = self.corrections(ends);
        let ending = noted.unwrap_or_else(|| Ending {
            start: start.min(end),
            aborted: open.iter().map(|(_, first_offset)| *first_offset).collect(),
            lowered_offsets: corrections.len(),
        });
        journal::note(self.target, &Entry::Ending(self.writer.id(), ending.clone()))?;

        for (producer, _) in open {
            self.writer.end_transaction(producer, Outcome::Abort, self.now);
        }
        for some in corrections.chunks(CORRECTIONS_A_BATCH) {
            let records: Vec<_> =
                some.iter().map(|it| (Some(it.key.clone()), it.value.clone())).collect();
            self.writer.append_own(BatchBuilder::plain(self.now, &records), self.now);
        }

        self.writer.close(self.target, ending.start)?;
        Ok((ending, self.lost))
    }

    /// An interrupted restore goes on with the last segment that it has read, for its index. The
    /// progress of groups needs all records.
    fn first_offset(&self) -> Offset {
        let Range { start, end } = self.writer.offsets;

        match self.clamp {
            Clamp::None if self.writer.end() >= end => end,
            Clamp::None => start.max(self.writer.end() + -1),
            Clamp::Groups(_) | Clamp::ShareGroups(_) => start,
        }
    }

    /// Returns the next offset that the cluster has not deleted since the restore began.
    fn skip_deleted(&mut self, source: &Source<'_>, next: Offset) -> Result<Offset, RestoreError> {
        let start = source.log(self.writer.id()).map_or(next, |remote| remote.start);
        let start = start.clamp(next, self.writer.offsets.end);

        if self.writer.has_begun {
            let why = RemoteError::Unavailable("the cluster has deleted them meanwhile".into());
            self.lose(next..start, why)?;
        } else if self.lost.is_empty() {
            self.writer.offsets.start = start;
        }
        Ok(start)
    }

    fn next_objects(&self, source: &Source<'_>, next: Offset) -> Vec<RemoteObject> {
        let log = self.writer.id();
        let segments = source.log(log).into_iter().flat_map(|remote| remote.segments.after(next));
        let mut bytes = 0;

        let needed = segments.take_while(|segment| {
            let has_room = bytes < source.bytes_at_once;
            bytes += u64::from(segment.bytes);
            has_room && segment.id.base.max(next) < self.writer.offsets.end
        });
        needed.take(SEGMENTS_AT_ONCE).map(|segment| source.object(log, segment)).collect()
    }

    /// Writes what is intact of a segment, from an offset on.
    fn copy(
        &mut self,
        store: &dyn ObjectStore,
        object: &RemoteObject,
        bytes: RemoteResult<Bytes>,
        from: Offset,
    ) -> Result<(), RestoreError> {
        let segment = object.segment;
        let remains = match bytes.clone().and_then(|bytes| object.check_whole(&bytes)) {
            Ok(whole) => {
                Remains { index: Some(whole.index), batches: whole.batches, lost: Vec::new() }
            }
            Err(why) if why.is_of_object() => {
                let is_own = bytes.is_ok() && !is_foreign(store, object)?;
                let remains =
                    Remains::of(object, &bytes.ok().filter(|_| is_own).unwrap_or_default());
                let why = remains.explain(why);

                for lost in &remains.lost {
                    self.lose(lost.start.max(from)..lost.end, why.clone())?;
                }
                remains
            }
            Err(error) => return Err(error.into()),
        };
        remains.index.iter().for_each(|index| self.outcomes.read(index, self.writer.end()));

        // A marker beyond the end of the restored log ends no transaction in it.
        let end = self.writer.offsets.end;
        let batches = &remains.batches;
        let batches = &batches[..batches.partition_point(|it| it.header().last_offset() < end)];

        for (place, batch) in batches.iter().enumerate() {
            let header = batch.header();
            if header.last_offset() < from {
                continue;
            }

            self.end_lost_transactions(header.base_offset, &batches[place..]);
            self.writer.copy(batch, segment.uploaded_at);
            self.clamp.read(batch);
            if remains.index.is_some() {
                self.outcomes.indexed(header.next_offset());
            }
        }
        self.writer.flush(self.target, segment.uploaded_at)
    }

    /// Notes offsets that get no records, unless the log is beyond them already.
    fn lose(&mut self, offsets: Range<Offset>, why: RemoteError) -> Result<(), RestoreError> {
        let noted = self.lost.last().map(|last| last.offsets.end).unwrap_or_default();
        let start = offsets.start.max(self.writer.end()).max(noted);
        let lost = LostRange { offsets: start..offsets.end.min(self.writer.offsets.end), why };

        if !lost.offsets.is_empty() {
            journal::note(self.target, &Entry::Lost(self.writer.id(), lost.clone()))?;
            self.lost.push(lost);
        }
        Ok(())
    }

    /// Ends the open transactions whose markers may be among the lost offsets before this one.
    fn end_lost_transactions(&mut self, next: Offset, following: &[Batch]) {
        let gap = self.writer.end()..next;
        let overlaps =
            |lost: &LostRange| lost.offsets.start < gap.end && lost.offsets.end > gap.start;
        if gap.is_empty() || !self.lost.iter().rev().any(overlaps) {
            return;
        }

        let markers = self.outcomes.markers(gap, &self.writer.open_transactions(), following);
        for (offset, (producer, outcome)) in markers {
            self.writer.skip_to(offset, self.now);

            let marker = self.writer.end_transaction(producer, outcome, self.now);
            self.clamp.read(&marker);
        }
    }

    fn corrections(&mut self, ends: &dyn Ends) -> Vec<CoordinatorRecord> {
        match std::mem::replace(&mut self.clamp, Clamp::None) {
            Clamp::None => Vec::new(),
            Clamp::Groups(clamp) => clamp.corrections(|topic, index| ends.of_named(topic, index)),
            Clamp::ShareGroups(clamp) => clamp.corrections(self.now, |log| ends.of(log)),
        }
    }
}

impl Clamp {
    fn read(&mut self, batch: &Batch) {
        match self {
            Clamp::None => {}
            Clamp::Groups(clamp) => clamp.read(batch),
            Clamp::ShareGroups(clamp) => clamp.read(batch),
        }
    }
}
