//! S9: a fetch never returns records at or beyond the high watermark, and returns the records that
//! were written. Its markers have no headers, and a batch without records comes only alone.

use quipu_protocol::wire::messages::fetch::PartitionData;
use quipu_protocol::wire::{ErrorCode, Records, Response};

use crate::batch::{self, Written};
use crate::claims::tiering::may_be_tiered;
use crate::claims::{Claim, Verdict};
use crate::log_model::{BrokerModel, LogModel};
use crate::scene::Scene;

/// The claim.
pub struct ReadsBelowHighWatermark;

impl Claim for ReadsBelowHighWatermark {
    fn id(&self) -> &'static str {
        "S9"
    }

    fn says(&self) -> &'static str {
        "only committed records are read"
    }

    fn sending(&mut self, scene: &Scene<'_>, model: &BrokerModel, answer: &Response) -> Verdict {
        let Response::Fetch(fetch) = answer else { return Ok(()) };
        for topic in &fetch.responses {
            let named = scene
                .broker
                .image()
                .topic_by_id(topic.topic_id)
                .or(scene.broker.image().topic(&topic.topic));
            let Some(named) = named else { continue };
            for part in topic.partitions.iter().filter(|p| p.error_code == ErrorCode::NONE) {
                let id =
                    quipu_protocol::ids::LogId { topic: named.id, partition: part.partition_index };
                let is_remote =
                    |log: &LogModel| may_be_tiered(named) && ends_below(part, log.start);

                if let Some(log) = model.logs.get(&id).filter(|log| !is_remote(log)) {
                    committed(log, part, scene.is_damaged(model, id))
                        .map_err(|why| format!("{}-{}: {why}", named.name, id.partition))?;
                }
            }
        }
        Ok(())
    }
}

/// Returns whether the first batch ends below the start of the local log. The broker then has it from
/// an object, which T1 judges.
fn ends_below(part: &PartitionData, start: i64) -> bool {
    let Some(Records::Held(chunks)) = &part.records else { return false };

    batch::read(&chunks.concat()).is_some_and(|first| first.next <= start)
}

/// Checks that all returned records were written and are committed. No checksum covers the leader
/// epoch of a batch, so a damaged disk may return any.
fn committed(log: &LogModel, part: &PartitionData, damaged: bool) -> Verdict {
    let Some(Records::Held(chunks)) = &part.records else { return Ok(()) };
    let batches = batch::read_all(&chunks.concat());
    let is_alone = batches.len() == 1;

    for batch in batches {
        if batch.marker_record.is_some_and(|record| record.has_headers) {
            return Err(format!("{batch:?} is returned with its headers"));
        }
        if batch.count == 0 && !is_alone {
            return Err(format!("{batch:?} is returned beside other batches"));
        }
        if batch.next > log.committed {
            return Err(format!("{batch:?} is returned, but only {} is committed", log.committed));
        }
        let written = log.at(batch.base);
        let is_it = |w: &Written| {
            let epoch = if damaged { w.epoch } else { batch.epoch };
            log.may_be(w, Some(&Written { epoch, ..with_headers_of(batch, w) }))
        };
        if !log.has_hole && !written.is_some_and(is_it) {
            return Err(format!("{batch:?} is returned, but {written:?} was written"));
        }
    }
    Ok(())
}

/// Returns a batch as it was written, if it is that marker without its headers.
fn with_headers_of(returned: Written, written: &Written) -> Written {
    let hash = |batch: &Written| batch.marker_record.map(|record| record.hash);
    if hash(&returned).is_none() || hash(&returned) != hash(written) {
        return returned;
    }

    let Written { size, hash, marker_record, .. } = *written;
    Written { size, hash, marker_record, ..returned }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use quipu_protocol::ids::{LeaderEpoch, Offset, ProducerId};
    use quipu_protocol::record::control::{Ends, Marker, Outcome};
    use quipu_protocol::record::{Batch, BatchBuilder};
    use quipu_protocol::time::Timestamp;

    use super::*;

    fn bytes(value: &'static str) -> Bytes {
        let mut batch = BatchBuilder::plain(Timestamp(1), &[(None, Some(Bytes::from(value)))]);
        batch.stamp(Offset(4), LeaderEpoch(0));
        batch.to_bytes()
    }

    fn of_epoch(epoch: i32) -> Bytes {
        let mut batch = BatchBuilder::plain(Timestamp(1), &[(None, Some(Bytes::from("a")))]);
        batch.stamp(Offset(4), LeaderEpoch(epoch));
        batch.to_bytes()
    }

    fn part(bytes: Bytes) -> PartitionData {
        PartitionData { records: Some(Records::Held(vec![bytes])), ..Default::default() }
    }

    fn log(committed: i64) -> LogModel {
        LogModel::of(vec![batch::read(&bytes("a")).unwrap()], committed)
    }

    #[test]
    fn uncommitted_read_breaks_the_claim() {
        assert!(committed(&log(4), &part(bytes("a")), false).is_err());
        assert!(committed(&log(5), &part(bytes("b")), true).is_err());
        assert!(committed(&log(5), &part(of_epoch(7)), false).is_err());
    }

    #[test]
    fn last_committed_record_may_be_read() {
        assert!(committed(&log(5), &part(bytes("a")), false).is_ok());
        assert!(committed(&log(5), &part(of_epoch(7)), true).is_ok(), "a flipped bit of the epoch");
        assert!(committed(&log(0), &part(Bytes::new()), false).is_ok());
    }

    #[test]
    fn marker_is_returned_without_its_headers_and_otherwise_unchanged() {
        let marker = |outcome, ends| {
            let producer_id = ProducerId(7);
            let marker =
                Marker { producer_id, producer_epoch: 0, coordinator_epoch: 1, outcome, ends };
            marker.build(Timestamp(1)).to_bytes()
        };
        let ends = Some(Ends { first_offset: Offset(0), last_stable_offset: Offset(1) });
        let log = LogModel::of(vec![batch::read(&marker(Outcome::Abort, ends)).unwrap()], 1);

        assert!(committed(&log, &part(marker(Outcome::Abort, None)), false).is_ok());
        assert!(committed(&log, &part(marker(Outcome::Abort, ends)), false).is_err());
        assert!(committed(&log, &part(marker(Outcome::Commit, None)), false).is_err());
    }

    #[test]
    fn batch_without_records_is_returned_only_alone() {
        let empty = Batch::filler(Offset(3), Offset(4), LeaderEpoch(0)).to_bytes();
        let both = Bytes::from([empty.clone(), bytes("a")].concat());
        let log = LogModel::of(batch::read_all(&both), 5);

        assert!(committed(&log, &part(empty), false).is_ok());
        assert!(committed(&log, &part(both), false).is_err());
    }
}
