//! The results of reads from disk, each passed to the part that has asked for it.

use quipu_metadata::Metadata;
use quipu_protocol::ids::{LoadId, LookupId};
use quipu_protocol::record::Batch;
use quipu_step::step_context::StepContext;
use quipu_storage::error::ReadError;
use quipu_storage::ops::Found;

use crate::api::list_offsets;
use crate::damage::scrubber;
use crate::disks::{disk_timing, move_copy};
use crate::log_loads::{Load, LoadPurpose};
use crate::metadata_replica::MetadataEvent;
use crate::replication::old_records;
use crate::tiered::time_search;
use crate::{Event, Replicas, replication};

/// The result of a search by time.
pub type Looked = Result<Option<Found>, ReadError>;

/// The result of a read.
pub type Loaded = Result<Vec<Batch>, ReadError>;

impl Replicas {
    /// Handles the result of a search by time. Returns it if the search has ended, and was not for ListOffsets.
    pub fn looked(
        &mut self,
        metadata: &Metadata,
        step: &mut StepContext,
        lookup: LookupId,
        result: Looked,
    ) -> Option<Looked> {
        let result = time_search::advance(metadata, self, step, lookup, result)?;
        let Some(asked) = self.lookups.end(lookup) else { return Some(result) };

        list_offsets::offset_found(metadata, self, step, asked, result);
        None
    }

    /// Handles the result of a read.
    pub fn loaded(
        &mut self,
        metadata: &Metadata,
        step: &mut StepContext,
        load: LoadId,
        result: Result<Vec<Batch>, ReadError>,
    ) {
        let Some(Load { log, purpose, began }) = self.loads.take(load) else { return };
        disk_timing::disk_responded(metadata, self, step, began);
        match &result {
            Err(ReadError::Damaged(why)) => self.log_damaged(step, log, why),
            Err(ReadError::Io(error))
                if matches!(purpose, LoadPurpose::Serve(_) | LoadPurpose::Follower(..)) =>
            {
                self.read_failed(metadata, step, log, &error.message);
            }
            _ => {}
        }

        match purpose {
            LoadPurpose::Replay(upto) => {
                self.events.push_back(Event::ReadForReplay(log, upto, result))
            }
            LoadPurpose::Serve(serving) => self.emit(MetadataEvent::Read(serving, result)),
            LoadPurpose::OldRecords(of, from) => {
                old_records::old_records_read(metadata, self, step, of, from, result)
            }
            LoadPurpose::Scrub(from) => {
                scrubber::piece_read(metadata, self, step, log, from, result)
            }
            LoadPurpose::Move(number) => {
                move_copy::piece_read(metadata, self, step, number, result)
            }
            LoadPurpose::Follower(answer, from) => {
                replication::leader::follower_read(metadata, self, step, answer, log, from, result)
            }
        }
    }
}
