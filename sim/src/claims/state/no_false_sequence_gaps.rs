//! P9: a producer is not told of a gap in its sequence numbers (OUT_OF_ORDER_SEQUENCE_NUMBER) when
//! the gap is a batch that the broker itself refused for now.
//!
//! After this error, librdkafka numbers the batches of all its partitions anew, and writes twice
//! what it has no response for yet.

use std::collections::BTreeMap;

use quipu_base::caller::Caller;
use quipu_core::broker::Broker;
use quipu_protocol::ids::{LogId, ProducerId};
use quipu_protocol::wire::messages::produce::ProduceResponse;
use quipu_protocol::wire::{ErrorCode, Response};
use quipu_step::interface::{Effect, Input, Produce, Request};
use quipu_storage::ops::StoreOp;

use crate::claims::{Claim, Verdict};
use crate::log_model::BrokerModel;
use crate::scene::Scene;

/// How long after a refusal, in microseconds, batches that were sent before it may still arrive.
const UNDER_WAY: u64 = 4_000_000;
/// Errors that pass by themselves, and for which nothing was written.
const FOR_NOW: [ErrorCode; 3] = [
    ErrorCode::NOT_LEADER_OR_FOLLOWER,
    ErrorCode::NOT_ENOUGH_REPLICAS,
    ErrorCode::KAFKA_STORAGE_ERROR,
];

/// A topic and partition, the producer that writes to it, and its producer epoch.
type Lane = (String, i32, ProducerId, i16);

/// The claim.
pub struct NoFalseSequenceGaps {
    brokers: Vec<Lanes>,
}

#[derive(Clone, Default)]
struct Lanes {
    /// How many requests and responses there were.
    events: u64,
    /// Produce requests in flight: the event at which they arrived, and the first sequence number
    /// of each batch.
    asked: BTreeMap<Caller, (u64, Vec<(Lane, i32)>)>,
    /// Each batch that was refused for now, by its first sequence number.
    refused: BTreeMap<Lane, BTreeMap<i32, Refusal>>,
    /// The first sequence number of the newest batch that was appended.
    appended: BTreeMap<Lane, i32>,
}

/// The refusal of one batch.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Refusal {
    /// When the producer was told, in microseconds.
    told: u64,
    /// The event since which the batch counts as refused. The broker judges a batch when it
    /// arrives, but responds when all batches of the request are durable. A batch that it has
    /// appended counts as refused only once it says so: until then, others follow it without a gap.
    since: u64,
}

impl NoFalseSequenceGaps {
    /// Returns the claim for `servers` brokers.
    pub fn new(servers: usize) -> NoFalseSequenceGaps {
        NoFalseSequenceGaps { brokers: vec![Lanes::default(); servers] }
    }
}

impl Claim for NoFalseSequenceGaps {
    fn id(&self) -> &'static str {
        "P9"
    }

    fn says(&self) -> &'static str {
        "a batch that is refused for a while causes no sequence gap for later ones"
    }

    fn asking(&mut self, server: usize, broker: &Broker, input: &Input) {
        let server_lanes = &mut self.brokers[server];
        match input {
            Input::Request { to, request: Request::Produce(produce), .. } => {
                server_lanes.ask(*to, lanes(broker, produce));
            }
            Input::Gone { conn } => server_lanes.asked.retain(|to, _| to.conn != *conn),
            _ => {}
        }
    }

    fn told(&mut self, scene: &Scene<'_>, before: &BrokerModel, effect: &Effect) -> Verdict {
        let lanes = &mut self.brokers[scene.server];
        match effect {
            Effect::Reply { to, response: Response::Produce(answer) } => {
                let next = |lane: &Lane| next_sequence(scene, before, lane);
                lanes.answered(*to, answer, scene.now.mono.0, &next)
            }
            Effect::Store { op: StoreOp::Append { log, batches, .. }, .. } => {
                let topic = scene.broker.image().topic_by_id(log.topic);
                for header in
                    batches.iter().map(|batch| batch.header()).filter(|h| h.has_producer())
                {
                    let name = topic.map_or(String::new(), |topic| topic.name.clone());
                    lanes.appended(
                        (name, log.partition, header.producer_id, header.producer_epoch),
                        header.base_sequence,
                    );
                }
                Ok(())
            }
            _ => Ok(()),
        }
    }

    fn ended(&mut self, server: usize, _: bool) {
        self.brokers[server] = Lanes::default();
    }
}

