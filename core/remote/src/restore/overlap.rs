//! Joins an object to a remote log, if it begins within those that the log has.
//!
//! An upload begins within the one before if a deletion has overtaken that, or if an unclean election
//! has replaced its last records. Only in the first case do the objects have the same records.

use quipu_metadata::cluster::remote::catalog::RemoteCatalog;
use quipu_metadata::cluster::remote::remote_log::RemoteLog;
use quipu_protocol::ids::{LeaderEpoch, LogId, Offset};
use quipu_storage::remote::keys::Owner;
use quipu_storage::remote::object::RemoteObject;
use quipu_storage::remote::segment::RemoteSegment;
use quipu_storage::remote::store::{ObjectStore, RemoteResult};
use quipu_storage::remote::upload::Uploaded;

/// Returns a new last segment, and those that must be added again after it, since they alone have
/// earlier records. Returns `None` if it may not have the same records as they.
pub(super) fn with_uncovered(
    store: &dyn ObjectStore,
    owner: Owner,
    catalog: &RemoteCatalog,
    log: LogId,
    new: Uploaded,
) -> RemoteResult<Option<Vec<Uploaded>>> {
    let Some(remote) = catalog.log(log) else { return Ok(None) };
    let object = |segment| RemoteObject { owner, log, segment };
    let mut all = vec![new];
    let mut last = new.segment;

    for earlier in uncovered(remote, new.segment) {
        match catalog.described(earlier) {
            Some(found) if continues(store, &object(earlier), &object(last))? => all.push(found),
            _ => return Ok(None),
        }
        last = earlier;
    }
    Ok(Some(all))
}

/// Returns the segments that a new one would take out of a log although they alone have earlier
/// records, the last one first.
pub(super) fn uncovered(
    remote: &RemoteLog,
    new: RemoteSegment,
) -> impl Iterator<Item = RemoteSegment> + '_ {
    let earlier = |later: &RemoteSegment| {
        remote.segments.after(later.id.base).next().filter(|_| remote.would_uncover(later))
    };

    std::iter::successors(earlier(&new), earlier)
}

/// Returns whether two objects are of one history. Logs with the same leader epoch at an offset are
/// equal up to there.
fn continues(
    store: &dyn ObjectStore,
    earlier: &RemoteObject,
    later: &RemoteObject,
) -> RemoteResult<bool> {
    if earlier.segment.id.epoch == later.segment.id.epoch {
        return Ok(true);
    }

    let last = earlier.segment.end + -1;
    match (epoch_at(store, earlier, last), epoch_at(store, later, last)) {
        (Ok(one), Ok(other)) => Ok(one.is_some() && one == other),
        (Err(error), _) | (_, Err(error)) if !error.is_of_object() => Err(error),
        _ => Ok(false),
    }
}

/// Returns the leader epoch of the first batch that ends beyond an offset.
fn epoch_at(
    store: &dyn ObjectStore,
    object: &RemoteObject,
    offset: Offset,
) -> RemoteResult<Option<LeaderEpoch>> {
    let index = object.read_index(store)?;
    let Some(number) = index.block_after(offset) else { return Ok(None) };

    let block = object.read_block(store, &index.blocks[number])?;
    let mut headers = block.batches.iter().map(|batch| batch.header());
    Ok(headers.find(|header| header.next_offset() > offset).map(|header| header.leader_epoch))
}
