//! A processor with exactly-once semantics: in one transaction, it writes records to several
//! partitions and commits the offset of the input from which it made them.
//!
//! Its input is imaginary: one input for each record, numbered like offsets. Only the committed
//! offset of its group says which of them are processed. Two processors may share a transactional
//! id. Each then fences the other one again and again, as after a process that was paused and
//! replaced.

use std::collections::BTreeMap;

use bytes::Bytes;
use quipu_client::{CallError, ClientSettings, Command, Event, Target, TopicPartition};
use quipu_protocol::ids::ProducerId;
use quipu_protocol::record::BatchBuilder;
use quipu_protocol::wire::{ApiKey, ErrorCode, Response};
use serde::{Deserialize, Serialize};

use super::{Env, Workload, produce_by_hand, transaction_requests as requests};
use crate::history::{Fate, Transaction};

/// The name of the processors' topic if it is compacted. Each record has a key of its own, so
/// compaction removes only aborted records, and their markers.
pub const COMPACTED_LEDGER: &str = "compacted-ledger";

/// The plan of such a processor.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct TransactionalProcessorPlan {
    /// The transactional id. The name of the group is the same.
    pub id: String,
    /// The topic for the records, and its number of partitions. No other client writes to it
    /// without a transaction.
    pub topic: (String, i32),
    /// The approximate time between transactions, in milliseconds.
    pub every_ms: u64,
    /// The transaction timeout in milliseconds.
    pub timeout_ms: i32,
    /// The percentage of transactions that it aborts.
    pub aborts_percent: u64,
    /// The percentage of transactions after which it stays silent for longer than the timeout.
    pub stalls_percent: u64,
    /// Whether it is an older client, without KIP-890: it keeps its producer epoch after a
    /// transaction, and adds partitions to transactions itself.
    pub is_old: bool,
}

/// How long it is at rest after its last transaction before it says so, in microseconds. Consumers
/// look for new records meanwhile.
const REST_US: u64 = 3_000_000;

/// What the processor does next, or is doing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    /// Gets a producer id and epoch, which fences earlier processors.
    Identify,
    /// Gets the committed offset of its group.
    Position,
    /// Waits for the next transaction.
    Idle,
    /// Adds the partitions to the transaction.
    AddPartitions,
    /// Writes the nth batch.
    Write(usize),
    /// Adds the group to the transaction.
    AddGroup,
    /// Commits the offset in the transaction.
    CommitOffset,
    /// Commits or aborts the transaction.
    End,
}

/// A batch of the open transaction.
struct Batch {
    partition: i32,
    numbers: Vec<u64>,
    bytes: Bytes,
}

/// The open transaction.
struct Open {
    /// Its index in the history.
    nth: usize,
    batches: Vec<Batch>,
    commits: bool,
}

/// A processor with exactly-once semantics.
pub struct TransactionalProcessor {
    plan: TransactionalProcessorPlan,
    identity: (ProducerId, i16),
    /// The next sequence number, by partition.
    sequences: BTreeMap<i32, i32>,
    /// The number of processed inputs.
    position: i64,
    open: Option<Open>,
    step: Step,
    /// The tag of the request in flight.
    asked: Option<u64>,
    tags: u64,
    /// Whether a request got no response. It may still arrive, in a later transaction of the same
    /// producer epoch.
    is_astray: bool,
    /// Since when the load is over and no transaction is open.
    rests_since: Option<u64>,
    is_at_rest: bool,
}

impl TransactionalProcessor {
    /// Creates a processor that follows the plan.
    pub fn new(plan: TransactionalProcessorPlan) -> TransactionalProcessor {
        TransactionalProcessor {
            plan,
            identity: (ProducerId(-1), -1),
            sequences: BTreeMap::new(),
            position: 0,
            open: None,
            step: Step::Identify,
            asked: None,
            tags: 0,
            is_astray: false,
            rests_since: None,
            is_at_rest: false,
        }
    }

    fn partition(&self, index: i32) -> TopicPartition {
        TopicPartition::new(self.plan.topic.0.as_str(), index)
    }