/// Returns the sequence number that continues a log, if the log has batches of the producer.
fn next_sequence(
    scene: &Scene<'_>,
    model: &BrokerModel,
    (topic, partition, producer, epoch): &Lane,
) -> Option<i32> {
    let topic = scene.broker.image().topic(topic).map(|topic| topic.id);
    let log = topic.and_then(|topic| model.logs.get(&LogId { topic, partition: *partition }));
    let batches = log.map(|log| &log.batches[..]);
    let last =
        batches.unwrap_or_default().iter().rev().find(|batch| batch.producer == producer.0)?;

    if last.producer_epoch < *epoch {
        Some(0)
    } else {
        // Sequence numbers wrap around to 0.
        (!last.is_marker)
            .then(|| last.sequence.wrapping_add((last.next - last.base) as i32) & i32::MAX)
    }
}

/// Returns the lane and the first sequence number of each batch in a request that has a producer
/// id.
fn lanes(broker: &Broker, produce: &Produce) -> Vec<(Lane, i32)> {
    let mut lanes = Vec::new();
    for topic in &produce.topics {
        let by_id = topic.id.and_then(|id| broker.image().topic_by_id(id)).map(|topic| &topic.name);
        let name = by_id.unwrap_or(&topic.name);
        for (partition, batch) in &topic.partitions {
            let header = batch.as_ref().ok().map(|batch| batch.header());
            if let Some(header) = header.filter(|header| header.has_producer()) {
                let lane = (name.clone(), *partition, header.producer_id, header.producer_epoch);
                lanes.push((lane, header.base_sequence));
            }
        }
    }
    lanes
}

impl Lanes {
    fn ask(&mut self, to: Caller, batches: Vec<(Lane, i32)>) {
        self.events += 1;
        self.asked.insert(to, (self.events, batches));
    }

    /// Forgets the refusals up to a batch that is in the log now, whether or not the producer is
    /// told so. If something is missing after that batch, the broker has not refused it.
    fn appended(&mut self, lane: Lane, first: i32) {
        if let Some(refused) = self.refused.get_mut(&lane) {
            refused.retain(|earlier, _| *earlier > first);
        }
        self.appended.insert(lane, first);
    }

