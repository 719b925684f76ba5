//! A producer that was replaced and does not know it. A newer producer epoch has written, so its
//! own batches must be refused.
//!
//! Both epochs of the producer send single requests, one after the other, since our client would
//! never do this.

use std::collections::BTreeMap;

use quipu_client::{CallError, Command, Event, Target, TopicPartition};
use quipu_protocol::ids::ProducerId;
use quipu_protocol::record::BatchBuilder;
use quipu_protocol::wire::{ErrorCode, Request, Response};
use serde::{Deserialize, Serialize};

use super::{Env, Workload, produce_by_hand};
use crate::history::{Fate, FencedWrite};

/// The plan for both epochs of the producer.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct FencedProducerPlan {
    /// The partition to write to.
    pub partition: (String, i32),
    /// The approximate time between actions, in milliseconds.
    pub every_ms: u64,
}

/// The record in flight.
#[derive(Clone, Copy, Debug)]
struct Attempt {
    number: u64,
    epoch: i16,
    sequence: i32,
    /// Whether its epoch is older than the newest one that has written.
    fenced: bool,
}

/// The producer, in its old and its new epoch.
pub struct FencedProducer {
    plan: FencedProducerPlan,
    identity: Option<ProducerId>,
    /// The newest epoch that has written, and its next sequence.
    newest: (i16, i32),
    /// Whether the previous epoch still has to write.
    haunts: bool,
    attempt: Option<Attempt>,
    asked: Option<u64>,
    tags: u64,
    /// The offsets of records, by epoch and sequence.
    written: BTreeMap<(i16, i32), i64>,
}

impl FencedProducer {
    /// Creates a producer that follows the plan.
    pub fn new(plan: FencedProducerPlan) -> FencedProducer {
        FencedProducer {
            plan,
            identity: None,
            newest: (0, 0),
            haunts: false,
            attempt: None,
            asked: None,
            tags: 0,
            written: BTreeMap::new(),
        }
    }

    fn partition(&self) -> TopicPartition {
        TopicPartition::new(self.plan.partition.0.as_str(), self.plan.partition.1)
    }

    fn ask(&mut self, env: &mut Env<'_>, target: Target, request: Request) {
        self.tags += 1;
        self.asked = Some(self.tags);
        env.commands.push(Command::Call { tag: self.tags, target, request, timeout_ms: 10_000 });
    }

    /// Writes one record. If the outcome of the last one is unknown, writes that one again.
    /// Otherwise writes a new one with the previous epoch, the newest one, or a new one.
    fn write(&mut self, env: &mut Env<'_>, id: ProducerId) {
        let attempt = self.attempt.unwrap_or_else(|| {
            let ((epoch, sequence), fenced) = match () {
                () if std::mem::take(&mut self.haunts) => ((self.newest.0 - 1, 1), true),
                () if self.newest.1 > 0 && env.rng.percent(50) => ((self.newest.0 + 1, 0), false),
                () => (self.newest, false),
            };
            let sent = env.sent(self.partition());
            let (number, _) = env.history.send(sent);
            Attempt { number, epoch, sequence, fenced }
        });
        self.attempt = Some(attempt);
        let record = env.history.record(attempt.number);
        let mut batch = BatchBuilder::new().producer(id, attempt.epoch, attempt.sequence);
        produce_by_hand::push(&mut batch, &record);
        let request = produce_by_hand::produce(&self.partition(), batch.build().to_bytes());
        self.ask(env, Target::Leader(self.partition()), request);
    }

