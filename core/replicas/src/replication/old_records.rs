//! Records that a follower takes from its old log while it copies the log anew. The leader's log
//! may be damaged, too, in another place. Without this, the copy would never get past that place,
//! and neither log would be repaired.

use quipu_log::log::Log;
use quipu_log::replica::Role;
use quipu_log::replica::divergence::OffsetAndEpoch;
use quipu_log::replica::log_copy::LogCopy;
use quipu_metadata::Metadata;
use quipu_protocol::ids::{LogId, LogRange, Offset};
use quipu_protocol::record::Batch;
use quipu_step::step_context::StepContext;
use quipu_storage::error::ReadError;

use crate::Replicas;
use crate::log_loads::LoadPurpose;
use crate::replication::follower_log;

/// Reads the records that the leader has failed to read from the old log, if it has them.
pub(crate) fn read_old_records(
    metadata: &Metadata,
    replicas: &mut Replicas,
    step: &mut StepContext,
    log: LogId,
) {
    let Some(old) = usable_old_log(metadata, replicas, log) else { return };
    let from = replicas.partitions[&log].log.end();

    // Only committed records are certain to be the same as the leader's.
    let below = old.high_watermark();
    if (old.start()..below).contains(&from) {
        let max_bytes = metadata.bounds().replay_bytes;
        let range = LogRange { log: log.outdated(), from, below, max_bytes, at_least_one: true };

        replicas.loads.read(step, range, LoadPurpose::OldRecords(log, from));
    }
}

/// Appends the records that were read from the old log at `from` to the copy, as far as they
/// still continue it.
pub(crate) fn old_records_read(
    metadata: &Metadata,
    replicas: &mut Replicas,
    step: &mut StepContext,
    log: LogId,
    from: Offset,
    result: Result<Vec<Batch>, ReadError>,
) {
    let Some(old) = usable_old_log(metadata, replicas, log) else { return };
    let partition = &replicas.partitions[&log];
    let Role::Follows(following) = &partition.role else { return };

    // Compacted logs have gaps, so the batches themselves would not show that the copy has
    // begun again meanwhile.
    if partition.log.end() != from {
        return;
    }

    let leader = following.leader();
    let mut batches = match result {
        Ok(batches) => batches,
        Err(error @ (ReadError::Damaged(_) | ReadError::Io(_))) => {
            return step.warn(partition.line(format!(
                "{partition}: broker {leader} cannot read offset {from}, nor can this broker from \
                 its old log: {error}. The copy goes on once a replica that can read it leads"
            )));
        }
        // The disk has not set the old log aside yet. The next refused fetch reads it again.
        Err(ReadError::Gone(_) | ReadError::Remote(_)) => return,
    };

    let mut tip = OffsetAndEpoch::of(&partition.log);
    let continuing = batches.iter().map(Batch::header).take_while(|header| {
        let is_known = old.epochs().of(header.last_offset()) == Some(header.leader_epoch);
        let follows = header.follows(tip.end, tip.epoch);

        tip = OffsetAndEpoch { epoch: header.leader_epoch, end: header.next_offset() };
        is_known && follows
    });
    batches.truncate(continuing.count());

    let Some(last) = batches.last() else { return };
    step.info(partition.line(format!(
        "{partition}: broker {leader} cannot read offset {from}, so the offsets up to {} are copied \
         from this broker's old log",
        last.header().last_offset()
    )));
    follower_log::take_batches(metadata, replicas, step, log, &batches);
    replicas.replication.followed_changed(leader, log);
}

/// Returns the old log of a copy, unless the leader may have other records or fewer tombstones
/// than it needs.
fn usable_old_log<'a>(metadata: &Metadata, replicas: &'a Replicas, log: LogId) -> Option<&'a Log> {
    let partition = replicas.partitions.get(&log).filter(|_| metadata.is_ready())?;
    let old = partition.copy.as_ref().and_then(LogCopy::outdated)?;

    let image = metadata.image();
    let is_superseded =
        image.unclean_election(log).is_some_and(|elected| elected > OffsetAndEpoch::of(old).epoch);

    // Tombstones are removed only below the watermark.
    let is_compacted =
        old.compacted_below().max(partition.log.end()) >= image.compaction_watermark(log);

    (is_compacted && !is_superseded).then_some(old)
}
