//! Reading while the lane writes: whole batches, each checked before it is served.

use std::sync::{Arc, RwLock};

use bytes::Bytes;
use quipu_protocol::ids::{LogId, LogRange, Offset};
use quipu_protocol::record::Batch;
use quipu_protocol::record::control::AbortedTransaction;

use crate::disk::Disk;
use crate::error::ReadError;
use crate::locks::{read, write};
use crate::reader::consumer_view;
use crate::segment::batch_scanner::{BatchScanner, ScanError, ScannedBatch};
use crate::segment::file_cache::SegmentKey;
use crate::segment::index::{IndexEntry, Indexes};
use crate::segment::log_state::{LogState, Segment, SegmentView, gone_or_io, read_error};
use crate::segment::shared_logs::SharedLogs;

/// The smallest and largest number of bytes read from a file at once. A larger batch is read whole.
const CHUNK: (usize, usize) = (16 << 10, 1 << 20);
/// How many times a read is attempted while the lane truncates or trims the log.
const ATTEMPTS: usize = 5;
/// The most bytes that one read for a consumer looks through for a batch with records.
const MAX_SKIPPED_BYTES: usize = 16 << 20;

/// Reads the logs of one directory from any thread. Clones share their caches.
#[derive(Clone)]
pub struct Reader<D: Disk> {
    pub(crate) shared: SharedLogs<D>,
}

/// The result of a read, with the segments that it came from. [`Reader::stands`] checks later
/// whether it is still valid.
#[derive(Debug)]
pub struct Stretch {
    /// The requested range.
    pub range: LogRange,
    /// The batches.
    pub chunks: Chunks,
    /// The offset after the last batch, or the start of the range if there is none.
    pub next: Offset,
    /// The segments that the batches come from.
    pub sources: Sources,
}

/// Batches as they are sent to a consumer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Chunks {
    /// The bytes of whole batches, in order, in as few pieces as they were read in.
    pub bytes: Vec<Bytes>,
    /// The aborted transactions with records among them, ordered by their first offset.
    pub aborted: Vec<AbortedTransaction>,
}

impl Chunks {
    /// Returns true if there are no batches.
    pub fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }
}

impl From<Vec<Bytes>> for Chunks {
    /// Returns batches without aborted transactions.
    fn from(bytes: Vec<Bytes>) -> Chunks {
        Chunks { bytes, aborted: Vec::new() }
    }
}

/// The segments that a stretch comes from, each in the state it had. Empty by default: records that
/// come from no disk.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Sources(Vec<SegmentKey>);

/// The batches that a read has collected so far.
#[derive(Default)]
struct Gathered {
    batches: Vec<Batch>,
    sources: Sources,
    /// The same bytes, in contiguous pieces as they were read.
    runs: Vec<Bytes>,
    bytes: usize,
    /// Whether the read is complete: there is no room for more, or no need.
    done: bool,
    /// Whether the range has a further batch, for which there is no room.
    lacks_room: bool,
}

impl<D: Disk> Reader<D> {
    pub(crate) fn new(shared: SharedLogs<D>) -> Reader<D> {
        Reader { shared }
    }

    /// Reads the bytes of whole batches as they are sent to a consumer, in order and in as few
    /// pieces as they were read in. The first batch may begin before `range.from` if it contains
    /// that offset, or after it if compaction has removed the batch that contained it. The result
    /// is empty if there are no records below `range.below`, or if the first batch is too large and
    /// `range.at_least_one` is not set.
    ///
    /// Markers lose their headers, and batches without a record from `range.from` on are left out.
    /// If the range has only such batches, the last one is returned, so that the consumer's
    /// position advances.
    ///
    /// # Errors
    /// See [`ReadError`]. A damaged batch is never returned. Batches before it are returned without
    /// an error.
    pub fn read(&self, range: LogRange) -> Result<Chunks, ReadError> {
        self.stretch(range).map(|stretch| stretch.chunks)
    }

