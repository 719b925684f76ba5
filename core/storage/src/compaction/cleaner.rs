//! The cleaner: compacts one log at a time, in steps that read and write little (Kafka:
//! `Cleaner.doClean`).

use std::collections::VecDeque;
use std::sync::Arc;

use quipu_protocol::ids::Offset;
use quipu_protocol::record::filter::Unpacked;
use quipu_protocol::record::{Batch, RecordError};

use crate::compaction::key_offsets::KeyOffsets;
use crate::compaction::progress::{CleanerError, CleanerOrder, Compaction, Progress, Summary};
use crate::compaction::record_filter::{Aborted, RecordFilter};
use crate::compaction::room::Room;
use crate::compaction::segment_source::{Position, Source};
use crate::compaction::segment_writer::SegmentWriter;
use crate::disk::Disk;
use crate::locks::read;
use crate::ops::CleanedSegment;
use crate::reader::batches::Reader;
use crate::segment::file_cache::SegmentKey;
use crate::segment::log_state::SegmentView;
use crate::segment::shared_logs::SharedLogs;

/// Compacts the logs of one directory, one at a time. It works beside the lane, from any thread.
pub struct Cleaner<D: Disk> {
    shared: SharedLogs<D>,
    /// The number of the next file.
    next: u64,
    job: Option<Job<D>>,
}

/// A compaction under way.
struct Job<D: Disk> {
    order: Compaction,
    sources: Vec<Source>,
    summary: Summary,
    phase: Phase<D>,
}

enum Phase<D: Disk> {
    /// Reading the keys of the new records.
    Keys { keys: KeyOffsets, source: usize, at: Option<Position>, aborted: Aborted },
    /// Writing the segments again.
    Segments { filter: Box<RecordFilter>, groups: VecDeque<Vec<Source>>, open: Option<Open<D>> },
}

/// A group of segments that is being written to a new one.
struct Open<D: Disk> {
    group: Vec<Source>,
    source: usize,
    at: Position,
    aborted: Aborted,
    writer: SegmentWriter<D>,
}

impl<D: Disk> Cleaner<D> {
    pub(crate) fn new(shared: SharedLogs<D>, next: u64) -> Cleaner<D> {
        Cleaner { shared, next, job: None }
    }

    /// Does one step of a compaction. After [`Progress::Done`] and after an error, the next order
    /// must begin another one.
    ///
    /// # Errors
    /// See [`CleanerError`].
    pub fn run(&mut self, order: CleanerOrder) -> Result<Progress, CleanerError> {
        if let CleanerOrder::Begin(compaction) = order {
            self.begin(*compaction);
        }

        let Some(mut job) = self.job.take() else { return Err(CleanerError::Changed) };
        let result = job.step(&self.shared, &mut self.next);
        match &result {
            Ok(Progress::Done(_)) => {}
            Ok(_) => self.job = Some(job),
            Err(_) => job.discard(),
        }

        result
    }

    /// Begins to compact a log. A compaction that was not finished is given up.
    fn begin(&mut self, order: Compaction) {
        if let Some(mut job) = self.job.take() {
            job.discard();
        }

        let state = self.shared.log(order.log);
        let sources =
            state.map(|state| Source::all(&state, order.log, order.below)).unwrap_or_default();
        let source = sources.partition_point(|source| source.end <= order.from);
        let keys = KeyOffsets::new(order.keys_bytes);
        let phase = Phase::Keys { keys, source, at: None, aborted: Aborted::default() };

        self.job = Some(Job { order, sources, summary: Summary::default(), phase });
    }
}

impl<D: Disk> Job<D> {
    fn step(&mut self, shared: &SharedLogs<D>, next: &mut u64) -> Result<Progress, CleanerError> {
        let state = shared.log(self.order.log).ok_or(CleanerError::Changed)?;
        if self.sources.is_empty() || read(&state).offline.is_some() {
            return Err(CleanerError::Changed);
        }

        match &mut self.phase {
            Phase::Keys { .. } => self.read_keys(shared),
            Phase::Segments { open: None, groups, .. } => match groups.pop_front() {
                Some(group) => self.open(shared, group, next),
                None => Ok(Progress::Done(self.summary)),
            },
            Phase::Segments { .. } => self.write(shared),
        }
    }

