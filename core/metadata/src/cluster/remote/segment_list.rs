//! The remote segments of one partition, packed so that a million take about 20 MB.

use std::sync::Arc;

use quipu_protocol::ids::{LeaderEpoch, Offset};
use quipu_protocol::time::Timestamp;
use quipu_storage::remote::segment::{RemoteSegment, SegmentId, SegmentName};
use serde::{Deserialize, Serialize};

/// The most segments in a page. Every change unpacks one, and packs it again.
const PAGE_SEGMENTS: usize = 128;

/// The fields of a segment as numbers.
type Fields = [i64; 10];

/// Segments, ordered by their end offsets. Neighbours may overlap, or have a gap between them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SegmentList {
    pages: Vec<Page>,
}

/// Consecutive segments. Copies of the metadata share their bytes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Page {
    /// The end of the last one.
    end: Offset,
    max_timestamp: Timestamp,
    count: u32,
    bytes: u64,
    /// For each segment, the differences of its [`Fields`] to those of the one before, in postcard.
    packed: Arc<[u8]>,
}

impl SegmentList {
    /// Returns whether there is no segment.
    pub fn is_empty(&self) -> bool {
        self.pages.is_empty()
    }

    /// Returns the number of segments.
    pub fn len(&self) -> usize {
        self.pages.iter().map(|page| page.count as usize).sum()
    }

    /// Returns the bytes of their batches.
    pub fn bytes(&self) -> u64 {
        self.pages.iter().map(|page| page.bytes).sum()
    }

    /// Returns the bytes of the segments that end at an offset or before it.
    pub fn bytes_below(&self, offset: Offset) -> u64 {
        let (whole, rest) = self.pages.split_at(self.page_after(offset));
        let some = rest.iter().take(1).flat_map(Page::segments).filter(|it| it.end <= offset);

        whole.iter().map(|page| page.bytes).chain(some.map(|it| u64::from(it.bytes))).sum()
    }

    /// Returns the segments that end beyond an offset, in order.
    pub fn after(&self, offset: Offset) -> impl Iterator<Item = RemoteSegment> + '_ {
        let all = self.pages[self.page_after(offset)..].iter().flat_map(Page::segments);
        all.skip_while(move |segment| segment.end <= offset)
    }

    /// Returns all segments, the last one first.
    pub fn backwards(&self) -> impl Iterator<Item = RemoteSegment> + '_ {
        self.pages.iter().rev().flat_map(|page| page.unpack().into_iter().rev())
    }

    /// Returns the last segment that ends at an offset or before it.
    pub fn before(&self, offset: Offset) -> Option<RemoteSegment> {
        let pages = &self.pages[..self.pages.len().min(self.page_after(offset) + 1)];

        pages.iter().rev().find_map(|page| page.segments().filter(|it| it.end <= offset).last())
    }

    /// Returns whether a segment is in the list.
    pub fn contains(&self, name: SegmentName) -> bool {
        let before = Offset(name.end.0.saturating_sub(1));
        self.after(before).next().is_some_and(|segment| segment.name() == name)
    }

    /// Returns the first segment that ends beyond an offset and has a timestamp of at least `time`.
    pub fn first_reaching(&self, offset: Offset, time: Timestamp) -> Option<RemoteSegment> {
        let pages = self.pages[self.page_after(offset)..].iter();
        let mut all = pages.filter(|page| page.max_timestamp >= time).flat_map(Page::segments);

        all.find(|segment| segment.end > offset && segment.max_timestamp >= time)
    }

    /// Returns the largest timestamp of the segments that end beyond an offset.
    pub fn max_timestamp_after(&self, offset: Offset) -> Option<Timestamp> {
        let (first, rest) = self.pages[self.page_after(offset)..].split_first()?;
        let some = first.segments().filter(|it| it.end > offset).map(|it| it.max_timestamp);

        some.chain(rest.iter().map(|page| page.max_timestamp)).max()
    }

    /// Adds a segment in the place of those that end within it, and returns these.
    pub(super) fn insert(&mut self, new: RemoteSegment) -> Vec<RemoteSegment> {
        let first = self.page_after(new.id.base).min(self.pages.len().saturating_sub(1));
        let below = (self.page_after(new.end) + 1).min(self.pages.len());
        let mut replaced = Vec::new();

        self.edit(first..below, |segments| {
            let from = segments.partition_point(|old| old.end <= new.id.base);
            let to = segments.partition_point(|old| old.end <= new.end);
            replaced.extend(segments.splice(from.min(to)..to, [new]));
        });
        replaced
    }

    /// Removes the segments that end at an offset or before it, and returns them.
    pub(super) fn remove_below(&mut self, offset: Offset) -> Vec<RemoteSegment> {
        let whole = self.page_after(offset);
        let mut removed: Vec<_> = self.pages.drain(..whole).flat_map(|it| it.unpack()).collect();

        self.edit(0..self.pages.len().min(1), |segments| {
            let count = segments.partition_point(|segment| segment.end <= offset);
            removed.extend(segments.drain(..count));
        });
        removed
    }

    /// Removes the segments that end beyond an offset.
    pub(super) fn truncate(&mut self, offset: Offset) {
        let first = self.page_after(offset);
        self.pages.truncate(first + 1);

        self.edit(first..self.pages.len(), |segments| segments.retain(|it| it.end <= offset));
    }

    fn page_after(&self, offset: Offset) -> usize {
        self.pages.partition_point(|page| page.end <= offset)
    }

    fn edit(&mut self, pages: std::ops::Range<usize>, edit: impl FnOnce(&mut Vec<RemoteSegment>)) {
        let mut segments = self.pages[pages.clone()].iter().flat_map(Page::segments).collect();
        edit(&mut segments);

        self.pages.splice(pages, segments.chunks(PAGE_SEGMENTS).map(Page::pack));
    }
}

