//! Reading the batches of a segment file one after the other, and checking everything that is read.

use bytes::Bytes;
use quipu_protocol::ids::{LeaderEpoch, Offset};
use quipu_protocol::record::batch::{HEADER_BYTES, MAX_GAP};
use quipu_protocol::record::control::is_marker;
use quipu_protocol::record::{Batch, BatchHeader};
use quipu_protocol::time::Timestamp;

use crate::disk::{Disk, DiskError, SECTOR};
use crate::error::BatchDefect;

/// The number of bytes read at once if only headers are needed.
const HEADERS_CHUNK: usize = 16 << 10;
/// The size of the base offset, with which a batch begins.
const BASE_OFFSET_BYTES: usize = 8;

/// An iterator over the batches of a segment file. Each batch must begin at the offset where the
/// previous one ended, unless the log is compacted: then [`BatchHeader::follows`] is the rule.
pub(crate) struct BatchScanner<'a, D: Disk> {
    disk: &'a D,
    file: D::File,
    /// The position of the next batch.
    position: u64,
    /// The length of the valid part of the file.
    limit: u64,
    /// The expected base offset of the next batch, if known, and its lowest possible leader epoch.
    expected: Option<Offset>,
    epoch: LeaderEpoch,
    /// Set if the log is compacted, so that batches may be missing: the offset where the segment
    /// ends at the latest.
    gaps_below: Option<Offset>,
    /// The highest base offset that a batch after a gap may have, if that is known.
    gap_bound: Option<Offset>,
    /// Whether a power loss may have left zeros in place of some sectors.
    may_be_torn: bool,
    /// The largest timestamp of the file's first batch, if it is known.
    first_timestamp: Option<Timestamp>,
    /// The bytes that were read last, and their position in the file.
    chunk: Bytes,
    chunk_at: u64,
    chunk_bytes: usize,
    /// Whether whole batches are read and their CRCs checked, or only headers.
    whole: bool,
}

/// One batch of a scanner.
#[derive(Debug)]
pub(crate) struct ScannedBatch {
    pub(crate) header: BatchHeader,
    pub(crate) position: u64,
    pub(crate) size: u64,
    /// The batch itself, if the scanner reads whole batches, or if it may hold the marker of a
    /// transaction.
    pub(crate) batch: Option<Batch>,
}

/// The reason why a scanner cannot continue.
#[derive(Debug)]
pub(crate) enum ScanError {
    /// There is no valid batch at this position, or not the expected one.
    Bad { position: u64, defect: BatchDefect },
    /// The disk failed.
    Io(DiskError),
}

