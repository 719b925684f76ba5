//! An idempotent producer whose sequence numbers are about to wrap around to 0, which happens after
//! 2^31 records.
//!
//! It sends single requests, since our client always begins with sequence 0. It is also less
//! careful than the client: it repeats unanswered requests again and again, and relies on the
//! broker to recognise duplicates.

use std::collections::VecDeque;

use bytes::Bytes;
use quipu_client::{CallError, Command, Event, Target, TopicPartition};
use quipu_protocol::ids::ProducerId;
use quipu_protocol::record::BatchBuilder;
use quipu_protocol::wire::{ErrorCode, Request, Response};
use serde::{Deserialize, Serialize};

use super::{Env, Workload, produce_by_hand};
use crate::history::{Fate, Sent};

/// What it adds to its id. Only a producer that the cluster can have forgotten may begin midway.
const FOREIGN_IDS: i64 = 1 << 60;

/// The default for older plans, which lack this field.
fn one() -> usize {
    1
}

/// The plan of such a producer.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct WraparoundProducerPlan {
    /// The partition to write to.
    pub partition: (String, i32),
    /// The number of records until its sequence numbers wrap around.
    pub left: i32,
    /// The maximum number of records in a batch.
    pub batch: u64,
    /// The maximum number of batches in flight.
    #[serde(default = "one")]
    pub in_flight: usize,
    /// The approximate time between batches, in milliseconds.
    pub every_ms: u64,
}

/// A batch that is not acknowledged yet. It is sent again until it is.
struct Batch {
    numbers: Vec<u64>,
    bytes: Bytes,
    /// The number of batches created before it.
    nth: usize,
    attempts: u32,
    asked: Option<u64>,
}

/// The producer, and the batches that it has sent.
pub struct WraparoundProducer {
    plan: WraparoundProducerPlan,
    identity: Option<(ProducerId, i16)>,
    /// The tag of the pending request for a producer id.
    asked: Option<u64>,
    next: i32,
    /// The unacknowledged batches, in order of their sequence numbers.
    batches: VecDeque<Batch>,
    filled: usize,
    tags: u64,
    /// Whether a batch of this life is acknowledged. If so, the broker knows the next sequence
    /// number.
    known: bool,
    /// Whether it has stopped writing for the rest of this life.
    retired: bool,
}

impl WraparoundProducer {
    /// Creates a producer that follows the plan.
    pub fn new(plan: WraparoundProducerPlan) -> WraparoundProducer {
        let (batches, known, retired) = (VecDeque::new(), false, false);
        WraparoundProducer {
            plan,
            identity: None,
            asked: None,
            next: 0,
            batches,
            filled: 0,
            tags: 0,
            known,
            retired,
        }
    }

    fn partition(&self) -> TopicPartition {
        TopicPartition::new(self.plan.partition.0.as_str(), self.plan.partition.1)
    }

    fn ask(&mut self, env: &mut Env<'_>, target: Target, request: Request) -> Option<u64> {
        self.tags += 1;
        env.commands.push(Command::Call { tag: self.tags, target, request, timeout_ms: 10_000 });
        Some(self.tags)
    }

    fn fill(&mut self, env: &mut Env<'_>, (id, epoch): (ProducerId, i16)) {
        let (mut numbers, mut batch) =
            (Vec::new(), BatchBuilder::new().producer(id, epoch, self.next));
        for _ in 0..=env.rng.below(self.plan.batch) {
            let (number, record) = env
                .history
                .send(Sent { in_flight: self.plan.in_flight, ..env.sent(self.partition()) });
            produce_by_hand::push(&mut batch, &record);
            numbers.push(number);
        }
        self.next = sequence_after(self.next, numbers.len());
        let bytes = batch.build().to_bytes();
        self.batches.push_back(Batch {
            numbers,
            bytes,
            nth: self.filled,
            attempts: 0,
            asked: None,
        });
        self.filled += 1;
    }

    /// Sends all batches that are not in flight, in order. A broker accepts any sequence number
    /// from a producer of which it has no records. If it may lack a batch, the later ones therefore
    /// wait for that batch.
    fn send(&mut self, env: &mut Env<'_>) {
        for at in 0..self.batches.len() {
            let batch = &self.batches[at];
            let again = batch.attempts > u32::from(batch.asked.is_some());
            if batch.asked.is_none() && (at == 0 || !again) {
                let request = produce_by_hand::produce(&self.partition(), batch.bytes.clone());
                self.batches[at].attempts += 1;
                self.batches[at].asked = self.ask(env, Target::Leader(self.partition()), request);
            }
            if again || !self.known {
                break;
            }
        }
    }

