//! Reading one file of the append journal: its appends, and whether it has lost synced ones.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::files::checksummed_file;
use crate::files::journal_frames::{self, Head, SyncedPart, WriteLocation};
use crate::recovery::journal_holes::{Appends, Segment};

/// The most frames that are checked after an invalid one.
const MAX_SEARCHED: usize = 16;

/// Batches from a journal, each with its segment and its position there.
type PlacedAppends = Vec<(Segment, (u64, Bytes))>;

/// The appends in a file.
#[derive(Default)]
pub(crate) struct JournalAppends {
    /// Those that were durable with all before them, because the file got a later frame.
    pub(crate) durable: BTreeMap<Segment, Appends>,
    /// Those of the last valid frame.
    pub(crate) last: PlacedAppends,
    /// Those of an invalid frame and of all after it. They are never replayed: no checksum covers
    /// their places, and a later frame may be the value of a record.
    pub(crate) doubtful: PlacedAppends,
}

impl JournalAppends {
    pub(crate) fn is_empty(&self) -> bool {
        self.durable.is_empty() && self.last.is_empty() && self.doubtful.is_empty()
    }
}

/// What a file shows of itself and of the other files of its lane.
#[derive(Default)]
pub(crate) struct JournalSurvey {
    /// The generation of its first frame, if that is valid.
    generation: Option<u64>,
    /// The bytes of the valid frames at its start.
    valid_bytes: u64,
    /// Whether a frame follows an invalid one. Each frame is synced before the next is written, so
    /// no crash leaves that.
    has_later_frame: bool,
    /// Whether an invalid frame does not say where its appends belong.
    pub(crate) has_unplaced_appends: bool,
    /// What was synced when its last valid frame was written.
    synced: Vec<SyncedPart>,
}

impl JournalSurvey {
    /// Returns whether the file with this number lacks frames that were synced. `all` are the
    /// surveys of all files.
    pub(crate) fn is_damaged<'a>(
        &self,
        number: u64,
        all: impl Iterator<Item = &'a JournalSurvey>,
    ) -> bool {
        let mut synced = all.flat_map(|other| &other.synced).filter(|part| part.file == number);

        // A later generation has emptied the file, after a sync of the segments.
        let has = (self.generation, self.valid_bytes);
        self.has_later_frame || synced.any(|part| has < (Some(part.generation), part.bytes))
    }

    fn is_current(&self, head: &Head) -> bool {
        self.generation.is_none_or(|generation| generation == head.generation)
    }
}

/// Reads all frames of a file that are not hidden by a later generation.
pub(crate) fn read(file: &Bytes) -> (JournalAppends, JournalSurvey) {
    let mut appends = JournalAppends::default();
    let mut survey = JournalSurvey::default();
    let mut rest = file.clone();

    while let Some((head, bytes, next)) = journal_frames::decode(&rest)
        && survey.is_current(&head)
    {
        for (segment, append) in appends.last.drain(..) {
            appends.durable.entry(segment).or_default().push(append);
        }
        appends.last = placed(&head, bytes);

        survey.generation = Some(head.generation);
        survey.synced = head.synced;
        rest = next;
    }

    survey.valid_bytes = (file.len() - rest.len()) as u64;
    appends.doubtful = read_after_valid_frames(rest, &mut survey);
    (appends, survey)
}

/// Returns the appends from an unfinished or damaged frame on. As a rule, there are only zeros or
/// the remains of an earlier generation.
fn read_after_valid_frames(mut rest: Bytes, survey: &mut JournalSurvey) -> PlacedAppends {
    let mut appends = Vec::new();

    loop {
        if let Some((head, bytes, next)) = journal_frames::decode(&rest) {
            if !survey.is_current(&head) {
                return appends;
            }
            appends.extend(placed(&head, bytes));
            rest = next;
            continue;
        }

        if journal_frames::is_like_frame(&rest) {
            let guess = journal_frames::guess(&rest).filter(|(head, _)| survey.is_current(head));
            survey.has_unplaced_appends |= guess.is_none();
            appends.extend(guess.into_iter().flat_map(|(head, bytes)| placed(&head, bytes)));
        }

        let Some(later) = later_frame(&rest, survey) else { return appends };
        survey.has_later_frame = true;
        rest = later;
    }
}

/// Returns the bytes from the next frame on, after the invalid ones that `rest` begins with.
fn later_frame(rest: &Bytes, survey: &JournalSurvey) -> Option<Bytes> {
    let starts = (1..rest.len()).filter(|at| checksummed_file::length(&rest[*at..]).is_some());
    let mut candidates = starts.take(MAX_SEARCHED).map(|at| rest.slice(at..));

    candidates
        .find(|it| journal_frames::decode(it).is_some_and(|(head, ..)| survey.is_current(&head)))
}

/// Splits the bytes of a frame into its appends. The last ones are short if the file is.
fn placed(head: &Head, mut bytes: Bytes) -> PlacedAppends {
    let append = |&WriteLocation { log, base, position, bytes: length }| {
        ((log, base), (position, bytes.split_to(length.min(bytes.len() as u64) as usize)))
    };

    head.writes.iter().map(append).collect()
}
