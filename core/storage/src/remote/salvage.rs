//! An upload whose records come from an object that the metadata does not name.
//!
//! That object may never have been verified, and the place of its index is unknown. So all of it is
//! downloaded and checked, and the records that are needed go into a new one.

use bytes::Bytes;
use quipu_protocol::ids::{LogId, LogRange};
use quipu_protocol::record::Batch;
use quipu_protocol::record::control::AbortedTransaction;

use crate::error::ReadError;
use crate::files::checksummed_file;
use crate::remote::keys::Owner;
use crate::remote::object::RemoteObject;
use crate::remote::segment::{RemoteSegment, SegmentName};
use crate::remote::store::{ObjectStore, RemoteError, RemoteResult};
use crate::remote::upload::{LocalLogs, Upload, Uploaded};

/// The checked contents of an object.
#[derive(Default)]
struct Source {
    batches: Vec<Batch>,
    aborted: Vec<AbortedTransaction>,
}

/// Copies from the first intact source. Without any source, the new object has no records.
pub(crate) fn run(
    upload: &Upload,
    sources: &[SegmentName],
    owner: Owner,
    store: &dyn ObjectStore,
) -> RemoteResult<Uploaded> {
    let mut damage = None;

    for name in sources {
        match Source::read(owner, upload.log, *name, store) {
            Ok(source) => {
                let below = upload.below.min(name.end);
                return Upload { below, ..*upload }.run(owner, store, &source);
            }
            Err(error @ (RemoteError::Damaged { .. } | RemoteError::Missing(_))) => {
                damage.get_or_insert(error);
            }
            Err(error) => return Err(error),
        }
    }

    match damage {
        Some(error) => Err(RemoteError::Local(format!(
            "its records from offset {} on are only in the remote storage, and {error}. Put it back, \
             or give them up with `quipu topic delete-records`",
            upload.id.base
        ))),
        None => upload.run(owner, store, &Source::default()),
    }
}

impl Source {
    fn read(
        owner: Owner,
        log: LogId,
        name: SegmentName,
        store: &dyn ObjectStore,
    ) -> RemoteResult<Source> {
        let segment = RemoteSegment { id: name.id, end: name.end, ..RemoteSegment::default() };
        let object = RemoteObject { owner, log, segment };
        let bytes = store.get(&object.key(), None)?;
        let index = object.check_index(&after_batches(bytes.clone()))?;

        let mut batches = Vec::new();
        for entry in &index.blocks {
            let block = bytes.get(entry.position as usize..entry.range().end as usize);
            batches.extend(
                object.check_block(entry, bytes.slice_ref(block.unwrap_or_default()))?.batches,
            );
        }
        Ok(Source { batches, aborted: index.aborted })
    }
}

impl LocalLogs for Source {
    /// The local log may start within a batch, so the last one may end beyond the range.
    fn stored_batches(&self, range: LogRange) -> Result<Vec<Batch>, ReadError> {
        let first = self.batches.partition_point(|it| it.header().next_offset() <= range.from);
        let mut bytes = 0;
        let fits = |batch: &&Batch| {
            let is_first = bytes == 0;
            bytes += batch.size();
            batch.header().base_offset < range.below && (is_first || bytes <= range.max_bytes)
        };

        Ok(self.batches[first..].iter().take_while(fits).cloned().collect())
    }

    fn aborted(&self, range: LogRange) -> Result<Vec<AbortedTransaction>, ReadError> {
        let overlaps =
            |it: &AbortedTransaction| it.last_offset >= range.from && it.first_offset < range.below;

        Ok(self.aborted.iter().copied().filter(overlaps).collect())
    }
}

/// Returns the rest of an object from its index on, or from its first damaged batch.
fn after_batches(mut rest: Bytes) -> Bytes {
    while checksummed_file::length(&rest).is_none() && Batch::take(&mut rest).is_ok() {}
    rest
}