    /// Reads the keys of some more new records.
    fn read_keys(&mut self, shared: &SharedLogs<D>) -> Result<Progress, CleanerError> {
        let Phase::Keys { keys, source, at, aborted } = &mut self.phase else {
            unreachable!("called in this phase only")
        };
        let Some(from) = self.sources.get(*source).filter(|_| !keys.is_full()) else {
            let all = self.sources.last().map_or(self.order.from, |last| last.end);
            let to = at.map_or(all, |at| at.next);
            self.begin_segments(to);
            return Ok(Progress::More { bytes: 0 });
        };

        let mut position = match at {
            Some(position) => *position,
            None => {
                *aborted = aborted_in(shared, from)?;
                from.begin()
            }
        };

        let before = position.byte;
        for batch in from.read(shared, &mut position, self.order.step_bytes)? {
            if batch.header().next_offset() > self.order.from && !aborted.has(batch.header()) {
                note_keys(keys, &batch).map_err(|why| unreadable(&from.view, &batch, &why))?;
            }
            if keys.is_full() {
                position.next = batch.header().next_offset();
                break;
            }
        }

        let bytes = (position.byte - before) as usize;
        let is_done = position.next >= from.end && !keys.is_full();
        *at = (!is_done).then_some(position);
        *source += usize::from(is_done);
        Ok(Progress::More { bytes })
    }

    /// Begins to write the segments below `to` again.
    fn begin_segments(&mut self, to: Offset) {
        let idle = Phase::Keys {
            keys: KeyOffsets::new(0),
            source: 0,
            at: None,
            aborted: Aborted::default(),
        };
        let Phase::Keys { keys, .. } = std::mem::replace(&mut self.phase, idle) else {
            unreachable!("the keys are read once")
        };

        self.summary.to = to;
        let touched = self.sources.iter().take_while(|source| source.view.span.base < to);
        let groups = groups(touched, self.order.segment_bytes);
        let filter = Box::new(RecordFilter::new(&self.order, keys, to));
        self.phase = Phase::Segments { filter, groups, open: None };
    }

    fn open(
        &mut self,
        shared: &SharedLogs<D>,
        group: Vec<Source>,
        next: &mut u64,
    ) -> Result<Progress, CleanerError> {
        let first = &group[0];
        let key = SegmentKey { generation: *next, ..first.view.key };
        *next += 2;

        let dir = Arc::clone(&first.view.dir);
        let interval = first.view.interval;
        let room = Room::measure(&shared.disk, self.order.reserve_bytes)?;
        let writer = SegmentWriter::new(shared.disk.clone(), dir, key, interval, room);
        let at = first.begin();
        let aborted = aborted_in(shared, first)?;
        let Phase::Segments { open, .. } = &mut self.phase else {
            unreachable!("the caller is in this phase")
        };

        *open = Some(Open { group, source: 0, at, aborted, writer });
        Ok(Progress::More { bytes: 0 })
    }

    /// Writes what stays of some more batches.
    fn write(&mut self, shared: &SharedLogs<D>) -> Result<Progress, CleanerError> {
        let Phase::Segments { filter, open, .. } = &mut self.phase else {
            unreachable!("called in this phase only")
        };
        let group = open.as_mut().expect("called with an open group only");
        group.writer.yield_to_producers()?;

        let source = &group.group[group.source];
        let before = group.at.byte;
        for batch in source.read(shared, &mut group.at, self.order.step_bytes)? {
            let rest = filter.apply(&batch, &group.aborted);
            let rest = rest.map_err(|why| unreadable(&source.view, &batch, &why))?;
            group.writer.add(&batch, rest)?;
        }

        let bytes = (group.at.byte - before) as usize;
        if group.at.next < source.end {
            return Ok(Progress::More { bytes });
        }

        group.source += 1;
        if let Some(source) = group.group.get(group.source) {
            (group.at, group.aborted) = (source.begin(), aborted_in(shared, source)?);
            return Ok(Progress::More { bytes });
        }

        let done = open.take().expect("looked at just now");
        self.summary.keyless = filter.keyless;
        self.finish(shared, done, bytes)
    }