impl Page {
    fn pack(segments: &[RemoteSegment]) -> Page {
        let mut packed = Vec::new();
        let mut before = Fields::default();

        for fields in segments.iter().map(fields_of) {
            let differences: Fields = std::array::from_fn(|at| fields[at].wrapping_sub(before[at]));
            packed = postcard::to_extend(&differences, packed).expect("numbers always encode");
            before = fields;
        }

        Page {
            end: segments.last().map(|last| last.end).unwrap_or_default(),
            max_timestamp: segments.iter().map(|it| it.max_timestamp).max().unwrap_or_default(),
            count: segments.len() as u32,
            bytes: segments.iter().map(|it| u64::from(it.bytes)).sum(),
            packed: packed.into(),
        }
    }

    fn segments(&self) -> impl Iterator<Item = RemoteSegment> + '_ {
        let mut rest = &self.packed[..];
        let mut fields = Fields::default();

        std::iter::from_fn(move || {
            let differences: Fields;
            (differences, rest) = postcard::take_from_bytes(rest).ok()?;

            fields = std::array::from_fn(|at| fields[at].wrapping_add(differences[at]));
            Some(segment_of(fields))
        })
    }

    fn unpack(&self) -> Vec<RemoteSegment> {
        self.segments().collect()
    }
}

fn fields_of(segment: &RemoteSegment) -> Fields {
    let SegmentId { base, generation, seen, epoch, attempt } = segment.id;

    [
        base.0,
        segment.end.0.wrapping_sub(base.0),
        generation.into(),
        seen.0,
        epoch.0.into(),
        // The upper half is 0 in the formats without shared objects.
        i64::from(attempt) | segment.position.map_or(0, |at| (i64::from(at) + 1) << 32),
        segment.bytes.into(),
        segment.index_bytes.into(),
        segment.uploaded_at.0,
        segment.max_timestamp.0.wrapping_sub(segment.uploaded_at.0),
    ]
}

fn segment_of(fields: Fields) -> RemoteSegment {
    let [base, offsets, generation, seen, epoch, attempt, bytes, index_bytes, uploaded_at, ahead] =
        fields;
    let id = SegmentId {
        base: Offset(base),
        generation: generation as u32,
        seen: Offset(seen),
        epoch: LeaderEpoch(epoch as i32),
        attempt: attempt as u32,
    };

    RemoteSegment {
        id,
        end: Offset(base.wrapping_add(offsets)),
        bytes: bytes as u32,
        index_bytes: index_bytes as u32,
        max_timestamp: Timestamp(uploaded_at.wrapping_add(ahead)),
        uploaded_at: Timestamp(uploaded_at),
        position: ((attempt >> 32) as u32).checked_sub(1),
    }
}
