//! S35: the records that a fetch gets begin with the batch that has the offset it asks for, or with
//! a later one. A fetch session does not hide a new offset (KIP-227).

use std::collections::BTreeMap;

use quipu_base::caller::Caller;
use quipu_core::broker::Broker;
use quipu_protocol::wire::messages::fetch::{FetchResponse, FetchTopic};
use quipu_protocol::wire::{self, Records, Response};
use quipu_step::interface::{Effect, Input, Request};

use crate::batch;
use crate::claims::{Claim, Verdict};
use crate::log_model::BrokerModel;
use crate::scene::Scene;

/// The claim.
#[derive(Default)]
pub struct FetchesBeginAtTheirOffset {
    /// What each unanswered fetch asks for, by its broker and its caller.
    asked: BTreeMap<(usize, Caller), Vec<FetchTopic>>,
}

impl Claim for FetchesBeginAtTheirOffset {
    fn id(&self) -> &'static str {
        "S35"
    }

    fn says(&self) -> &'static str {
        "a fetch gets no batch that ends before its offset"
    }

    fn asking(&mut self, server: usize, _: &Broker, input: &Input) {
        match input {
            Input::Request { to, request: Request::Api(wire::Request::Fetch(fetch)), .. } => {
                self.asked.insert((server, *to), fetch.topics.clone());
            }
            Input::Gone { conn } => {
                self.asked.retain(|(at, to), _| *at != server || to.conn != *conn);
            }
            _ => {}
        }
    }

    fn told(&mut self, scene: &Scene<'_>, _: &BrokerModel, effect: &Effect) -> Verdict {
        let Effect::Reply { to, response: Response::Fetch(response) } = effect else {
            return Ok(());
        };

        self.asked.remove(&(scene.server, *to)).map_or(Ok(()), |asked| begins_at(&asked, response))
    }

    fn ended(&mut self, server: usize, _: bool) {
        self.asked.retain(|(at, _), _| *at != server);
    }
}

/// Checks the partitions that a request names. Of one that it names twice, the lower offset counts.
fn begins_at(asked: &[FetchTopic], response: &FetchResponse) -> Verdict {
    for topic in &response.responses {
        let is_it = |asked: &&FetchTopic| match asked.topic_id.is_zero() {
            true => asked.topic == topic.topic,
            false => asked.topic_id == topic.topic_id,
        };

        for part in &topic.partitions {
            let named = asked.iter().filter(is_it).flat_map(|asked| &asked.partitions);
            let offset = named
                .filter(|asked| asked.partition == part.partition_index)
                .map(|asked| asked.fetch_offset)
                .min();

            if let (Some(offset), Some(last)) = (offset, part.records.as_ref().and_then(first_end))
                && last < offset
            {
                return Err(format!(
                    "a fetch of {}-{} at offset {offset} gets records up to {last} first",
                    topic.topic, part.partition_index
                ));
            }
        }
    }
    Ok(())
}

/// Returns the last offset of the first batch, or the first offset that is read from disk.
fn first_end(records: &Records) -> Option<i64> {
    match records {
        Records::OnDisk(range) => Some(range.from.0),
        Records::Held(chunks) => {
            let header: Vec<u8> = chunks.iter().flatten().take(batch::HEADER).copied().collect();
            batch::last_offset(&header)
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use quipu_protocol::ids::{LeaderEpoch, Offset};
    use quipu_protocol::record::BatchBuilder;
    use quipu_protocol::time::Timestamp;
    use quipu_protocol::wire::messages::fetch::{
        FetchPartition, FetchableTopicResponse, PartitionData,
    };

    use super::*;

    /// Returns the verdict on a response with the offsets 4 and 5 in one batch.
    fn fetched_at(fetch_offset: i64) -> Verdict {
        let partitions = vec![FetchPartition { fetch_offset, ..Default::default() }];
        let asked = FetchTopic { topic: "t".into(), partitions, ..Default::default() };

        let record = (None, Some(Bytes::from("v")));
        let mut batch = BatchBuilder::plain(Timestamp(1), &[record.clone(), record]);
        batch.stamp(Offset(4), LeaderEpoch(0));
        let records = Some(Records::Held(vec![batch.to_bytes()]));
        let partitions = vec![PartitionData { records, ..Default::default() }];
        let topic = FetchableTopicResponse { topic: "t".into(), partitions, ..Default::default() };

        begins_at(&[asked], &FetchResponse { responses: vec![topic], ..Default::default() })
    }

    #[test]
    fn batch_before_the_fetch_offset_breaks_the_claim() {
        assert!(fetched_at(6).is_err());
    }

    #[test]
    fn fetch_may_begin_within_a_batch_or_in_a_gap() {
        assert!(fetched_at(5).is_ok());
        assert!(fetched_at(2).is_ok());
    }
}
