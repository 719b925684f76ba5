//! Replays of logs, and the results of all reads from disk, each passed to the part that has asked for it.

use std::ops::Range;

use quipu_metadata::Metadata;
use quipu_protocol::ids::{LoadId, LogId, LogRange, LookupId, Offset};
use quipu_protocol::record::Batch;
use quipu_step::step_context::StepContext;
use quipu_storage::error::ReadError;

use crate::api::list_offsets;
use crate::damage::scrubber;
use crate::disks::{disk_timing, move_copy};
use crate::events::{Event, Looked, MetadataEvent};
use crate::log_loads::{Load, LoadPurpose};
use crate::replication::old_records;
use crate::tiered::time_search;
use crate::{Replicas, replication};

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

    /// Reads the first piece of these offsets, to replay them. `Event::ReadForReplay` follows.
    pub(crate) fn replay(
        &mut self,
        metadata: &Metadata,
        step: &mut StepContext,
        log: LogId,
        offsets: Range<Offset>,
    ) {
        let Range { start: from, end: upto } = offsets;
        let max_bytes = metadata.bounds().replay_bytes;

        let range = LogRange { log, from, below: upto, max_bytes, at_least_one: true };
        self.loads.read(step, range, LoadPurpose::Replay(upto));
    }

    /// Cancels the reads of a log: their results are ignored. Reads for followers continue, since
    /// the other partitions in the same answer wait for them. So does the read of a move.
    pub(crate) fn cancel_replay(&mut self, log: LogId) {
        self.loads.under_way.retain(|_, load| {
            load.log != log
                || matches!(load.purpose, LoadPurpose::Follower(..) | LoadPurpose::Move(_))
        });
    }
}