    /// Sends the request of the current step.
    fn act(&mut self, env: &mut Env<'_>) {
        let (id, topic) = (&self.plan.id, &self.plan.topic.0);
        let batches = self.open.as_ref().map(|open| &open.batches[..]).unwrap_or_default();
        let coordinator = || Target::Transactions(id.clone());
        let (target, request) = match self.step {
            Step::Identify => (coordinator(), requests::identify(id, self.plan.timeout_ms)),
            Step::Position => (Target::Group(id.clone()), requests::position(id, topic)),
            Step::Idle => return,
            Step::AddPartitions => {
                let partitions = batches.iter().map(|batch| batch.partition).collect();
                (coordinator(), requests::add_partitions(id, self.identity, topic, partitions))
            }
            Step::Write(nth) => {
                let partition = self.partition(batches[nth].partition);
                let request = requests::produce(id, &partition, batches[nth].bytes.clone());
                (Target::Leader(partition), request)
            }
            Step::AddGroup => (coordinator(), requests::add_group(id, self.identity)),
            Step::CommitOffset => {
                let next = self.position + self.records() as i64;
                (Target::Group(id.clone()), requests::commit_offset(id, self.identity, topic, next))
            }
            Step::End => {
                let open = self.open.as_ref().expect("a transaction is open");
                if open.commits {
                    env.history.transactions[open.nth].commits_at.get_or_insert(env.now);
                }
                (coordinator(), requests::end(id, self.identity, open.commits))
            }
        };
        self.tags += 1;
        self.asked = Some(self.tags);
        env.commands.push(Command::Call { tag: self.tags, target, request, timeout_ms: 10_000 });
    }

    fn records(&self) -> usize {
        self.open.iter().flat_map(|open| &open.batches).map(|batch| batch.numbers.len()).sum()
    }

    /// Begins a transaction that writes to some partitions.
    fn begin(&mut self, env: &mut Env<'_>) {
        let mut batches = Vec::new();
        for partition in 0..self.plan.topic.1 {
            if batches.is_empty() && partition + 1 == self.plan.topic.1 || env.rng.percent(60) {
                batches.push(self.fill(env, partition));
            }
        }
        let records: Vec<u64> =
            batches.iter().flat_map(|batch| batch.numbers.iter().copied()).collect();
        let inputs = (self.position, self.position + records.len() as i64);
        env.history.transactions.push(Transaction {
            id: self.plan.id.clone(),
            records,
            inputs,
            commits_at: None,
            fate: Fate::Open,
        });
        let nth = env.history.transactions.len() - 1;
        env.say(|| {
            let (id, epoch) = self.identity;
            let records = batches.iter().map(|batch| (batch.partition, &batch.numbers));
            format!(
                "transaction {nth} of producer {id} epoch {epoch}: {:?}",
                records.collect::<Vec<_>>()
            )
        });
        self.open =
            Some(Open { nth, batches, commits: !env.rng.percent(self.plan.aborts_percent) });
        self.step = if self.plan.is_old { Step::AddPartitions } else { Step::Write(0) };
    }

    fn fill(&mut self, env: &mut Env<'_>, index: i32) -> Batch {
        let sequence = self.sequences.entry(index).or_default();
        let (id, epoch) = self.identity;
        let mut batch = BatchBuilder::new().producer(id, epoch, *sequence).transactional();
        let mut numbers = Vec::new();
        for _ in 0..=env.rng.below(3) {
            let (number, record) =
                env.history.send(env.sent(TopicPartition::new(self.plan.topic.0.as_str(), index)));
            produce_by_hand::push(&mut batch, &record);
            numbers.push(number);
        }
        *sequence += numbers.len() as i32;
        Batch { partition: index, numbers, bytes: batch.build().to_bytes() }
    }

    fn answered(&mut self, env: &mut Env<'_>, result: Result<Response, CallError>) {
        let response = match result {
            Ok(response) => response,
            Err(why) => {
                self.is_astray = true;
                return env.say(|| format!("{:?}: no answer: {why}", self.step));
            }
        };
        let code = requests::code(&response);
        env.trace.mark(&[env.now, self.tags]);
        match code {
            ErrorCode::NONE => self.done(env, &response),
            // The processor tries again.
            code if code.retriable() || code == ErrorCode::CONCURRENT_TRANSACTIONS => {}
            code => {
                env.say(|| format!("{:?} is refused: {code}", self.step));
                self.give_up(env);
            }
        }
    }