    /// `next` returns the sequence number that continues a lane in the log, if that is known.
    fn answered(
        &mut self,
        to: Caller,
        answer: &ProduceResponse,
        now: u64,
        next: &dyn Fn(&Lane) -> Option<i32>,
    ) -> Verdict {
        self.events += 1;
        let (arrived, batches) = self.asked.remove(&to).unwrap_or_default();
        for (lane, first) in batches {
            let topic = answer.responses.iter().find(|topic| topic.name == lane.0);
            let part = topic
                .and_then(|topic| topic.partition_responses.iter().find(|p| p.index == lane.1));
            let Some(code) = part.map(|part| part.error_code) else { continue };
            if code == ErrorCode::NONE {
                self.refused.remove(&lane);
            } else if FOR_NOW.contains(&code) {
                let in_the_log = self.appended.get(&lane).is_some_and(|newest| first <= *newest);
                let since = if in_the_log { self.events } else { arrived };
                self.refused.entry(lane).or_default().insert(first, Refusal { told: now, since });
            } else if code == ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER
                && let Some(refused) = self.refused.get_mut(&lane)
                && next(&lane).is_none_or(|missing| refused.contains_key(&missing))
            {
                // If something is missing before the first refused batch, the broker has not
                // refused it.
                refused.remove(&first);

                // The gap begins at the first refused batch. If that was not sent again, the
                // producer has given it up.
                let blamed =
                    |refusal: &Refusal| now - refusal.told < UNDER_WAY && refusal.since < arrived;
                let first_refused = refused.range(..first).next();
                let Some((earlier, refusal)) = first_refused.filter(|(_, refusal)| blamed(refusal))
                else {
                    continue;
                };
                let (topic, partition, producer, _) = &lane;
                return Err(format!(
                    "producer {producer} gets an out-of-order error for sequence {first} in \
                     {topic}-{partition}, {} us after sequence {earlier} was refused with a \
                     retriable error: {:?}",
                    now - refusal.told,
                    part.and_then(|part| part.error_message.as_ref())
                ));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use quipu_protocol::ids::ConnId;
    use quipu_protocol::wire::messages::produce::{PartitionProduceResponse, TopicProduceResponse};

    use super::*;

    /// Answers batches that have these first sequence numbers with these errors, one every two
    /// seconds. Returns the verdict on the last response.
    fn told(answers: &[(i32, ErrorCode)]) -> Verdict {
        let mut lanes = Lanes::default();
        let mut verdict = Ok(());
        for (at, (first, error_code)) in answers.iter().copied().enumerate() {
            let to = Caller { conn: ConnId(1), seq: at as u64 };
            lanes.ask(to, vec![(("t".into(), 0, ProducerId(5), 0), first)]);
            let part = PartitionProduceResponse { error_code, ..Default::default() };
            let topic = TopicProduceResponse {
                name: "t".into(),
                partition_responses: vec![part],
                ..Default::default()
            };
            let answer = ProduceResponse { responses: vec![topic], ..Default::default() };
            verdict = lanes.answered(to, &answer, at as u64 * 2_000_000, &|_| None);
        }
        verdict
    }

    #[test]
    fn false_sequence_gap_breaks_the_claim() {
        let (gap, few) = (ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER, ErrorCode::NOT_ENOUGH_REPLICAS);
        assert!(told(&[(4, few), (5, gap)]).is_err());
        assert!(told(&[(5, gap)]).is_ok());
        assert!(told(&[(4, few), (4, ErrorCode::NONE), (6, gap)]).is_ok(), "it was sent again");
        assert!(told(&[(4, few), (3, ErrorCode::MESSAGE_TOO_LARGE), (5, gap)]).is_ok(), "long ago");
        assert!(
            told(&[(4, few), (4, gap)]).is_ok(),
            "what comes before it is missing: a disk has lost it"
        );
        assert!(
            told(&[(4, few), (4, gap), (5, gap)]).is_ok(),
            "and so it is for what was sent behind it"
        );
    }

    #[test]
    fn batch_that_the_producer_has_given_up_is_its_own_gap() {
        let (gap, full) = (ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER, ErrorCode::KAFKA_STORAGE_ERROR);
        assert!(told(&[(0, full), (2, full), (2, full), (5, gap)]).is_ok());
        assert!(told(&[(0, full), (2, full), (0, full), (5, gap)]).is_err());
    }

    #[test]
    fn refused_batch_does_not_excuse_a_missing_earlier_one() {
        let (lane, to) =
            (("t".to_string(), 0, ProducerId(5), 1), Caller { conn: ConnId(1), seq: 1 });
        for (missing, refused, right) in [(0, 1, true), (0, 0, false), (5, 6, true), (5, 5, false)]
        {
            let mut lanes = Lanes::default();
            lanes
                .refused
                .entry(lane.clone())
                .or_default()
                .insert(refused, Refusal { told: 1, since: 0 });
            lanes.ask(to, vec![(lane.clone(), 9)]);
            let part = PartitionProduceResponse {
                error_code: ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER,
                ..Default::default()
            };
            let topic = TopicProduceResponse {
                name: "t".into(),
                partition_responses: vec![part],
                ..Default::default()
            };
            let answer = ProduceResponse { responses: vec![topic], ..Default::default() };
            assert_eq!(lanes.answered(to, &answer, 1, &|_| Some(missing)).is_ok(), right);
        }
    }

    #[test]
    fn refused_batch_in_the_log_excuses_no_gap() {
        let (lane, mut lanes) = (("t".to_string(), 0, ProducerId(5), 0), Lanes::default());
        let refusal = Refusal { told: 1, since: 1 };
        lanes.refused.entry(lane.clone()).or_default().extend([(4, refusal), (5, refusal)]);
        lanes.appended(lane.clone(), 4);
        assert_eq!(lanes.refused[&lane], BTreeMap::from([(5, refusal)]));
    }

    /// Returns the verdict on batch 6, which arrived without batch 5 while batch 4 was unanswered.
    /// Batch 4 is then refused, and batch 6 told of a gap.
    fn told_behind_an_unanswered_batch(appended: bool) -> Verdict {
        let (lane, mut lanes) = (("t".to_string(), 0, ProducerId(5), 0), Lanes::default());
        let to = |seq| Caller { conn: ConnId(1), seq };
        let answer = |error_code| {
            let part = PartitionProduceResponse { error_code, ..Default::default() };
            let topic = TopicProduceResponse {
                name: "t".into(),
                partition_responses: vec![part],
                ..Default::default()
            };
            ProduceResponse { responses: vec![topic], ..Default::default() }
        };
        lanes.ask(to(1), vec![(lane.clone(), 4)]);
        if appended {
            lanes.appended(lane.clone(), 4);
        }
        lanes.ask(to(2), vec![(lane, 6)]);
        lanes
            .answered(to(1), &answer(ErrorCode::NOT_LEADER_OR_FOLLOWER), 1, &|_| None)
            .expect("it passes by itself");
        lanes.answered(to(2), &answer(ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER), 1, &|_| None)
    }

    #[test]
    fn batch_in_the_log_makes_no_gap_before_its_refusal() {
        assert!(told_behind_an_unanswered_batch(true).is_ok(), "batch 5 was missing");
        assert!(
            told_behind_an_unanswered_batch(false).is_err(),
            "the broker refused batch 4 when it arrived"
        );
    }
}
