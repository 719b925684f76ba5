//! Writes one change, beside any number of other instances.
//!
//! An attempt decides the change on the state as it has read it, and appends the records in a
//! transaction. It commits only if no committed record lies between what it has read and its own.
//! So each change has seen all earlier ones, and compaction never keeps the record of a loser in place
//! of the winner's. The answer is sent once the records were read back.
//!
//! The same transaction copies a new highest id to the topic of ids. A user without ACLs for that
//! topic writes without the copy.

use quipu_protocol::mix::mix;
use quipu_protocol::time::Instant;

use crate::api::view::{Decided, Decision};
use crate::error::ApiError;
use crate::interface::Answer;
use crate::request::Route;
use crate::schemas::highest_id_in;
use crate::skipped_ids::Evidence;
use crate::topic::calls::{Called, Failure, Step, Topic};
use crate::topic::checks::{Check, Passed};
use crate::topic::reader::{Producer, TopicReader};
use crate::topic::reserved_ids::{self, Lookup, Progress, Reserved};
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
    restored_at: i64,
    /// Why the topic of ids is left out.
    pub(crate) ids_denial: Option<String>,
    /// Whether the change may go to a topic that is not compacted.
    takes_any_topic: bool,
}

/// What an attempt waits for.
enum Stage {
    /// Its beginning.
    Backoff(Instant),
    Check(Check),
    Epoch,
    /// The highest id in the topic of ids. The new epoch has ended all transactions there.
    Lookup(Producer, Lookup),
    /// A run of the reader.
    CatchUp {
        producer: Producer,
        reserved: Option<Reserved>,
        run: u64,
    },
    Begin(Change),
    /// The copy of the highest id, which must get this offset.
    Reserve(Change, i64),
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
    /// What the topic of ids gets, if the change leaves a higher id than it has.
    reserves: Option<Reserved>,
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
            ids_denial: None,
            takes_any_topic: matches!(route, Route::ReserveIds),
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
        decide: impl FnOnce(&mut TopicReader, Evidence) -> Decided,
    ) -> Option<Answer> {
        match self.stage {
            Stage::Backoff(until) if until <= step.now.mono => {
                self.check(step, Check::ForeignGroup)
            }
            Stage::CatchUp { producer, reserved, run } if reader.finished >= run => {
                let evidence =
                    Evidence { restored_at: self.restored_at, reserved: reserved.map(|it| it.id) };
                let decision = match decide(reader, evidence) {
                    Ok(decision) if !decision.records.is_empty() => decision,
                    decided => return Some(decided.map(|decision| decision.answer)),
                };

                let id = highest_id_in(&decision.records).max(reader.schemas.highest_id());
                let reserves = reserved.filter(|it| it.id < id).map(|it| Reserved { id, ..it });
                self.begin(step, Change { producer, decision, read_to: reader.position, reserves });
            }
            Stage::Predecessors(..) => return self.commit_if_next(step, reader),
            Stage::ReadBack => {
                reader.run_within(step.now.mono, POLL_MS);
            }
            _ => {}
        }
        None
    }

    fn begin(&mut self, step: &mut Step<'_>, change: Change) {
        let ids = change.reserves.map(|_| Topic::Ids);
        let topics = Vec::from_iter(ids.into_iter().chain([Topic::Schemas]));

        self.call = Some(transaction::begin(step, change.producer, &topics));
        self.stage = Stage::Begin(change);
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
            &Stage::Check(check) => {
                let passed = check.answered(step, called, reader.has_seen_topic());

                match self.note_denial(check.topic(), passed)? {
                    Passed::Next(Check::Compaction) if self.takes_any_topic => self.check_ids(step),
                    Passed::Next(next) => self.check(step, next),
                    Passed::Schemas { restored_at } => {
                        self.restored_at = restored_at;
                        self.check_ids(step);
                    }
                    Passed::Ids => self.fence(step),
                }
            }
            Stage::Epoch => match transaction::fenced(step, called)? {
                producer if self.ids_denial.is_some() => {
                    self.catch_up(step, reader, producer, None)
                }
                producer => self.look_up(step, producer, Lookup::End),
            },
            &Stage::Lookup(producer, lookup) => {
                match self.note_denial(Topic::Ids, lookup.answered(step, called))? {
                    Progress::Next(lookup) => self.look_up(step, producer, lookup),
                    Progress::Found(it) => self.catch_up(step, reader, producer, Some(it)),
                }
            }
            &Stage::Begin(Change { producer, reserves, .. }) => {
                transaction::begun(step, Topic::Schemas, called.clone())?;

                match reserves {
                    Some(Reserved { id, end }) => {
                        self.note_denial(Topic::Ids, transaction::begun(step, Topic::Ids, called))?;

                        let records = [reserved_ids::record(id)];
                        self.call =
                            Some(transaction::produce(step, producer, Topic::Ids, &records));
                        self.stage = Stage::Reserve(self.take_change(), end);
                    }
                    None => self.produce(step),
                }
            }
            &Stage::Reserve(_, end) => {
                // A deposed leader may have told an earlier end, and with it a lower id.
                if transaction::produced(step, Topic::Ids, called)? != end {
                    return Err(Failure::Passing("the topic of ids has changed meanwhile".into()));
                }
                self.produce(step);
            }
            Stage::Produce(_) => {
                let offset = transaction::produced(step, Topic::Schemas, called)?;
                self.stage = Stage::Predecessors(self.take_change(), offset);
            }
            Stage::Commit(_) => {
                transaction::committed(step, called)?;
                self.stage = Stage::ReadBack;
            }
            Stage::Backoff(_)
            | Stage::CatchUp { .. }
            | Stage::Predecessors(..)
            | Stage::ReadBack => {
                unreachable!("no request is under way")
            }
        }
        Ok(())
    }

    fn check(&mut self, step: &mut Step<'_>, check: Check) {
        self.call = Some(check.ask(step));
        self.stage = Stage::Check(check);
    }

    fn check_ids(&mut self, step: &mut Step<'_>) {
        match self.ids_denial {
            Some(_) => self.fence(step),
            None => self.check(step, Check::IdsTopic),
        }
    }

    /// Lets the next attempt leave out the topic of ids, if a request about it was denied.
    fn note_denial<T>(&mut self, topic: Topic, result: Result<T, Failure>) -> Result<T, Failure> {
        match result {
            Err(Failure::Denied(why)) if topic == Topic::Ids => {
                self.ids_denial = Some(why.clone());
                Err(Failure::Passing(why))
            }
            other => other,
        }
    }

    fn fence(&mut self, step: &mut Step<'_>) {
        self.call = Some(transaction::fence(step));
        self.stage = Stage::Epoch;
    }

    fn look_up(&mut self, step: &mut Step<'_>, producer: Producer, lookup: Lookup) {
        self.call = Some(lookup.ask(step));
        self.stage = Stage::Lookup(producer, lookup);
    }

    fn catch_up(
        &mut self,
        step: &Step<'_>,
        reader: &mut TopicReader,
        producer: Producer,
        reserved: Option<Reserved>,
    ) {
        self.stage =
            Stage::CatchUp { producer, reserved, run: reader.run_within(step.now.mono, 0) };
    }

    fn produce(&mut self, step: &mut Step<'_>) {
        let change = self.take_change();
        let records = &change.decision.records;

        self.call = Some(transaction::produce(step, change.producer, Topic::Schemas, records));
        self.stage = Stage::Produce(change);
    }

    fn take_change(&mut self) -> Change {
        match std::mem::replace(&mut self.stage, Stage::Epoch) {
            Stage::Begin(change) | Stage::Reserve(change, _) | Stage::Produce(change) => change,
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
            Failure::Denied(why) if self.in_doubt.is_empty() => Some(Err(ApiError::store(why))),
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
            Stage::Begin(change)
            | Stage::Reserve(change, _)
            | Stage::Produce(change)
            | Stage::Predecessors(change, _) => Some(change.producer),
            Stage::Commit(producer) => Some(*producer),
            Stage::Backoff(_)
            | Stage::Check(_)
            | Stage::Epoch
            | Stage::Lookup(..)
            | Stage::CatchUp { .. }
            | Stage::ReadBack => None,
        }
    }

    fn abort(&self, step: &mut Step<'_>) {
        if let Some(producer) = self.open_transaction() {
            transaction::abort(step, producer);
        }
    }
}
