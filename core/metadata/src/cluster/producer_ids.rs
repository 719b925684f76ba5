//! Producer ids, allocated to brokers in blocks (Kafka: `ProducerIdControlManager`,
//! `ProducerIdsBlock`).

use quipu_base::config::BrokerConfig;
use quipu_protocol::ids::{BrokerId, LeaderEpoch};
use quipu_protocol::time::Timestamp;
use quipu_protocol::wire::error::ErrorCode;

use crate::cluster::heartbeats::check_run;
use crate::cluster::records::MetadataRecord;
use crate::cluster::view::ControllerView;

/// The number of ids in a block (Kafka: `ProducerIdsBlock.PRODUCER_ID_BLOCK_SIZE`).
pub const BLOCK: i64 = 1000;

/// The latest time that counts for an id, in the year 2248. A wrong clock cannot use up the ids,
/// and they stay exact as JSON numbers.
const LATEST_MS: i64 = 1 << 43;

/// The most ids that a controller skips while they are ahead of its clock. The clock passes them in
/// 72 minutes.
const MOST_SKIPPED: u64 = 1 << 32;

/// Returns the lowest id that a controller may allocate in an epoch of the metadata quorum.
///
/// Running producers may have ids that the metadata does not know: after a faulty disk or a restored
/// backup, or from a cluster that this one has replaced. A leader would then take the records of a
/// new producer for retries of an old one with the same id, and acknowledge them without appending
/// them. So each millisecond has its own block.
pub fn lowest_free_id(config: &BrokerConfig, epoch: LeaderEpoch, now: Timestamp) -> i64 {
    let is_new_cluster = epoch <= LeaderEpoch(1);

    if is_new_cluster && config.counts_producer_ids_from_zero { 0 } else { first_id_of(now) }
}

/// Returns the lowest id of a controller's first block, given the next one of its metadata.
///
/// Ids that are ahead of the clock count on from the metadata, and so did those of any history that
/// the metadata has lost. Such a loss always comes with a new controller, which therefore skips a
/// random number of ids.
pub fn lowest_id_of_new_controller(next: i64, lowest_free: i64, random: u64) -> i64 {
    match next > lowest_free {
        true => next.saturating_add((random % MOST_SKIPPED) as i64),
        false => lowest_free,
    }
}

/// Returns the first id in the block of a millisecond.
pub(super) fn first_id_of(now: Timestamp) -> i64 {
    now.0.clamp(0, LATEST_MS) * BLOCK
}

/// Allocates a block of ids from `lowest` on to this run of a broker. No id is ever allocated
/// twice.
pub fn grant_from(
    view: &ControllerView<'_>,
    broker: BrokerId,
    incarnation: u64,
    lowest: i64,
) -> Result<MetadataRecord, ErrorCode> {
    check_run(view, broker, incarnation)?;

    let first = view.image.next_producer_id().max(lowest);
    let end = first.checked_add(BLOCK).ok_or(ErrorCode::UNKNOWN_SERVER_ERROR)?;
    Ok(MetadataRecord::ProducerIdsGranted { broker, incarnation, first, end })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::image::MetadataImage;

    #[test]
    fn no_two_blocks_overlap_and_each_is_for_the_run_that_asked() {
        let mut image = MetadataImage::default();
        let config = BrokerConfig::default();
        image.apply(&MetadataRecord::BrokerStarted { broker: BrokerId(1), incarnation: 5 });
        image.apply(&MetadataRecord::ProducerIdsAllocated { next: 700 });

        let record =
            grant_from(&ControllerView { image: &image, config: &config }, BrokerId(1), 5, 0)
                .unwrap();
        let granted = |first| MetadataRecord::ProducerIdsGranted {
            broker: BrokerId(1),
            incarnation: 5,
            first,
            end: first + BLOCK,
        };

        assert_eq!(record, granted(700));
        image.apply(&record);
        let view = ControllerView { image: &image, config: &config };
        assert_eq!(grant_from(&view, BrokerId(1), 5, 1000), Ok(granted(1700)));
        assert_eq!(grant_from(&view, BrokerId(1), 5, 9000), Ok(granted(9000)));

        let code = |broker, run| grant_from(&view, BrokerId(broker), run, 0).unwrap_err();
        assert_eq!(
            (code(1, 4), code(2, 5)),
            (ErrorCode::STALE_BROKER_EPOCH, ErrorCode::BROKER_ID_NOT_REGISTERED)
        );
    }
}