    fn answered(&mut self, env: &mut Env<'_>, at: usize, result: Result<Response, CallError>) {
        self.batches[at].asked = None;
        let response = match result {
            Ok(Response::Produce(response)) => response,
            Ok(_) => return,
            Err(why) => return env.say(|| format!("no answer: {why}")),
        };
        let told = response.responses.first().and_then(|t| t.partition_responses.first());
        let Some(told) = told else { return };
        match told.error_code {
            ErrorCode::NONE => self.written(env, at, Some(told.base_offset)),
            ErrorCode::DUPLICATE_SEQUENCE_NUMBER => self.written(env, at, None),
            ErrorCode::INVALID_TIMESTAMP => self.give_up(env, at),
            other => env.say(|| format!("refused: {other} {:?}", told.error_message)),
        }
    }

    fn written(&mut self, env: &mut Env<'_>, at: usize, base: Option<i64>) {
        self.known = true;
        for (i, number) in self.batches.remove(at).into_iter().flat_map(|b| b.numbers).enumerate() {
            env.history.sent(number, env.now, Fate::Done(base.map(|base| base + i as i64)));
            env.trace.mark(&[env.now, number]);
        }
    }

    /// Gives up all batches, because the clocks are too far apart for one of them. It is unknown
    /// whether an earlier attempt wrote that batch, and whether the later ones will be written. The
    /// producer therefore stops writing.
    fn give_up(&mut self, env: &mut Env<'_>, at: usize) {
        for (place, batch) in std::mem::take(&mut self.batches).into_iter().enumerate() {
            let never = place == at && batch.attempts == 1;
            let fate = if never { Fate::Failed } else { Fate::Unknown };
            env.say(|| format!("records {:?} are given up: {fate:?}", batch.numbers));
            batch.numbers.into_iter().for_each(|number| env.history.sent(number, env.now, fate));
        }
        self.retired = true;
    }

    fn identified(&mut self, env: &mut Env<'_>, result: Result<Response, CallError>) {
        let identity = match result {
            Ok(Response::InitProducerId(response)) => produce_by_hand::identified(&response),
            Ok(other) => panic!("a question for a producer id is answered with {other:?}"),
            Err(why) => Err(format!("no answer: {why}")),
        };
        match identity {
            Ok((id, epoch)) => {
                self.identity = Some((ProducerId(id.0 + FOREIGN_IDS), epoch));
                self.next = i32::MAX - self.plan.left;
            }
            Err(why) => env.say(|| why),
        }
    }
}

/// Returns the sequence number after `records` more. The number after 2^31-1 is 0.
fn sequence_after(sequence: i32, records: usize) -> i32 {
    ((sequence as usize + records) % (1 << 31)) as i32
}

impl Workload for WraparoundProducer {
    fn kind(&self) -> &'static str {
        "veteran"
    }

    fn started(&mut self, env: &mut Env<'_>) {
        env.tick_about_ms(self.plan.every_ms);
    }

    fn tick(&mut self, env: &mut Env<'_>) {
        env.tick_about_ms(self.plan.every_ms);
        match self.identity {
            None if env.loading && self.asked.is_none() => {
                self.asked = self.ask(env, Target::Any, produce_by_hand::identity());
            }
            Some(identity) if env.loading && !self.retired => {
                // A broker remembers only as many batches as may be in flight, and the oldest
                // unacknowledged one must be among them.
                let oldest = self.batches.front().map_or(self.filled, |b| b.nth);
                if self.filled - oldest < self.plan.in_flight {
                    self.fill(env, identity);
                }
                self.send(env);
            }
            _ => self.send(env),
        }
    }

    fn told(&mut self, env: &mut Env<'_>, event: Event) {
        let Event::Answered { tag, result } = event else { return };
        if self.asked.take_if(|asked| *asked == tag).is_some() {
            self.identified(env, result);
        } else if let Some(at) = self.batches.iter().position(|batch| batch.asked == Some(tag)) {
            self.answered(env, at, result);
        }
    }

    fn ended(&mut self) {
        self.batches.clear();
        (self.identity, self.asked, self.known, self.retired) = (None, None, false, false);
    }

    fn is_at_rest(&self) -> bool {
        self.batches.is_empty()
    }

    fn waits_for(&self) -> String {
        let numbers: Vec<&Vec<u64>> = self.batches.iter().map(|b| &b.numbers).collect();
        format!(
            "records {numbers:?} to be written; {} is the sequence number after them",
            self.next
        )
    }
}

#[cfg(test)]
mod tests {
    use super::sequence_after;

    #[test]
    fn sequence_numbers_wrap_around() {
        assert_eq!(sequence_after(i32::MAX - 1, 1), i32::MAX);
        assert_eq!(sequence_after(i32::MAX, 1), 0);
        assert_eq!(sequence_after(i32::MAX - 1, 3), 1);
    }
}
