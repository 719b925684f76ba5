//! Reading one file of the append journal: its appends, and whether it has lost synced ones.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::files::checksummed_file;
use crate::files::journal_frames::{self, SyncedPart, WriteLocation};
use crate::recovery::journal_holes::{Appends, Segment};

/// The most frames that are checked after an invalid one.
const MAX_SEARCHED: usize = 16;

/// The appends in the valid frames at the start of a file.
#[derive(Default)]
pub(crate) struct JournalAppends {
    /// Those that were durable with all before them, because the file got a later frame.
    pub(crate) durable: BTreeMap<Segment, Appends>,
    /// Those of the last frame.
    pub(crate) last: Vec<(Segment, (u64, Bytes))>,
}

/// What a file shows of itself and of the other files of its lane.
#[derive(Default)]
pub(crate) struct JournalSurvey {
    /// The generation of its first frame, if that is valid.
    generation: Option<u64>,
    /// The bytes of the valid frames at its start.
    valid_bytes: u64,
    /// Whether a frame follows an invalid one.
    has_later_frame: bool,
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
}

/// Reads the valid frames at the start of a file.
pub(crate) fn read(file: &Bytes) -> (JournalAppends, JournalSurvey) {
    let mut appends = JournalAppends::default();
    let mut survey = JournalSurvey::default();
    let mut rest = file.clone();

    while let Some((head, mut bytes, next)) = journal_frames::decode(&rest)
        && head.generation == *survey.generation.get_or_insert(head.generation)
    {
        for (segment, append) in appends.last.drain(..) {
            appends.durable.entry(segment).or_default().push(append);
        }
        for WriteLocation { log, base, position, bytes: length } in head.writes {
            appends.last.push(((log, base), (position, bytes.split_to(length as usize))));
        }

        survey.synced = head.synced;
        rest = next;
    }

    survey.valid_bytes = (file.len() - rest.len()) as u64;
    survey.has_later_frame = has_later_frame(&rest, survey.generation);
    (appends, survey)
}

/// Returns whether a frame of this generation follows the invalid bytes that `rest` begins with.
/// Each frame is synced before the next is written, so no crash leaves that. Such a frame is not
/// replayed: it may be the value of a record.
fn has_later_frame(rest: &Bytes, generation: Option<u64>) -> bool {
    let starts = (1..rest.len()).filter(|at| checksummed_file::length(&rest[*at..]).is_some());
    let mut frames =
        starts.take(MAX_SEARCHED).filter_map(|at| journal_frames::decode(&rest.slice(at..)));

    frames.any(|(head, ..)| generation.is_none_or(|generation| generation == head.generation))
}