impl<'a, D: Disk> BatchScanner<'a, D> {
    /// Creates a scanner over the headers from `position` to `limit`.
    pub(crate) fn headers(
        disk: &'a D,
        file: D::File,
        position: u64,
        limit: u64,
    ) -> BatchScanner<'a, D> {
        BatchScanner {
            disk,
            file,
            position,
            limit,
            expected: None,
            epoch: LeaderEpoch(i32::MIN),
            gaps_below: None,
            gap_bound: None,
            may_be_torn: false,
            first_timestamp: None,
            chunk: Bytes::new(),
            chunk_at: 0,
            chunk_bytes: HEADERS_CHUNK,
            whole: false,
        }
    }

    /// Makes the scanner read whole batches, with `chunk_bytes` read at once.
    pub(crate) fn whole(self, chunk_bytes: usize) -> BatchScanner<'a, D> {
        BatchScanner { whole: true, chunk_bytes, ..self }
    }

    /// Sets the base offset that the first batch must have.
    pub(crate) fn expecting(self, offset: Offset) -> BatchScanner<'a, D> {
        BatchScanner { expected: Some(offset), ..self }
    }

    /// Accepts gaps between batches that end at this offset at the latest. With `None`, a gap is
    /// damage.
    pub(crate) fn with_gaps_below(self, gaps_below: Option<Offset>) -> BatchScanner<'a, D> {
        BatchScanner { gaps_below, ..self }
    }

    /// Accepts a batch after a gap only if it begins at this offset at the latest.
    pub(crate) fn with_gap_bound(self, gap_bound: Option<Offset>) -> BatchScanner<'a, D> {
        BatchScanner { gap_bound, ..self }
    }

    /// Makes the scanner expect the tail that a power loss leaves.
    pub(crate) fn maybe_torn(self) -> BatchScanner<'a, D> {
        BatchScanner { may_be_torn: true, ..self }
    }

    /// Sets the largest timestamp that the file's first batch must have. A batch does not name its
    /// log, so one that a disk has written to the wrong file passes all other checks where its
    /// offset fits: most likely at offset 0.
    pub(crate) fn with_first_timestamp(self, timestamp: Timestamp) -> BatchScanner<'a, D> {
        BatchScanner { first_timestamp: Some(timestamp), ..self }
    }

    /// Sets the lowest leader epoch that a batch may have.
    pub(crate) fn not_before(self, epoch: LeaderEpoch) -> BatchScanner<'a, D> {
        BatchScanner { epoch, ..self }
    }

    /// Returns the bytes that were read last, and their position in the file.
    pub(crate) fn chunk(&self) -> (&Bytes, u64) {
        (&self.chunk, self.chunk_at)
    }

    /// Returns the position of the next batch.
    pub(crate) fn position(&self) -> u64 {
        self.position
    }

    /// Reads the next header and passes its batch. From now on the scanner reads only headers, and
    /// markers of transactions.
    pub(crate) fn next_header(&mut self) -> Result<Option<ScannedBatch>, ScanError> {
        self.whole = false;
        self.next()
    }

    /// Reads the next batch and passes it. Returns `None` at the end.
    pub(crate) fn next(&mut self) -> Result<Option<ScannedBatch>, ScanError> {
        let Some(mut step) = self.peek()? else { return Ok(None) };
        if self.whole || is_marker(&step.header) {
            step.batch = Some(self.take(&step)?);
        }
        self.pass(&step);
        Ok(Some(step))
    }

    /// Reads the next header without passing its batch.
    pub(crate) fn peek(&mut self) -> Result<Option<ScannedBatch>, ScanError> {
        if self.position >= self.limit {
            return Ok(None);
        }

        let position = self.position;
        let bad = |defect| ScanError::Bad { position, defect };
        let here = self.at_least(HEADER_BYTES)?;
        let (header, size) = Batch::peek(&here).map_err(|e| bad(BatchDefect::Malformed(e)))?;
        let size = size as u64;
        if size > self.limit - position {
            return Err(bad(BatchDefect::Incomplete { size, left: self.limit - position }));
        }

        self.check(&header).map_err(bad)?;
        self.check_gap(&header, position + size)?;
        Ok(Some(ScannedBatch { header, position, size, batch: None }))
    }

    /// Passes the batch that was returned by `peek`.
    pub(crate) fn pass(&mut self, step: &ScannedBatch) {
        assert_eq!(step.position, self.position, "only the next batch can be passed");
        self.position += step.size;
        self.expected = Some(step.header.next_offset());
        self.epoch = step.header.leader_epoch;
    }

    /// Passes the batches that end below `offset`, reading little more than their headers.
    pub(crate) fn skip_below(&mut self, offset: Offset) -> Result<(), ScanError> {
        let chunk_bytes = std::mem::replace(&mut self.chunk_bytes, HEADERS_CHUNK);
        while let Some(step) = self.peek()?.filter(|step| step.header.last_offset() < offset) {
            self.pass(&step);
        }
        self.chunk_bytes = chunk_bytes;
        Ok(())
    }

    /// Limits how many bytes are read ahead from now on.
    pub(crate) fn read_ahead(&mut self, bytes: usize) {
        self.chunk_bytes = bytes.max(HEADERS_CHUNK);
    }

    fn check(&self, header: &BatchHeader) -> Result<(), BatchDefect> {
        let sane = header.base_offset.0 >= 0
            && header.last_offset_delta >= 0
            && header.base_offset.0.checked_add(i64::from(header.last_offset_delta) + 1).is_some();
        if !sane {
            let base = header.base_offset;
            let delta = header.last_offset_delta;
            return Err(BatchDefect::ImpossibleOffsets { base, delta });
        }

        let may_follow_gap = self.gaps_below.is_some()
            && self.gap_bound.is_none_or(|bound| header.base_offset <= bound);
        let is_after_gap = |end| may_follow_gap && header.follows(end, self.epoch);
        if let Some(expected) =
            self.expected.filter(|e| *e != header.base_offset && !is_after_gap(*e))
        {
            return Err(BatchDefect::UnexpectedOffset { expected, base: header.base_offset });
        }

        if let Some(end) = self.gaps_below.filter(|end| header.next_offset() > *end) {
            return Err(BatchDefect::BeyondSegment {
                segment_end: end,
                batch_end: header.next_offset(),
            });
        }

        if header.leader_epoch < self.epoch {
            return Err(BatchDefect::OlderEpoch {
                epoch: header.leader_epoch,
                previous: self.epoch,
            });
        }

        if self.position == 0
            && self.first_timestamp.is_some_and(|first| first != header.max_timestamp)
        {
            return Err(BatchDefect::OtherFirstBatch);
        }

        Ok(())
    }

    /// Checks a batch after a gap against the next one, which begins at `next_position`. A raised
    /// base offset looks like a gap, and only the overlap with the next batch shows the damage.
    fn check_gap(&self, header: &BatchHeader, next_position: u64) -> Result<(), ScanError> {
        let base = header.base_offset;
        let Some(expected) = self.expected.filter(|end| *end < base) else { return Ok(()) };
        let Some(next) = self.base_offset_at(next_position)? else { return Ok(()) };

        // If the batch would not fit before the next one anywhere, the next one is damaged.
        let earliest_end = expected + (header.next_offset() - base);
        let overlaps = (earliest_end..header.next_offset()).contains(&next);

        // A torn batch must not discredit the synced one before it.
        if overlaps && !(self.may_be_torn && looks_torn(next, next_position, header)) {
            let defect = BatchDefect::UnexpectedOffset { expected, base };
            return Err(ScanError::Bad { position: self.position, defect });
        }
        Ok(())
    }

    /// Returns the base offset of the batch at this position, if there is one.
    fn base_offset_at(&self, position: u64) -> Result<Option<Offset>, ScanError> {
        if position + BASE_OFFSET_BYTES as u64 > self.limit {
            return Ok(None);
        }

        let decode = |bytes: &[u8]| bytes.first_chunk().map(|it| Offset(i64::from_be_bytes(*it)));
        let skip = position.checked_sub(self.chunk_at).and_then(|s| usize::try_from(s).ok());
        if let Some(base) = skip.and_then(|skip| self.chunk.get(skip..)).and_then(decode) {
            return Ok(Some(base));
        }

        let bytes = self.disk.read_at(&self.file, position, BASE_OFFSET_BYTES);
        Ok(decode(&bytes.map_err(ScanError::Io)?))
    }

    /// Returns the batch whose header `peek` has returned, after checking its CRC. The batch is not
    /// passed.
    pub(crate) fn take(&mut self, step: &ScannedBatch) -> Result<Batch, ScanError> {
        let position = self.position;
        let bad = |defect| ScanError::Bad { position, defect };
        let mut here = self.at_least(usize::try_from(step.size).unwrap_or(usize::MAX))?;
        let batch = Batch::take(&mut here).map_err(|e| bad(BatchDefect::Malformed(e)))?;
        batch.check_crc().map_err(|e| bad(BatchDefect::Malformed(e)))?;
        Ok(batch)
    }

    /// Returns the file's bytes from the current position on: at least `bytes`, unless the file
    /// ends before.
    fn at_least(&mut self, bytes: usize) -> Result<Bytes, ScanError> {
        let skip = self.position.checked_sub(self.chunk_at).and_then(|s| usize::try_from(s).ok());
        if let Some(skip) = skip.filter(|s| s.saturating_add(bytes) <= self.chunk.len()) {
            return Ok(self.chunk.slice(skip..));
        }

        let left = usize::try_from(self.limit - self.position).unwrap_or(usize::MAX);
        let want = self.chunk_bytes.max(bytes).min(left);
        self.chunk = self.disk.read_at(&self.file, self.position, want).map_err(ScanError::Io)?;
        self.chunk_at = self.position;
        Ok(self.chunk.clone())
    }
}

/// Returns whether the base offset at `position` spans two sectors, and the loss of one of them
/// could have lowered it to `base`. `previous` is the batch before it.
fn looks_torn(base: Offset, position: u64, previous: &BatchHeader) -> bool {
    let bytes_in_second = (position + BASE_OFFSET_BYTES as u64) % SECTOR;
    if !(1..BASE_OFFSET_BYTES as u64).contains(&bytes_in_second) {
        return false;
    }

    let unit_of_first = 1_i64 << (8 * bytes_in_second);
    let highest_valid = previous.next_offset().0.saturating_add(MAX_GAP);

    let lacks_first = base.0 < unit_of_first && unit_of_first <= highest_valid;
    let lacks_second = base.0 % unit_of_first == 0;
    lacks_first || lacks_second
}