    fn produced(&mut self, env: &mut Env<'_>, code: ErrorCode, base: i64) {
        let Some(attempt) = self.attempt else { return };
        env.trace.mark(&[env.now, attempt.number, u64::from(attempt.fenced)]);
        match code {
            ErrorCode::NONE => {
                if attempt.fenced
                    && !self.is_known(env, attempt, base)
                    && !env.history.is_trimmed(&self.partition())
                {
                    let words = format!("a record of epoch {} at {base}", attempt.epoch);
                    let fenced_at = self.written[&(self.newest.0, 0)];
                    env.history.fenced_writes.push(FencedWrite {
                        partition: self.partition(),
                        fenced_at,
                        words,
                    });
                }
                // A broker whose disk has lost the newer epoch accepts the older one again. That
                // does not guarantee that the record is kept.
                self.settle(
                    env,
                    if attempt.fenced { Fate::Unknown } else { Fate::Done(Some(base)) },
                );
                if !attempt.fenced {
                    self.written.insert((attempt.epoch, attempt.sequence), base);
                    self.haunts =
                        attempt.epoch > self.newest.0 || self.newest.0 > 0 && env.rng.percent(30);
                    self.newest = (attempt.epoch, attempt.sequence + 1);
                }
            }
            ErrorCode::INVALID_PRODUCER_EPOCH if attempt.fenced => self.settle(env, Fate::Failed),
            ErrorCode::INVALID_PRODUCER_EPOCH
            | ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER
            | ErrorCode::DUPLICATE_SEQUENCE_NUMBER
            | ErrorCode::INVALID_TIMESTAMP => {
                env.say(|| format!("refused: {code}: it begins again, as somebody else"));
                self.settle(env, Fate::Unknown);
                self.identity = None;
            }
            // Other errors may be temporary: the producer tries again.
            _ => {}
        }
    }

    /// Returns whether the record of this epoch and sequence was acknowledged at this offset
    /// before. A deposed leader that does not know it yet does not know the newer epoch either. It
    /// recognises a duplicate and writes nothing.
    fn is_known(&self, env: &Env<'_>, attempt: Attempt, base: i64) -> bool {
        env.history.several && self.written.get(&(attempt.epoch, attempt.sequence)) == Some(&base)
    }

    fn settle(&mut self, env: &mut Env<'_>, fate: Fate) {
        if let Some(attempt) = self.attempt.take() {
            env.history.sent(attempt.number, env.now, fate);
        }
    }

    fn answered(&mut self, env: &mut Env<'_>, result: Result<Response, CallError>) {
        match result {
            Ok(Response::InitProducerId(r)) => match produce_by_hand::identified(&r) {
                Ok((id, epoch)) => {
                    self.identity = Some(id);
                    (self.newest, self.haunts) = ((epoch, 0), false);
                    self.written.clear();
                }
                Err(why) => env.say(|| why),
            },
            Ok(Response::Produce(r)) => {
                if let Some(told) = r.responses.first().and_then(|t| t.partition_responses.first())
                {
                    self.produced(env, told.error_code, told.base_offset);
                }
            }
            Ok(_) => {}
            Err(why) => env.say(|| format!("no answer: {why}")),
        }
    }
}

impl Workload for FencedProducer {
    fn kind(&self) -> &'static str {
        "zombie"
    }

    fn started(&mut self, env: &mut Env<'_>) {
        env.tick_about_ms(self.plan.every_ms);
    }

    fn tick(&mut self, env: &mut Env<'_>) {
        env.tick_about_ms(self.plan.every_ms);
        match self.identity {
            _ if self.asked.is_some() || !env.loading && self.attempt.is_none() => {}
            Some(id) => self.write(env, id),
            None => {
                self.ask(env, Target::Any, produce_by_hand::identity());
            }
        }
    }

    fn told(&mut self, env: &mut Env<'_>, event: Event) {
        let Event::Answered { tag, result } = event else { return };
        if self.asked.take_if(|asked| *asked == tag).is_some() {
            self.answered(env, result);
        }
    }

    fn ended(&mut self) {
        (self.identity, self.attempt, self.asked) = (None, None, None);
    }

    fn is_at_rest(&self) -> bool {
        self.attempt.is_none()
    }

    fn waits_for(&self) -> String {
        format!("{:?} to be written or refused", self.attempt)
    }
}
