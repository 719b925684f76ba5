//! What a restore notes, so that it can go on after an interruption. The logs themselves show how far
//! they have come.

use std::collections::BTreeMap;

use quipu_metadata::cluster::remote::lacks::Lack;
use quipu_protocol::ids::{LogId, Offset};
use quipu_protocol::record::batch::crc32c;
use quipu_storage::remote::keys::{ManifestId, Owner};
use quipu_storage::remote::manifest::ManifestHead;
use serde::{Deserialize, Serialize};

use crate::restore::cuts::Cut;
use crate::restore::error::RestoreError;
use crate::restore::options::RestoreOptions;
use crate::restore::report::{LostRange, RestoreReport};
use crate::restore::target::Target;

/// The version of an entry. A restore goes on only with the release that has begun it.
const VERSION: u8 = 2;

/// One entry.
#[derive(Serialize, Deserialize)]
pub(super) enum Entry {
    /// The first one.
    Plan(Box<Plan>),
    /// Offsets of a log get no records.
    Lost(LogId, LostRange),
    /// A log is about to be ended.
    Ending(LogId, Ending),
}

/// All that a restore has decided before it writes.
#[derive(Serialize, Deserialize)]
pub(super) struct Plan {
    pub(super) options: RestoreOptions,
    /// The owner of the prefix, after any take-over.
    pub(super) owner: Owner,
    pub(super) id: ManifestId,
    pub(super) head: ManifestHead,
    /// A snapshot of the metadata, with the adopted objects.
    pub(super) image: Vec<u8>,
    pub(super) is_newest: bool,
    pub(super) lacks: BTreeMap<LogId, Vec<Lack>>,
    pub(super) cuts: BTreeMap<LogId, Cut>,
    pub(super) reach_deletion: BTreeMap<LogId, bool>,
    pub(super) report: RestoreReport,
}

/// How a restored log has come out.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Ending {
    pub(super) start: Offset,
    /// The first offsets of the transactions that were open at its end.
    pub(super) aborted: Vec<Offset>,
    pub(super) lowered_offsets: usize,
}

/// What an interrupted restore has noted of its logs.
#[derive(Default)]
pub(super) struct Notes {
    pub(super) lost: BTreeMap<LogId, Vec<LostRange>>,
    pub(super) endings: BTreeMap<LogId, Ending>,
}

/// The journal of an interrupted restore.
pub struct Journal {
    pub(super) plan: Plan,
    pub(super) notes: Notes,
    /// The length of its intact entries, after which the next ones belong.
    pub intact_bytes: usize,
}

/// Appends an entry, durably.
pub(super) fn note(target: &mut dyn Target, entry: &Entry) -> Result<(), RestoreError> {
    let contents = postcard::to_extend(entry, vec![VERSION]).expect("plain values always encode");
    let framed = (crc32c(&contents), &contents[..]);

    target.note(&postcard::to_extend(&framed, Vec::new()).expect("plain values always encode"))
}

impl Journal {
    /// Reads a journal up to its first torn entry. Returns `None` if it has no plan.
    pub fn read(bytes: &[u8]) -> Option<Journal> {
        let (Entry::Plan(plan), mut rest) = take(bytes)? else { return None };
        let mut notes = Notes::default();

        while let Some((entry, after)) = take(rest) {
            rest = after;

            match entry {
                Entry::Plan(_) => return None,
                Entry::Ending(log, ending) => drop(notes.endings.insert(log, ending)),
                Entry::Lost(log, lost) => {
                    let earlier = notes.lost.entry(log).or_default();
                    earlier.retain(|it| it.offsets.start < lost.offsets.start);
                    earlier.push(lost);
                }
            }
        }
        Some(Journal { plan: *plan, notes, intact_bytes: bytes.len() - rest.len() })
    }

    /// Returns what the operator has asked for.
    pub fn options(&self) -> &RestoreOptions {
        &self.plan.options
    }
}

fn take(bytes: &[u8]) -> Option<(Entry, &[u8])> {
    let ((crc, contents), rest): ((u32, &[u8]), _) = postcard::take_from_bytes(bytes).ok()?;
    let entry = contents.strip_prefix(&[VERSION]).filter(|_| crc32c(contents) == crc)?;

    Some((postcard::from_bytes(entry).ok()?, rest))
}
