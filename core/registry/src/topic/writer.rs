//! Writes one change, beside any number of other instances.
//!
//! An attempt decides the change on the state as it has read it, and appends the records in a
//! transaction. It commits only if no committed record lies between what it has read and its own.
//! So each change has seen all earlier ones, and compaction never keeps the record of a loser in place
//! of the winner's. The answer is sent once the records were read back.

use quipu_protocol::mix::mix;
use quipu_protocol::time::Instant;

use crate::api::view::{Decided, Decision};
use crate::error::ApiError;
use crate::interface::Answer;
use crate::request::Route;
use crate::topic::calls::{Called, Failure, Step};
use crate::topic::checks::{Check, Passed};
use crate::topic::reader::{Producer, TopicReader};
use crate::topic::transaction;

/// The pause between two reads while a marker is awaited.
const POLL_MS: i64 = 2;
/// The bounds of the random pause after the first failed attempt, and after any.
const FIRST_BACKOFF_MS: u64 = 10;
const LONGEST_BACKOFF_MS: u64 = 500;

/// The attempts to write one change.
pub(crate) struct ChangeWriter {
    stage: Stage,
    /// The tag of the request under way.
    call: Option<u64>,
    attempts: u32,
    /// The transactions that may have been committed, each with its answer.
    in_doubt: Vec<(Producer, String)>,
    last_failure: Option<String>,
    /// What the last checks have said of the cluster's last restore.
    pub(crate) restored_at: i64,
    /// Whether the change may go to a topic that is not compacted.
    takes_any_topic: bool,
}

/// What an attempt waits for.
enum Stage {
    /// Its beginning.
    Backoff(Instant),
    Check(Check),
    Epoch,
    /// A run of the reader.
    CatchUp(Producer, u64),
    Begin(Change),
    Produce(Change),
    /// The outcome of all before this offset, which is that of its batch.
    Predecessors(Change, i64),
    Commit(Producer),
    ReadBack,
}

/// A decided change.
struct Change {
    producer: Producer,
    decision: Decision,
    /// The offset up to which the topic was read for the decision.
    read_to: i64,
}

impl ChangeWriter {
    pub(crate) fn new(now: Instant, route: &Route) -> ChangeWriter {
        ChangeWriter {
            stage: Stage::Backoff(now),
            call: None,
            attempts: 0,
            in_doubt: Vec::new(),
            last_failure: None,
            restored_at: 0,
            takes_any_topic: matches!(route, Route::SkipIds),
        }
    }

    pub(crate) fn next_wake(&self) -> Option<Instant> {
        if let Stage::Backoff(until) = self.stage { Some(until) } else { None }
    }

    pub(crate) fn awaits(&self, tag: u64) -> bool {
        self.call == Some(tag)
    }

    /// Returns the answer if the reader has applied the batch of one of its attempts.
    pub(crate) fn applied(
        &mut self,
        step: &mut Step<'_>,
        producers: &[Producer],
    ) -> Option<Answer> {
        let at = self.in_doubt.iter().position(|(own, _)| producers.contains(own))?;
        let (own, answer) = self.in_doubt.swap_remove(at);

        if self.open_transaction() != Some(own) {
            self.abort(step);
        }
        Some(Ok(answer))
    }

    /// Goes on after the time has passed, or the reader has read more.
    pub(crate) fn advance(
        &mut self,
        step: &mut Step<'_>,
        reader: &mut TopicReader,
        decide: impl FnOnce(&mut TopicReader) -> Decided,
    ) -> Option<Answer> {
        match self.stage {
            Stage::Backoff(until) if until <= step.now.mono => {
                self.check(step, Check::ForeignGroup)
            }
            Stage::CatchUp(producer, run) if reader.finished >= run => match decide(reader) {
                Ok(decision) if !decision.records.is_empty() => {
                    self.call = Some(transaction::begin(step, producer));
                    self.stage =
                        Stage::Begin(Change { producer, decision, read_to: reader.position });
                }
                decided => return Some(decided.map(|decision| decision.answer)),
            },
            Stage::Predecessors(..) => return self.commit_if_next(step, reader),
            Stage::ReadBack => {
                reader.run_within(step.now.mono, POLL_MS);
            }
            _ => {}
        }
        None
    }