    /// Continues with the next step.
    fn done(&mut self, env: &mut Env<'_>, response: &Response) {
        let batches = self.open.as_ref().map_or(0, |open| open.batches.len());
        self.step = match self.step {
            Step::Identify => {
                (self.identity, self.is_astray) = (requests::identity(response), false);
                self.sequences.clear();
                Step::Position
            }
            Step::Position => {
                self.position = requests::committed_offset(response).max(0);
                Step::Idle
            }
            Step::Idle => Step::Idle,
            Step::AddPartitions => Step::Write(0),
            Step::Write(nth) => {
                self.written(env, nth, requests::base_offset(response));
                match () {
                    () if nth + 1 < batches => Step::Write(nth + 1),
                    () if self.plan.is_old => Step::AddGroup,
                    () => Step::CommitOffset,
                }
            }
            Step::AddGroup => Step::CommitOffset,
            Step::CommitOffset => Step::End,
            Step::End => {
                if let Some(next) = requests::next_identity(response) {
                    self.identity = next;
                    self.sequences.clear();
                }
                return self.ended_transaction(env);
            }
        };
        self.act(env);
    }

    fn written(&mut self, env: &mut Env<'_>, nth: usize, base: i64) {
        let batch = &self.open.as_ref().expect("a transaction is open").batches[nth];
        for (offset, number) in (base..).zip(&batch.numbers) {
            env.history.sent(*number, env.now, Fate::Done((base >= 0).then_some(offset)));
        }
    }

    fn ended_transaction(&mut self, env: &mut Env<'_>) {
        let records = self.records();
        let Some(open) = self.open.take() else { return };
        env.say(|| {
            format!(
                "transaction {} is {}",
                open.nth,
                if open.commits { "committed" } else { "aborted" }
            )
        });
        env.history.transactions[open.nth].fate =
            if open.commits { Fate::Done(None) } else { Fate::Failed };
        self.position += if open.commits { records as i64 } else { 0 };
        self.step = match () {
            () if self.is_astray => Step::Identify,
            () if env.rng.percent(30) => Step::Position,
            () => Step::Idle,
        };
        if env.rng.percent(self.plan.stalls_percent) {
            env.tick_about_ms(self.plan.timeout_ms as u64 * 2);
        }
    }

    /// Begins again with a new producer epoch. If the transaction was to be committed, its outcome
    /// is unknown.
    fn give_up(&mut self, env: &mut Env<'_>) {
        if let Some(open) = self.open.take() {
            let transaction = &mut env.history.transactions[open.nth];
            let fate = if transaction.commits_at.is_some() { Fate::Unknown } else { Fate::Failed };
            transaction.fate = fate;
            for number in open.batches.iter().flat_map(|batch| &batch.numbers) {
                if env.history.sends[*number as usize].fate == Fate::Open {
                    env.history.sent(*number, env.now, Fate::Unknown);
                }
            }
        }
        self.step = Step::Identify;
    }
}

impl Workload for TransactionalProcessor {
    fn kind(&self) -> &'static str {
        "processor"
    }

    fn settings(&mut self, settings: &mut ClientSettings) {
        if self.plan.is_old {
            let versions =
                [(ApiKey::Produce, 11), (ApiKey::TxnOffsetCommit, 4), (ApiKey::EndTxn, 4)];
            settings.newest_versions.extend(versions);
        }
    }

    fn started(&mut self, env: &mut Env<'_>) {
        env.tick_about_ms(self.plan.every_ms);
    }

    fn tick(&mut self, env: &mut Env<'_>) {
        env.tick_about_ms(self.plan.every_ms);
        let rests = self.open.is_none() && !env.loading;
        self.rests_since = rests.then(|| self.rests_since.unwrap_or(env.now));
        self.is_at_rest = self.rests_since.is_some_and(|since| env.now - since > REST_US);
        if self.asked.is_some() || rests {
            return;
        }
        if self.step == Step::Idle {
            self.begin(env);
        }
        self.act(env);
    }

    fn told(&mut self, env: &mut Env<'_>, event: Event) {
        let Event::Answered { tag, result } = event else { return };
        if self.asked.take_if(|asked| *asked == tag).is_some() {
            self.answered(env, result);
        }
    }

    fn ended(&mut self) {
        (self.open, self.asked, self.step) = (None, None, Step::Identify);
        (self.rests_since, self.is_at_rest) = (None, false);
    }

    fn is_at_rest(&self) -> bool {
        self.is_at_rest
    }

    fn waits_for(&self) -> String {
        if self.open.is_some() {
            format!("{:?} of a transaction", self.step)
        } else {
            "consumers to read its last transaction".into()
        }
    }
}
