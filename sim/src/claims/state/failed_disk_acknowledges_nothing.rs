//! P5: once its disk has failed, a broker acknowledges only records that were committed before.
//! With acks=1 it may also acknowledge records that were on the disk before, if the response only
//! waited for other partitions.

use std::collections::{BTreeMap, BTreeSet};

use quipu_base::caller::Caller;
use quipu_core::broker::Broker;
use quipu_protocol::ids::LogId;
use quipu_protocol::wire::Response;
use quipu_protocol::wire::messages::produce::PartitionProduceResponse;
use quipu_step::interface::{Effect, Input, Request};
use quipu_storage::lanes::METADATA_DIR;
use quipu_storage::ops::StoreOp;

use crate::claims::{Claim, Verdict};
use crate::log_model::BrokerModel;
use crate::scene::Scene;

/// The claim.
pub struct FailedDiskAcknowledgesNothing {
    lives: Vec<Life>,
}

/// State of a broker's process.
#[derive(Clone, Default)]
struct Life {
    /// Set once the disk has failed: the high watermark and the flushed offset of each log at that
    /// moment.
    failed: Option<BTreeMap<LogId, (i64, i64)>>,
    /// The flushed offsets of the logs in further directories that have failed.
    offline: BTreeMap<LogId, i64>,
    /// Produce requests with acks=1, which wait for this disk alone.
    local: BTreeSet<Caller>,
    /// Logs that the broker has removed. A response that waited for other partitions may still
    /// acknowledge records in them.
    left: BTreeSet<LogId>,
}

impl FailedDiskAcknowledgesNothing {
    /// Returns the claim for `servers` brokers.
    pub fn new(servers: usize) -> FailedDiskAcknowledgesNothing {
        FailedDiskAcknowledgesNothing { lives: vec![Life::default(); servers] }
    }
}

impl Claim for FailedDiskAcknowledgesNothing {
    fn id(&self) -> &'static str {
        "P5"
    }

    fn says(&self) -> &'static str {
        "after a failed write nothing is acknowledged"
    }

    fn asking(&mut self, server: usize, broker: &Broker, input: &Input) {
        let life = &mut self.lives[server];
        match input {
            Input::Stored { result: Err(_), lane }
                if broker.lanes().dir_of(*lane) != METADATA_DIR =>
            {
                let dir = broker.lanes().dir_of(*lane);
                let placed =
                    broker.logs().filter(|(log, ..)| broker.placement(log.id()).dir == dir);
                life.offline.extend(
                    placed.map(|(log, ..)| (log.id(), log.flushed().max(log.high_watermark()).0)),
                );
            }
            Input::Stored { result: Err(_), .. } => {
                let marks = broker
                    .logs()
                    .map(|(log, ..)| (log.id(), (log.high_watermark().0, log.flushed().0)));
                life.failed = Some(marks.collect());
            }
            Input::Request { to, request: Request::Produce(produce), .. } if produce.acks == 1 => {
                life.local.insert(*to);
            }
            _ => {}
        }
    }

    fn told(&mut self, scene: &Scene<'_>, _: &BrokerModel, effect: &Effect) -> Verdict {
        let life = &mut self.lives[scene.server];
        if let Effect::Store { op: StoreOp::Remove { log } | StoreOp::SetAside { log }, .. } =
            effect
        {
            life.left.insert(*log);
        }
        if let Effect::Placed { log, .. } = effect {
            life.offline.remove(log);
        }

        let Effect::Reply { to, response } = effect else { return Ok(()) };
        let local = life.local.remove(to);

        let flushed = |topic: &str, partition: i32| {
            let log = scene.broker.image().topic(topic).map(|t| LogId { topic: t.id, partition });
            log.and_then(|log| life.offline.get(&log).copied()).unwrap_or(i64::MAX)
        };
        if !life.offline.is_empty()
            && matches!(response, Response::Produce(_))
            && acknowledges(response, flushed)
        {
            return Err(format!("a log directory has failed, but it answers {response:?}"));
        }
        let Some(marks) = &life.failed else { return Ok(()) };
        let below = |topic: &str, partition: i32| {
            let named = scene.broker.image().topic(topic);
            let log = named.map(|t| LogId { topic: t.id, partition });
            match log.and_then(|log| marks.get(&log)) {
                Some((high, flushed)) => {
                    if local {
                        *high.max(flushed)
                    } else {
                        *high
                    }
                }
                None if log.is_some_and(|log| life.left.contains(&log)) => i64::MAX,
                None => 0,
            }
        };
        if acknowledges(response, below) {
            return Err(format!("its disk has failed, but it answers {response:?}"));
        }
        Ok(())
    }

    fn ended(&mut self, server: usize, _: bool) {
        self.lives[server] = Life::default();
    }
}

/// Returns true if a response acknowledges a write that was not committed yet. `below` returns the
/// offset up to which a partition was committed.
fn acknowledges(response: &Response, below: impl Fn(&str, i32) -> i64) -> bool {
    match response {
        Response::Produce(r) => r.responses.iter().any(|t| {
            let fresh = |p: &PartitionProduceResponse| p.base_offset >= below(&t.name, p.index);
            t.partition_responses.iter().any(|p| p.error_code.is_none() && fresh(p))
        }),
        Response::OffsetCommit(r) => {
            r.topics.iter().flat_map(|t| &t.partitions).any(|p| p.error_code.is_none())
        }
        Response::CreateTopics(r) => r.topics.iter().any(|t| t.error_code.is_none()),
        Response::DeleteTopics(r) => r.responses.iter().any(|t| t.error_code.is_none()),
        Response::DeleteRecords(r) => {
            r.topics.iter().flat_map(|t| &t.partitions).any(|p| p.error_code.is_none())
        }
        Response::InitProducerId(r) => r.error_code.is_none(),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use quipu_protocol::wire::ErrorCode;
    use quipu_protocol::wire::messages::delete_topics::{
        DeletableTopicResult, DeleteTopicsResponse,
    };
    use quipu_protocol::wire::messages::produce::{ProduceResponse, TopicProduceResponse};

    use super::*;

    fn deleted(error_code: ErrorCode) -> Response {
        let one = DeletableTopicResult { error_code, ..Default::default() };
        DeleteTopicsResponse { responses: vec![one], ..Default::default() }.into()
    }

    #[test]
    fn success_after_a_disk_failure_breaks_the_claim() {
        assert!(acknowledges(&deleted(ErrorCode::NONE), |_, _| 0));
        assert!(!acknowledges(&deleted(ErrorCode::KAFKA_STORAGE_ERROR), |_, _| 0));
        let heartbeat = quipu_protocol::wire::messages::heartbeat::HeartbeatResponse::default();
        assert!(!acknowledges(&heartbeat.into(), |_, _| 0), "nothing is written for it");
    }

    #[test]
    fn only_committed_records_are_served_after_a_disk_failure() {
        let one = PartitionProduceResponse { base_offset: 7, ..Default::default() };
        let topic = TopicProduceResponse {
            name: "t".into(),
            partition_responses: vec![one],
            ..Default::default()
        };
        let produced =
            Response::from(ProduceResponse { responses: vec![topic], ..Default::default() });
        assert!(acknowledges(&produced, |_, _| 7));
        assert!(!acknowledges(&produced, |_, _| 8));
    }
}
