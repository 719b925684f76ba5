//! S23: records are removed from the start of a log only by DeleteRecords, or by retention when
//! they are too old or too many.
//!
//! A retention that a topic only inherits keeps a record for a day after its append, and a step of
//! the clock ages nothing for a day. No run is that long, so such a topic deletes nothing by age,
//! whatever its timestamps and the clocks show.

use std::collections::BTreeMap;

use quipu_base::topic_names::GROUP_OFFSETS;
use quipu_core::broker::Broker;
use quipu_metadata::cluster::image::Topic;
use quipu_protocol::ids::LogId;
use quipu_protocol::wire;
use quipu_protocol::wire::messages::delete_records::DeleteRecordsRequest;
use quipu_step::interface::{Effect, Input, Request};
use quipu_storage::ops::StoreOp;

use crate::batch::Written;
use crate::claims::tiering::may_be_tiered;
use crate::claims::{Claim, Verdict};
use crate::log_model::BrokerModel;
use crate::scene::Scene;

/// The most bytes that the time of a record takes.
const LONGEST_VARINT: u64 = 10;

/// The claim.
pub struct RetentionAndDeleteRecords {
    /// By broker: the offset below which DeleteRecords requests asked to remove the records of each
    /// partition. The maximum stands for all records.
    asked: Vec<BTreeMap<(String, i32), i64>>,
    /// Records removed in this step: the log, and its start offset before and after.
    removed: Vec<(LogId, i64, i64)>,
}

/// The retention configs of a topic.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Keep {
    /// `retention.ms`, or Kafka's default if the topic does not set it. `None` keeps records for
    /// ever.
    age_ms: Option<i64>,
    /// `retention.bytes`. `None` keeps any number of bytes.
    bytes: Option<u64>,
}

impl Keep {
    pub(crate) fn of(topic: &Topic) -> Keep {
        let number =
            |name: &str| topic.configs.get(name).and_then(|value| value.parse::<i64>().ok());

        Keep {
            age_ms: Some(number("retention.ms").unwrap_or(604_800_000)).filter(|ms| *ms >= 0),
            bytes: number("retention.bytes").and_then(|bytes| u64::try_from(bytes).ok()),
        }
    }

    /// Returns the limits for records that were written in this run.
    fn in_one_run(topic: &Topic) -> Keep {
        let keep = Keep::of(topic);

        Keep { age_ms: keep.age_ms.filter(|_| topic.configs.contains_key("retention.ms")), ..keep }
    }

    /// Returns whether retention may remove a batch from a log of some size.
    pub(crate) fn may_remove(self, now: i64, batch: &Written) -> bool {
        self.bytes.is_some() || self.is_old(now, batch)
    }

    fn is_old(self, now: i64, batch: &Written) -> bool {
        self.age_ms.is_some_and(|ms| now - batch.max_timestamp > ms)
    }
}

impl RetentionAndDeleteRecords {
    /// Returns the claim for `servers` brokers.
    pub fn new(servers: usize) -> RetentionAndDeleteRecords {
        RetentionAndDeleteRecords { asked: vec![BTreeMap::new(); servers], removed: Vec::new() }
    }
}

