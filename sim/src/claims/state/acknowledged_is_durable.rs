//! S10: when a produce request is acknowledged, its records would survive a power loss at that
//! instant.

use quipu_protocol::ids::LogId;
use quipu_protocol::wire::{ErrorCode, Response};
use quipu_step::interface::Effect;

use crate::claims::{Claim, Verdict};
use crate::log_model::BrokerModel;
use crate::scene::Scene;

/// The claim.
pub struct AcknowledgedIsDurable;

impl Claim for AcknowledgedIsDurable {
    fn id(&self) -> &'static str {
        "S10"
    }

    fn says(&self) -> &'static str {
        "an acknowledged record is on disk"
    }

    fn told(&mut self, scene: &Scene<'_>, before: &BrokerModel, effect: &Effect) -> Verdict {
        let Effect::Reply { response: Response::Produce(response), .. } = effect else {
            return Ok(());
        };
        for topic in &response.responses {
            let Some(named) = scene.broker.image().topic(&topic.name) else { continue };
            for part in &topic.partition_responses {
                let acked = part.error_code == ErrorCode::NONE && part.base_offset >= 0;
                let id = LogId { topic: named.id, partition: part.index };
                // The broker may have lost the leadership of this partition while the request
                // waited for other partitions. It may have removed the log since, and copy it
                // again. Whether the record is kept then depends on other brokers (H12).
                if !acked || !scene.broker.leads(id) {
                    continue;
                }
                // In a damaged log, the records need not be as they were written.
                let Some(log) = before.logs.get(&id).filter(|_| !scene.is_damaged(before, id))
                else {
                    continue;
                };
                // Records that retention has removed since are not lost.
                if part.base_offset >= log.start
                    && !log.is_durable(id, part.base_offset, scene.disk)
                {
                    return Err(format!(
                        "{}-{} offset {} is acknowledged, but a power loss now could take it",
                        topic.name, part.index, part.base_offset
                    ));
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use quipu_protocol::ids::{LeaderEpoch, Offset, TopicId};
    use quipu_protocol::record::{Batch, BatchBuilder};
    use quipu_protocol::time::Timestamp;
    use quipu_storage::disk::Disk;
    use quipu_storage::ops::StoreOp;

    use super::*;
    use crate::disk::SimDisk;

    const LOG: LogId = LogId { topic: TopicId([1; 16]), partition: 0 };

    /// Returns a model and a disk with the same batch. The flags say whether the file and its name
    /// in the directory are synced.
    fn written(sync_file: bool, sync_dir: bool) -> (BrokerModel, SimDisk) {
        let mut batch =
            BatchBuilder::plain(Timestamp(1), &[(None, Some(Bytes::from_static(b"v")))]);
        batch.stamp(Offset(0), LeaderEpoch(0));
        let mut model = BrokerModel::default();
        let written = crate::batch::read(&batch.to_bytes()).unwrap();
        model.effect(&append(batch.clone()), &[written], |_| None);
        let disk = SimDisk::new(1);
        let dir = format!("t-0-{}", LOG.topic);
        disk.create_dir(&dir).unwrap();
        disk.sync(&[], &[""]).unwrap();
        let file = disk.create(&format!("{dir}/{:020}.log", 0)).unwrap();
        disk.write_at(&file, 0, &[batch.to_bytes()]).unwrap();
        if sync_file {
            disk.sync(&[file], &[]).unwrap();
        }
        if sync_dir {
            disk.sync(&[], &[&dir]).unwrap();
        }
        (model, disk)
    }

    fn append(batch: Batch) -> Effect {
        let op = StoreOp::Append { log: LOG, batches: vec![batch], roll: false };
        Effect::Store {
            lane: quipu_protocol::ids::LaneId(0),
            mark: quipu_protocol::ids::WriteSequence(1),
            op,
        }
    }

    #[test]
    fn acknowledged_record_must_be_synced() {
        let durable =
            |(model, disk): (BrokerModel, SimDisk)| model.logs[&LOG].is_durable(LOG, 0, &disk);
        assert!(!durable(written(false, true)));
        assert!(!durable(written(true, false)), "the file's name is not on disk");
        assert!(durable(written(true, true)));
    }
}