    /// Like [`Reader::read`], for batches that are kept for a while. Call [`Reader::stands`] before
    /// they are served.
    ///
    /// # Errors
    /// As [`Reader::read`].
    pub fn stretch(&self, range: LogRange) -> Result<Stretch, ReadError> {
        let mut stretch = Stretch {
            range,
            chunks: Chunks::default(),
            next: range.from,
            sources: Sources::default(),
        };
        let mut skipped_bytes = 0;

        loop {
            let gathered = self.gather(LogRange { from: stretch.next, ..range })?;
            stretch.sources.0.extend(gathered.sources.0);
            stretch.sources.0.dedup();

            let Some(last) = gathered.batches.last() else {
                if gathered.lacks_room {
                    stretch.chunks.bytes.clear();
                    stretch.next = range.from;
                }
                break;
            };
            if let Some(sent) = consumer_view::sent(&gathered.batches, &gathered.runs, range.from) {
                (stretch.chunks.bytes, stretch.next) = sent;
                break;
            }

            // Sent only if no batch with records follows.
            stretch.chunks.bytes = vec![last.to_bytes()];
            stretch.next = last.header().next_offset();

            skipped_bytes += gathered.bytes.max(CHUNK.0);
            if skipped_bytes >= MAX_SKIPPED_BYTES {
                break;
            }
        }

        stretch.chunks.aborted = self.aborted(range.log, range.from, stretch.next)?;
        Ok(stretch)
    }

    /// Returns true if reading this stretch again would return the same batches, and perhaps more:
    /// the log still starts at or before it, and none of its segments was truncated, replaced or
    /// removed. It looks only in memory.
    pub fn stands(&self, stretch: &Stretch) -> bool {
        let Some(state) = self.shared.log(stretch.range.log) else { return false };
        let state = read(&state);
        let there = |source: &SegmentKey| state.has(source.base, source.generation);
        state.offline.is_none()
            && state.start <= stretch.range.from
            && stretch.sources.0.iter().all(there)
    }

    /// Like [`Reader::read`], but returns all batches as they are stored, and parsed.
    ///
    /// # Errors
    /// As [`Reader::read`].
    pub fn batches(&self, range: LogRange) -> Result<Vec<Batch>, ReadError> {
        self.gather(range).map(|g| g.batches)
    }

    fn gather(&self, range: LogRange) -> Result<Gathered, ReadError> {
        let mut gathered = Gathered::default();
        let mut next = range.from;
        while !gathered.done && next < range.below {
            match self.one_segment(&range, next, &mut gathered) {
                Ok(Some(after)) => next = after,
                Ok(None) => break,
                // The batches before the error are valid. The next read begins at the error.
                Err(_) if !gathered.batches.is_empty() => break,
                Err(error) => {
                    if let ReadError::Damaged(_) = error {
                        write(&self.shared.unreadable).insert(range.log, next);
                    }
                    return Err(error);
                }
            }
        }

        Ok(gathered)
    }

    /// Reads from the segment that contains `from`. Returns the offset where the next segment
    /// begins.
    fn one_segment(
        &self,
        range: &LogRange,
        from: Offset,
        gathered: &mut Gathered,
    ) -> Result<Option<Offset>, ReadError> {
        let had_batches = gathered.batches.len();
        let had_runs = gathered.runs.len();
        let had_bytes = gathered.bytes;
        let had_sources = gathered.sources.0.len();
        self.stable(range.log, |state| {
            gathered.batches.truncate(had_batches);
            gathered.runs.truncate(had_runs);
            gathered.sources.0.truncate(had_sources);
            (gathered.bytes, gathered.done) = (had_bytes, false);

            let (view, end) = view_at(state, range.log, from)?;
            if from >= end {
                return Ok((view.key, None));
            }

            gathered.sources.0.push(view.key);
            let mut scanner = self.scanner_at(
                state,
                &view,
                from,
                range.max_bytes - had_bytes.min(range.max_bytes),
            )?;

            Ok((
                view.key,
                pick(&mut scanner, range, from, gathered)
                    .map_err(|s| read_error(&view, from, s))?,
            ))
        })
    }