impl Claim for RetentionAndDeleteRecords {
    fn id(&self) -> &'static str {
        "S23"
    }

    fn says(&self) -> &'static str {
        "retention deletes only records that are too old or too many"
    }

    fn asking(&mut self, server: usize, _: &Broker, input: &Input) {
        if let Input::Request { request: Request::Api(wire::Request::DeleteRecords(it)), .. } =
            input
        {
            note_request(&mut self.asked[server], it);
        }
    }

    fn told(&mut self, _: &Scene<'_>, before: &BrokerModel, effect: &Effect) -> Verdict {
        if let Effect::Store { op: StoreOp::Trim { log, start }, .. } = effect {
            self.removed.push((*log, before.logs.get(log).map_or(0, |g| g.start), start.0));
        }
        Ok(())
    }

    /// Checks removed records only once everything that the step has written is known, because it
    /// counts in what is left.
    fn stepped(&mut self, scene: &Scene<'_>, model: &BrokerModel) -> Verdict {
        let removed_now = std::mem::take(&mut self.removed);
        // On a damaged disk, the age of a batch need not be the one that the broker remembers.
        for (log, from, start) in
            removed_now.into_iter().filter(|(log, ..)| !scene.is_damaged(model, *log))
        {
            // Retention does not apply to the committed offsets of groups and to the metadata. A
            // tiered topic deletes by the metadata, which T2 judges.
            let topic = scene.broker.image().topic_by_id(log.topic);
            let topic = topic.filter(|it| it.name != GROUP_OFFSETS && !may_be_tiered(it));
            let (Some(topic), Some(known)) = (topic, model.logs.get(&log)) else { continue };
            if self.asked.len() > 1 && !scene.broker.leads(log) {
                // A follower's log starts where its leader's log does.
                continue;
            }
            let asked = self.asked[scene.server].get(&(topic.name.clone(), log.partition));
            if start <= asked.copied().unwrap_or(0) {
                continue;
            }

            // Uncommitted batches may be truncated, so nothing may make room for them.
            let high = scene.broker.log(log).map_or(i64::MAX, |it| it.high_watermark().0);
            let first = known.batches.partition_point(|b| b.next <= from);
            let batches: Vec<Written> = known.batches[first..]
                .iter()
                .take_while(|batch| batch.base < high)
                .map(|batch| at_most(batch, known.compacted))
                .collect();
            removed(Keep::in_one_run(topic), scene.now.wall.0, &batches, start)
                .map_err(|why| format!("{}-{}: {why}", topic.name, log.partition))?;
        }
        Ok(())
    }
}

/// Raises the offsets below which the records of each partition were to be deleted.
pub(crate) fn note_request(
    asked: &mut BTreeMap<(String, i32), i64>,
    request: &DeleteRecordsRequest,
) {
    for topic in &request.topics {
        for part in &topic.partitions {
            let to = if part.offset < 0 { i64::MAX } else { part.offset };
            let asked = asked.entry((topic.name.clone(), part.partition_index)).or_insert(to);
            *asked = to.max(*asked);
        }
    }
}

/// Returns a batch with the largest size that it can have now. Compaction can make it grow: it
/// stores the times of the records relative to the delete horizon.
fn at_most(batch: &Written, compacted: i64) -> Written {
    let growth = if batch.next <= compacted { LONGEST_VARINT * batch.count as u64 } else { 0 };

    Written { size: batch.size + growth, ..*batch }
}

/// Checks that the records below `start` may be removed: each batch is too old, or the batches
/// after it are as much as is kept. If a clock was behind, a segment that is beyond the size limit
/// may be followed by one that is too old.
pub(crate) fn removed(keep: Keep, now: i64, log: &[Written], start: i64) -> Verdict {
    let mut left: u64 = log.iter().map(|b| b.size).sum();
    for gone in log.iter().filter(|b| b.next <= start) {
        left -= gone.size;
        if !keep.is_old(now, gone) && keep.bytes.is_none_or(|bytes| left < bytes) {
            return Err(format!(
                "{gone:?} is removed at {now}, with {left} bytes after it; {keep:?}"
            ));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Two batches of 100 bytes with the times 10 and 20.
    fn log() -> [Written; 2] {
        let batch = |base, max_timestamp| Written { max_timestamp, ..Written::one(base, 0, 0) };
        [batch(0, 10), batch(1, 20)]
    }

    fn keep(age_ms: Option<i64>, bytes: Option<u64>) -> Keep {
        Keep { age_ms, bytes }
    }

    #[test]
    fn retention_must_keep_young_records() {
        assert!(removed(keep(Some(5), None), 15, &log(), 1).is_err(), "as old as may be kept");
        assert!(removed(keep(Some(5), None), 20, &log(), 2).is_err(), "the second is young");
        assert!(removed(keep(None, Some(101)), 99, &log(), 1).is_err(), "too little is left");
        assert!(removed(keep(None, None), 99, &log(), 1).is_err());
    }

    #[test]
    fn retention_may_delete_old_records() {
        assert!(removed(keep(Some(5), None), 16, &log(), 1).is_ok());
        assert!(removed(keep(Some(5), None), 26, &log(), 2).is_ok());
        assert!(removed(keep(None, Some(100)), 0, &log(), 1).is_ok());
        assert!(
            removed(keep(Some(5), Some(100)), 26, &log(), 2).is_ok(),
            "the first is too much, the second old"
        );
        assert!(removed(keep(None, None), 0, &log(), 0).is_ok(), "nothing goes");
    }
}
