//! The results of reads from disk, each passed to the part that has asked for it.

use crate::broker::metadata_log::{fetches, replay};
use crate::broker::partitions::log_loads::{Load, LoadPurpose};
use crate::broker::partitions::move_copy;
use crate::broker::partitions::{disk_timing, scrubber};
use crate::broker::parts::Parts;
use crate::broker::remote::time_search;
use crate::broker::replication::old_records;
use crate::broker::step_context::StepContext;
use crate::broker::{api, replication, shares};
use crate::ids::{LoadId, LookupId};
use crate::record::Batch;
use crate::storage::error::ReadError;
use crate::storage::ops::Found;

/// Handles the result of a search by time, for a share group or for ListOffsets.
pub(crate) fn looked(
    parts: &mut Parts,
    step: &mut StepContext,
    lookup: LookupId,
    result: Result<Option<Found>, ReadError>,
) {
    let Parts { metadata, lifecycle, logs, waiting, shares, .. } = parts;

    let lookups = &mut waiting.lookups;
    let Some(result) = time_search::advance(metadata, logs, lookups, step, lookup, result) else {
        return;
    };
    let Some((key, end)) = shares.lookups.remove(&lookup) else {
        return api::list_offsets::offset_found(
            metadata, lifecycle, logs, waiting, step, lookup, result,
        );
    };

    match (result, shares.records(&key).filter(|records| !records.has_begun())) {
        (Ok(found), Some(records)) => records.skip(-1..found.map_or(end, |found| found.offset).0),
        (other, _) => shares::reads::share_read_failed(
            metadata,
            lifecycle,
            logs,
            shares,
            step,
            key,
            other.err(),
        ),
    }
}

/// Handles the result of a read.
pub(crate) fn loaded(
    parts: &mut Parts,
    step: &mut StepContext,
    load: LoadId,
    result: Result<Vec<Batch>, ReadError>,
) {
    let Parts { metadata, lifecycle, logs, loads, replication, .. } = parts;

    let Some(Load { log, purpose, began }) = loads.take(load) else { return };
    disk_timing::disk_responded(metadata, logs, loads, replication, step, began);
    match &result {
        Err(ReadError::Damaged(why)) => logs.log_damaged(lifecycle, step, log, why),
        Err(ReadError::Io(error))
            if matches!(purpose, LoadPurpose::Serve(_) | LoadPurpose::Follower(..)) =>
        {
            logs.read_failed(metadata, step, log, &error.message);
        }
        _ => {}
    }

    match purpose {
        LoadPurpose::Replay(upto) => replay::replay_loaded(parts, step, log, upto, result),
        LoadPurpose::Serve(serving) => fetches::metadata_read(
            &parts.metadata,
            &mut parts.metadata_log,
            &mut parts.logs,
            step,
            serving,
            result,
        ),
        LoadPurpose::OldRecords(of, from) => old_records::old_records_read(
            &parts.metadata,
            &mut parts.logs,
            &mut parts.replication,
            step,
            of,
            from,
            result,
        ),
        LoadPurpose::Scrub(from) => scrubber::piece_read(parts, step, log, from, result),
        LoadPurpose::Move(number) => {
            move_copy::piece_read(&mut parts.lifecycle, &mut parts.logs, step, number, result)
        }
        LoadPurpose::Follower(answer, from) => {
            replication::leader::follower_read(parts, step, answer, log, from, result)
        }
    }
}