    fn finish(
        &mut self,
        shared: &SharedLogs<D>,
        mut group: Open<D>,
        bytes: usize,
    ) -> Result<Progress, CleanerError> {
        let end = group.group.last().expect("a group has a segment").end;
        let before: u64 = group.group.iter().map(|source| source.view.span.bytes).sum();
        let key = group.writer.key();
        self.summary.bytes_before += before;

        // Segments are merged although no record goes: otherwise small ones would remain forever.
        let merges = group.group.len() > 1;
        let written = match group.writer.finish(end, before, merges) {
            Ok(Some(written)) => written,
            Ok(None) => {
                self.summary.bytes_after += before;
                return Ok(Progress::More { bytes });
            }
            Err(why) => {
                // Without room, the next attempt would leave another file.
                group.writer.discard();
                return Err(why);
            }
        };

        self.summary.bytes_after += written.span.bytes;
        let has_aborted = written.indexes.has_aborted();
        let size = written.indexes.bytes();
        shared.indexes.put(key, Arc::new(written.indexes), size);

        let replaces =
            group.group.iter().map(|s| (s.view.key.base, s.view.key.generation)).collect();
        let segment = CleanedSegment {
            span: written.span,
            generation: key.generation,
            replaces,
            end,
            has_aborted,
        };

        Ok(Progress::Cleaned { bytes: bytes + written.span.bytes as usize, segment })
    }

    fn discard(&mut self) {
        if let Phase::Segments { open: Some(open), .. } = &mut self.phase {
            open.writer.discard();
        }
    }
}

/// Divides segments into groups that are written to one new segment each. At most one segment of a
/// group has aborted transactions, so that their index stays small.
fn groups<'a>(sources: impl Iterator<Item = &'a Source>, max_bytes: u64) -> VecDeque<Vec<Source>> {
    let mut groups: VecDeque<Vec<Source>> = VecDeque::new();
    let mut bytes = 0;
    let mut has_aborted = false;

    for source in sources {
        let SegmentView { span, has_aborted: aborts, .. } = &source.view;
        bytes += span.bytes;
        let fits = groups.back().is_some_and(|group| {
            let offsets = source.end - group[0].view.span.base;
            bytes <= max_bytes && offsets <= i64::from(i32::MAX) && !(has_aborted && *aborts)
        });

        match groups.back_mut().filter(|_| fits) {
            Some(group) => group.push(source.clone()),
            None => {
                groups.push_back(vec![source.clone()]);
                (bytes, has_aborted) = (span.bytes, false);
            }
        }

        has_aborted |= aborts;
    }

    groups
}

fn note_keys(keys: &mut KeyOffsets, batch: &Batch) -> Result<(), RecordError> {
    let header = batch.header();
    if header.is_control() || header.count == 0 {
        return Ok(());
    }

    Unpacked::open(batch)?.each(|record| {
        if let Some(key) = record.key {
            keys.put(key, header.base_offset + i64::from(record.offset_delta));
        }
    })
}

/// Returns the aborted transactions with records in a segment.
fn aborted_in<D: Disk>(shared: &SharedLogs<D>, source: &Source) -> Result<Aborted, CleanerError> {
    let log = source.view.key.log;
    let start = shared.log(log).map(|state| read(&state).start).ok_or(CleanerError::Changed)?;
    if start >= source.end {
        return Ok(Aborted::default());
    }

    let found =
        Reader::new(shared.clone()).aborted(log, source.view.span.base.max(start), source.end);
    found.map(|all| Aborted::new(&all)).map_err(|e| CleanerError::Failed(e.to_string()))
}

fn unreadable(view: &SegmentView, batch: &Batch, why: &RecordError) -> CleanerError {
    CleanerError::Failed(view.damage(0, batch.header().base_offset, why))
}
