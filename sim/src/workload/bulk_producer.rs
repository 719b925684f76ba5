//! A producer that loads one topic evenly, at a fixed rate or as fast as the cluster answers.

use quipu_client::{
    Acks, ClientSettings, Command, Event, Outcome, ProducerSettings, TopicPartition,
};
use serde::{Deserialize, Serialize};

use super::{Env, Workload};
use crate::history::{Fate, Sent};

/// The interval at which a producer with a rate sends, in microseconds.
const TICK_US: u64 = 5_000;

/// The most bytes in one request.
pub(crate) const REQUEST_BYTES: usize = 128 << 10;

/// The plan of a bulk producer.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct BulkProducerPlan {
    /// The topic.
    pub topic: String,
    /// The number of its partitions. They get a record each in turn.
    pub partitions: i32,
    /// The acks setting: 1 or -1. With -1, the producer is idempotent.
    pub acks: i8,
    /// The time of the first record, in milliseconds of true time.
    pub starts_at_ms: u64,
    /// The most records without an answer. A record has about 850 bytes on average.
    pub most_open: u64,
    /// How long a batch waits for more records. A partition has at most five batches in flight, or
    /// one with acks=1.
    pub linger_ms: i64,
    /// The records per second. Without a rate, each answer is followed by a new record.
    pub records_per_s: Option<u64>,
}

/// A client that produces many records.
pub struct BulkProducer {
    plan: BulkProducerPlan,
    sent: u64,
    open: u64,
    /// The part of a record that earlier ticks have not sent, for rates below one in each tick.
    owed_millionths: u64,
}

impl BulkProducer {
    /// Creates a producer that follows the plan.
    pub fn new(plan: BulkProducerPlan) -> BulkProducer {
        BulkProducer { plan, sent: 0, open: 0, owed_millionths: 0 }
    }

    fn is_idempotent(&self) -> bool {
        self.plan.acks == -1
    }

    /// Sends up to so many records.
    fn send(&mut self, env: &mut Env<'_>, records: u64) {
        for _ in 0..records.min(self.plan.most_open - self.open) {
            let index = (self.sent % self.plan.partitions as u64) as i32;
            let (tag, record) = env.history.send(Sent {
                idempotent: self.is_idempotent(),
                acks: self.plan.acks,
                in_flight: ProducerSettings::default().max_in_flight,
                ..env.sent(TopicPartition::new(self.plan.topic.as_str(), index))
            });

            self.sent += 1;
            self.open += 1;
            env.commands.push(Command::Produce { tag, record });
        }
    }
}

impl Workload for BulkProducer {
    fn kind(&self) -> &'static str {
        "bulk producer"
    }

    fn settings(&mut self, settings: &mut ClientSettings) {
        settings.request_timeout_ms = 30_000;
    }

    fn started(&mut self, env: &mut Env<'_>) {
        env.commands.push(Command::Producer(ProducerSettings {
            acks: if self.is_idempotent() { Acks::All } else { Acks::Leader },
            idempotent: self.is_idempotent(),
            linger_ms: self.plan.linger_ms,
            batch_bytes: 64 << 10,
            request_max_bytes: REQUEST_BYTES,
            ..ProducerSettings::default()
        }));
        env.tick_in = Some((self.plan.starts_at_ms * 1_000).saturating_sub(env.now));
    }

    fn tick(&mut self, env: &mut Env<'_>) {
        match self.plan.records_per_s {
            _ if !env.loading => {}
            None => self.send(env, self.plan.most_open),
            Some(rate) => {
                self.owed_millionths += rate * TICK_US;
                self.send(env, self.owed_millionths / 1_000_000);
                self.owed_millionths %= 1_000_000;
                env.tick_in = Some(TICK_US);
            }
        }
    }

    fn told(&mut self, env: &mut Env<'_>, event: Event) {
        let Event::Produced { tag, outcome } = event else { return };
        let fate = match outcome {
            Outcome::Done(placed) => Fate::Done(placed.offset.map(|offset| offset.0)),
            Outcome::Failed(_) => Fate::Failed,
            Outcome::Unknown(_) => Fate::Unknown,
        };
        env.history.sent(tag, env.now, fate);
        self.open -= 1;

        if env.loading && self.plan.records_per_s.is_none() && matches!(fate, Fate::Done(_)) {
            self.send(env, 1);
        }
    }

    fn ended(&mut self) {
        self.open = 0;
    }

    fn is_at_rest(&self) -> bool {
        self.open == 0
    }

    fn waits_for(&self) -> String {
        format!("the fate of {} records", self.open)
    }
}