    fn commit_if_next(&mut self, step: &mut Step<'_>, reader: &mut TopicReader) -> Option<Answer> {
        let Stage::Predecessors(change, offset) = &self.stage else { return None };

        if reader.after_last_record > change.read_to || *offset < change.read_to {
            return self.fail(step, Failure::Passing("the topic has changed meanwhile".into()));
        }
        if reader.position < *offset {
            reader.run_within(step.now.mono, POLL_MS);
            return None;
        }

        self.in_doubt.push((change.producer, change.decision.answer.clone()));
        self.call = Some(transaction::commit(step, change.producer));
        self.stage = Stage::Commit(change.producer);
        None
    }

    /// Goes on with the result of its request.
    pub(crate) fn answered(
        &mut self,
        step: &mut Step<'_>,
        reader: &mut TopicReader,
        called: Called,
    ) -> Option<Answer> {
        self.call = None;

        let failure = self.next_stage(step, reader, called).err()?;
        self.fail(step, failure)
    }

    fn next_stage(
        &mut self,
        step: &mut Step<'_>,
        reader: &mut TopicReader,
        called: Called,
    ) -> Result<(), Failure> {
        match &self.stage {
            Stage::Check(check) => match check.answered(step, called, reader.has_seen_topic())? {
                Passed::Next(Check::Compaction) if self.takes_any_topic => self.fence(step),
                Passed::Next(next) => self.check(step, next),
                Passed::All { restored_at } => {
                    self.restored_at = restored_at;
                    self.fence(step);
                }
            },
            Stage::Epoch => {
                let producer = transaction::fenced(step, called)?;
                self.stage = Stage::CatchUp(producer, reader.run_within(step.now.mono, 0));
            }
            Stage::Begin(change) => {
                transaction::begun(step, called)?;
                self.call =
                    Some(transaction::produce(step, change.producer, &change.decision.records));
                self.stage = Stage::Produce(self.take_change());
            }
            Stage::Produce(_) => {
                let offset = transaction::produced(step, called)?;
                self.stage = Stage::Predecessors(self.take_change(), offset);
            }
            Stage::Commit(_) => {
                transaction::committed(step, called)?;
                self.stage = Stage::ReadBack;
            }
            Stage::Backoff(_) | Stage::CatchUp(..) | Stage::Predecessors(..) | Stage::ReadBack => {
                unreachable!("no request is under way")
            }
        }
        Ok(())
    }

    fn check(&mut self, step: &mut Step<'_>, check: Check) {
        self.call = Some(check.ask(step));
        self.stage = Stage::Check(check);
    }

    fn fence(&mut self, step: &mut Step<'_>) {
        self.call = Some(transaction::fence(step));
        self.stage = Stage::Epoch;
    }

    fn take_change(&mut self) -> Change {
        match std::mem::replace(&mut self.stage, Stage::Epoch) {
            Stage::Begin(change) | Stage::Produce(change) => change,
            _ => unreachable!("only these stages pass their change on"),
        }
    }

    /// Ends the attempt. Returns the answer if there will be no other.
    fn fail(&mut self, step: &mut Step<'_>, failure: Failure) -> Option<Answer> {
        self.abort(step);

        let longest = LONGEST_BACKOFF_MS.min(FIRST_BACKOFF_MS << self.attempts.min(16));
        let pause = 1 + mix(step.settings.seed ^ mix(*step.last_tag)) % longest;
        self.attempts += 1;
        self.stage = Stage::Backoff(step.now.mono.after_ms(pause as i64));

        match failure {
            Failure::Final(error) if self.in_doubt.is_empty() => Some(Err(error)),
            failure => {
                self.last_failure = Some(failure.into_text());
                None
            }
        }
    }

    /// Gives up because the client has waited long enough. Returns its error.
    pub(crate) fn time_out(&mut self, step: &mut Step<'_>, reader: &TopicReader) -> ApiError {
        self.abort(step);

        let why = reader.failure.as_ref().or(self.last_failure.as_ref());
        let why = why.map_or("the brokers are too slow", String::as_str);
        let outcome =
            if self.in_doubt.is_empty() { "was not stored" } else { "may have been stored" };
        ApiError::unavailable(format!("The change {outcome}, and can be sent again: {why}"))
    }

    fn open_transaction(&self) -> Option<Producer> {
        match &self.stage {
            Stage::Begin(change) | Stage::Produce(change) | Stage::Predecessors(change, _) => {
                Some(change.producer)
            }
            Stage::Commit(producer) => Some(*producer),
            Stage::Backoff(_)
            | Stage::Check(_)
            | Stage::Epoch
            | Stage::CatchUp(..)
            | Stage::ReadBack => None,
        }
    }

    fn abort(&self, step: &mut Step<'_>) {
        if let Some(producer) = self.open_transaction() {
            transaction::abort(step, producer);
        }
    }
}