    /// Runs `attempt` on a log's files. If the lane truncates or removes the files meanwhile, the
    /// result or error is discarded and `attempt` runs again on the current files.
    pub(crate) fn stable<T>(
        &self,
        log: LogId,
        mut attempt: impl FnMut(&RwLock<LogState>) -> Result<(SegmentKey, T), ReadError>,
    ) -> Result<T, ReadError> {
        for _ in 0..ATTEMPTS {
            let state = self
                .shared
                .log(log)
                .ok_or_else(|| ReadError::Gone(format!("{log:?} is not here")))?;
            let seen = outermost(&read(&state));
            let replacements = read(&state).replacements;
            let result = attempt(&state);
            let there = self.shared.log(log).is_some_and(|now| Arc::ptr_eq(&now, &state));
            let now = read(&state);

            match result {
                Ok((key, answer)) if there && now.has(key.base, key.generation) => {
                    return Ok(answer);
                }
                Err(e)
                    if there
                        && now.replacements == replacements
                        && seen.iter().all(|(base, generation)| now.has(*base, *generation)) =>
                {
                    return Err(e);
                }
                _ => {}
            }
        }

        Err(ReadError::Gone(format!("{log:?} changes too fast to be read")))
    }

    /// Returns a scanner over whole batches that begins at the batch with this offset, or shortly
    /// before it.
    pub(crate) fn scanner_at(
        &self,
        state: &RwLock<LogState>,
        view: &SegmentView,
        from: Offset,
        budget: usize,
    ) -> Result<BatchScanner<'_, D>, ReadError> {
        let place = self.with_indexes(state, view, |indexes| indexes.place(from))?;
        let chunk = budget.saturating_add(view.interval as usize).clamp(CHUNK.0, CHUNK.1);
        let scanner = self.scanner_from(view, place, chunk)?;
        let Some(place) = place else { return Ok(scanner) };

        // A wrong index must not make valid data look damaged: the batch at the indexed position
        // must have the indexed offset.
        let mut probe = self.scanner_from(view, Some(place), CHUNK.0.min(chunk))?;

        match probe.next_header() {
            Ok(Some(step)) if step.header.last_offset() == place.last => Ok(scanner),
            Err(ScanError::Io(e)) => Err(ReadError::Io(e)),
            _ => {
                let again = self.shared.reindex(view)?;
                self.scanner_from(view, again.place(from), chunk)
            }
        }
    }

    /// Runs `ask` on the indexes of a segment, which are in memory or read from disk.
    pub(crate) fn with_indexes<T>(
        &self,
        state: &RwLock<LogState>,
        view: &SegmentView,
        ask: impl Fn(&Indexes) -> T,
    ) -> Result<T, ReadError> {
        if let Some(loaded) = read(state).loaded(&view.key) {
            return Ok(ask(loaded));
        }
        Ok(ask(&*self.shared.indexes(view)?))
    }

    fn scanner_from(
        &self,
        view: &SegmentView,
        place: Option<IndexEntry>,
        chunk: usize,
    ) -> Result<BatchScanner<'_, D>, ReadError> {
        let file = self.shared.file(view).map_err(|e| gone_or_io(view, e))?;
        Ok(view.scanner(&self.shared.disk, file, place).whole(chunk))
    }
}

/// Returns the segment that contains an offset, and the log end offset.
pub(crate) fn view_at(
    state: &RwLock<LogState>,
    log: LogId,
    from: Offset,
) -> Result<(SegmentView, Offset), ReadError> {
    let state = read(state);
    if let Some(why) = &state.offline {
        return Err(ReadError::Damaged(why.clone()));
    }

    if from < state.start || from > state.end {
        let start = state.start;
        let end = state.end;
        return Err(ReadError::Gone(format!(
            "{log:?} has the offsets {start} to {end}, not {from}"
        )));
    }

    Ok((state.view(log, state.segment_of(from)), state.end))
}

