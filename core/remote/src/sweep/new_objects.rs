//! The objects that a sweep writes, from the records of others.

use std::ops::Range;

use quipu_metadata::cluster::remote::lacks::Lack;
use quipu_metadata::cluster::remote::remote_log::{RemoteChange, RemoteLog};
use quipu_protocol::ids::{LogId, Offset};
use quipu_protocol::mix::mix;
use quipu_step::sweep_order::{SweepOrder, Swept};
use quipu_storage::remote::draft::Draft;
use quipu_storage::remote::object::{Contents, RemoteObject, download};
use quipu_storage::remote::segment::{OF_SWEEP, RemoteSegment, SegmentId};
use quipu_storage::remote::shared;
use quipu_storage::remote::store::{ObjectStore, RemoteResult};
use quipu_storage::remote::upload::Uploaded;

use crate::inventory::manifests::ReadManifest;

/// One sweep copies as many bytes as so many full objects have, and makes at most so many segments.
const OBJECTS_A_SWEEP: usize = 16;
const SEGMENTS_A_SWEEP: usize = 20_000;

/// Consecutive segments of a partition, of which one new segment is made.
pub(super) struct Run {
    pub(super) log: LogId,
    /// The offsets of the new segment.
    pub(super) offsets: Range<Offset>,
    pub(super) sources: Vec<RemoteSegment>,
}

/// The writer of those objects.
pub(super) struct NewObjects<'a> {
    pub(super) store: &'a dyn ObjectStore,
    pub(super) order: &'a SweepOrder,
    pub(super) manifest: &'a ReadManifest,
    pub(super) swept: &'a mut Swept,
    /// The segments that could not be read.
    pub(super) unreadable: Vec<(LogId, Lack)>,
    bytes: usize,
}

impl Run {
    pub(super) fn bytes(&self) -> usize {
        self.sources.iter().map(|source| source.size() as usize).sum()
    }
}

impl<'a> NewObjects<'a> {
    pub(super) fn new(
        store: &'a dyn ObjectStore,
        order: &'a SweepOrder,
        manifest: &'a ReadManifest,
        swept: &'a mut Swept,
    ) -> NewObjects<'a> {
        NewObjects { store, order, manifest, swept, unreadable: Vec::new(), bytes: 0 }
    }

    /// Returns whether the rest must wait for the next sweep, and notes that.
    pub(super) fn is_exhausted(&mut self) -> bool {
        self.swept.has_more |= self.bytes >= OBJECTS_A_SWEEP * self.order.config.object_bytes
            || self.swept.replacements.len() >= SEGMENTS_A_SWEEP;
        self.swept.has_more
    }

    /// Writes a segment for each run. Those that are small share one object of this class.
    pub(super) fn write(&mut self, class: u8, runs: &[Run]) -> RemoteResult<()> {
        let owner = self.order.claim.owner;
        let of_run = |run: &Run| {
            let log = run.log;
            run.sources.clone().into_iter().map(move |segment| RemoteObject { owner, log, segment })
        };
        let objects: Vec<RemoteObject> = runs.iter().flat_map(of_run).collect();
        let mut downloads = objects.iter().zip(download(self.store, &objects));

        let shared_attempt = self.next_attempt();
        let mut small = Vec::new();
        let mut logs = Vec::new();

        for run in runs {
            let mut read = Vec::new();
            for (object, bytes) in downloads.by_ref().take(run.sources.len()) {
                read.push(self.intact(object, bytes.and_then(|bytes| object.check_whole(&bytes)))?);
            }

            for (offsets, sources) in intact_parts(run, read) {
                let bytes: usize = sources.iter().map(|it| it.segment.bytes as usize).sum();
                self.bytes += bytes;
                self.swept.has_written = true;

                if bytes < self.order.config.small_bytes() {
                    small.push(self.draft(run.log, offsets, &sources, shared_attempt));
                    logs.push(run.log);
                } else {
                    let attempt = self.next_attempt();
                    let draft = self.draft(run.log, offsets, &sources, attempt);
                    self.note(run.log, draft.put(self.store, owner)?);
                }
            }
        }

        let stored = shared::put(self.store, owner, class, small)?;
        logs.into_iter().zip(stored).for_each(|(log, uploaded)| self.note(log, uploaded));
        Ok(())
    }

    fn remote(&self, log: LogId) -> &'a RemoteLog {
        self.manifest.image.remote().log(log).expect("runs are made of its logs")
    }

    fn intact(
        &mut self,
        object: &RemoteObject,
        read: RemoteResult<Contents>,
    ) -> RemoteResult<Option<Contents>> {
        match read {
            Err(error) if error.is_of_object() => {
                let lack = Lack::of(self.remote(object.log), &object.segment);
                self.unreadable.push((object.log, lack));
                Ok(None)
            }
            read => read.map(Some),
        }
    }

    fn draft(&self, log: LogId, offsets: Range<Offset>, of: &[Contents], attempt: u32) -> Draft {
        let id = SegmentId {
            base: offsets.start,
            generation: self.order.claim.owner.generation,
            seen: self.order.seen,
            epoch: of.last().map(|last| last.segment.id.epoch).unwrap_or_default(),
            attempt,
        };

        Draft::join(log, id, offsets.end, of)
    }

    fn note(&mut self, log: LogId, uploaded: Uploaded) {
        let Uploaded { segment, part, .. } = uploaded;
        let of = self.remote(log).fingerprint(segment.id.base..segment.end);

        self.swept.replacements.push((log, RemoteChange::Replace { segment, part, of }));
    }

    fn next_attempt(&mut self) -> u32 {
        self.swept.attempts += 1;
        mix(u64::from(self.order.attempt) << 32 | self.swept.attempts) as u32 | OF_SWEEP
    }
}

/// Splits a run at the segments that could not be read.
fn intact_parts(run: &Run, read: Vec<Option<Contents>>) -> Vec<(Range<Offset>, Vec<Contents>)> {
    let mut parts = vec![(run.offsets.start..run.offsets.start, Vec::new())];

    for (source, contents) in run.sources.iter().zip(read) {
        let end = source.end.min(run.offsets.end);

        match contents.zip(parts.last_mut()) {
            Some((contents, (offsets, sources))) => {
                offsets.end = end;
                sources.push(contents);
            }
            None => parts.push((end..end, Vec::new())),
        }
    }

    parts.retain(|(offsets, _)| !offsets.is_empty());
    parts
}