/// Returns the base offsets and generations of the first and the last segment. While both exist,
/// the log was neither trimmed nor truncated: a truncation removes the last segment or changes its
/// generation.
fn outermost(state: &LogState) -> [(Offset, u64); 2] {
    let name = |segment: Option<&Segment>| {
        segment.map(|s| (s.span.base, s.generation)).expect("a log has a segment")
    };
    [name(state.segments.first()), name(state.segments.last())]
}

/// Takes the batches of a range from a scanner. Returns the offset where the next segment begins if
/// the scanner reached its end.
fn pick<D: Disk>(
    scanner: &mut BatchScanner<'_, D>,
    range: &LogRange,
    from: Offset,
    gathered: &mut Gathered,
) -> Result<Option<Offset>, ScanError> {
    let mut run: Option<Run> = None;
    let mut after = None;
    scanner.skip_below(from)?;

    let result = loop {
        let step = match scanner.peek() {
            Ok(Some(step)) => step,
            Ok(None) => break Ok(after),
            Err(error) => break Err(error),
        };
        if is_too_much(scanner, range, &step, gathered)? {
            gathered.done = true;
            gathered.lacks_room = step.header.last_offset() < range.below;
            break Ok(None);
        }

        let batch = match scanner.take(&step) {
            Ok(batch) => batch,
            Err(error) => break Err(error),
        };
        after = Some(step.header.next_offset());
        gathered.bytes += step.size as usize;
        run = Some(extend(run, scanner, &step, &mut gathered.runs));
        gathered.batches.push(batch);
        scanner.pass(&step);
        scanner.read_ahead(range.max_bytes.saturating_sub(gathered.bytes));
    };

    gathered.runs.extend(run.map(Run::slice));
    match result {
        // Return the valid batches before the error. The next read begins at the error and returns
        // it.
        Err(_) if after.is_some() => {
            gathered.done = true;
            Ok(None)
        }
        other => other,
    }
}

/// Returns true if a batch must not be returned: it ends beyond the range, or there is no room for
/// it.
fn is_too_much<D: Disk>(
    scanner: &mut BatchScanner<'_, D>,
    range: &LogRange,
    step: &ScannedBatch,
    gathered: &Gathered,
) -> Result<bool, ScanError> {
    let first = gathered.batches.is_empty();
    if step.header.last_offset() >= range.below {
        // Readers ask for ranges that end at a batch boundary. If the first batch begins inside the
        // range and ends beyond it, its header may be damaged, so the whole batch is checked.
        return if first { scanner.take(step).map(|_| true) } else { Ok(true) };
    }

    let fits = gathered.bytes.saturating_add(step.size as usize) <= range.max_bytes;
    Ok(!(fits || first && range.at_least_one))
}

/// Adjacent batches in one chunk of the file.
struct Run {
    chunk: Bytes,
    chunk_at: u64,
    from: usize,
    to: usize,
}

impl Run {
    fn slice(self) -> Bytes {
        self.chunk.slice(self.from..self.to)
    }
}

fn extend<D: Disk>(
    run: Option<Run>,
    scanner: &BatchScanner<'_, D>,
    step: &ScannedBatch,
    runs: &mut Vec<Bytes>,
) -> Run {
    let (chunk, chunk_at) = scanner.chunk();
    let from = (step.position - chunk_at) as usize;
    let to = from + step.size as usize;

    match run {
        Some(run) if run.chunk_at == chunk_at && run.to == from => Run { to, ..run },
        other => {
            runs.extend(other.map(Run::slice));
            Run { chunk: chunk.clone(), chunk_at, from, to }
        }
    }
}
