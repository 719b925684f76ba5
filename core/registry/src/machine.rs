//! The registry's machine: when a request is decided, and on which state.
//!
//! A request waits until the topic was read to its end. The schema of an id never changes, so a known
//! id is answered at once. While the topic cannot be read, so is any read that finds something.

use std::collections::VecDeque;

use quipu_protocol::time::{Instant, Now};

use crate::api;
use crate::api::view::{Decided, View};
use crate::error::ApiError;
use crate::interface::{Answer, Effect, Input, RegistrySettings, RequestId};
use crate::languages::Languages;
use crate::request::{Query, Request, Route, SchemaPart};
use crate::schemas::Schemas;
use crate::skipped_ids::{Evidence, SKIPPED_IDS};
use crate::topic::calls::{Called, Step};
use crate::topic::reader::{TopicReader, loss_of};
use crate::topic::writer::ChangeWriter;

/// The most requests that wait at once.
const WAITING: usize = 1024;
/// The longest wait for the end of the topic, if the state has an answer without it.
const PATIENCE_MS: i64 = 2_000;
/// The longest wait of a read, and of a change.
const READ_MS: i64 = 8_000;
const CHANGE_MS: i64 = 25_000;
/// The least time between two attempts to skip lost ids, and between two to copy the highest id.
const SKIP_MS: i64 = 5_000;
const COPY_MS: i64 = 60_000;

/// One instance of the registry.
pub struct Registry {
    settings: RegistrySettings,
    last_tag: u64,
    requests: Requests,
}

/// The requests in progress, and what they wait for.
struct Requests {
    languages: Box<dyn Languages>,
    reader: TopicReader,
    /// Those that wait for a run of the reader, in the order of their arrival.
    patient: VecDeque<Waiting>,
    /// The same, if they have no answer without it.
    overdue: VecDeque<Waiting>,
    changes: VecDeque<Waiting>,
    /// The writer of the first change.
    writer: Option<ChangeWriter>,
    /// When the instance has last begun to reserve ids by itself.
    reserved_at: Option<Instant>,
    /// The id from which on the topic of ids may be too far behind, since other registries do not
    /// write to it.
    next_copied_id: i32,
    /// Why ids could not be reserved at the last attempt.
    reservation_failure: Option<String>,
}

struct Waiting {
    /// `None` for a change that the instance makes by itself.
    id: Option<RequestId>,
    request: Request,
    since: Instant,
    /// The first run of the reader that begins after its arrival.
    run: u64,
}

impl Registry {
    /// Returns an instance that has read nothing yet.
    pub fn new(settings: RegistrySettings, languages: Box<dyn Languages>) -> Registry {
        let requests = Requests {
            languages,
            reader: TopicReader::default(),
            patient: VecDeque::new(),
            overdue: VecDeque::new(),
            changes: VecDeque::new(),
            writer: None,
            reserved_at: None,
            next_copied_id: 1,
            reservation_failure: None,
        };

        Registry { settings, last_tag: 0, requests }
    }

    /// Takes one input, and appends its effects to `out`.
    pub fn step(&mut self, now: Now, input: Input, out: &mut Vec<Effect>) {
        let step = &mut Step { now, settings: &self.settings, last_tag: &mut self.last_tag, out };
        let requests = &mut self.requests;

        match input {
            Input::Request(id, request) => requests.arrive(step, id, request),
            Input::Answered { tag, result } => requests.answered(step, tag, result),
            Input::Wake => {}
        }

        requests.decide_waiting(step);
        requests.reserve_ids(step.now.mono);
        requests.write_changes(step);
        requests.reader.advance(step);
    }

    /// Returns when the machine wants [`Input::Wake`].
    pub fn next_wake(&self) -> Option<Instant> {
        let Requests { reader, patient, overdue, changes, writer, .. } = &self.requests;
        let deadline = |queue: &VecDeque<Waiting>, ms| Some(queue.front()?.since.after_ms(ms));

        let all = [
            reader.next_wake(),
            writer.as_ref().and_then(ChangeWriter::next_wake),
            deadline(patient, PATIENCE_MS),
            deadline(overdue, READ_MS),
            deadline(changes, CHANGE_MS),
        ];
        all.into_iter().flatten().min()
    }
}

impl Requests {
    fn arrive(&mut self, step: &mut Step<'_>, id: RequestId, request: Request) {
        let is_constant = matches!(
            request.route,
            Route::Constant(_) | Route::GetSchema(_, SchemaPart::Whole | SchemaPart::Text)
        ) && !request.query.includes_subjects;

        if is_constant && let Some(answer) = self.known_answer(step, &request) {
            step.out.push(Effect::Reply(id, Ok(answer)));
        } else if self.patient.len() + self.overdue.len() + self.changes.len() >= WAITING {
            let why = format!("{WAITING} requests are waiting; send this one again later");
            step.out.push(Effect::Reply(id, Err(ApiError::unavailable(why))));
        } else {
            let run = self.reader.run_within(step.now.mono, 0);
            self.patient.push_back(Waiting { id: Some(id), request, since: step.now.mono, run });
        }
    }

    /// Returns an answer that is right even if the state is not the newest, or at worst outdated.
    fn known_answer(&self, step: &Step<'_>, request: &Request) -> Option<String> {
        match request.route {
            Route::Constant(answer) => return Some(answer.into()),
            _ if needs_newest_state(request) => return None,
            _ => {}
        }

        let view = view(step.settings, &*self.languages, self.reader.last_complete()?, request);
        let decision = api::decide(view, request).ok()?;
        decision.records.is_empty().then_some(decision.answer)
    }

    fn answered(&mut self, step: &mut Step<'_>, tag: u64, called: Called) {
        let answer = if self.reader.awaits(tag) {
            let producers = self.reader.answered(step, called);
            self.writer.as_mut().and_then(|writer| writer.applied(step, &producers))
        } else {
            let writer = self.writer.as_mut().filter(|writer| writer.awaits(tag));
            writer.and_then(|writer| writer.answered(step, &mut self.reader, called))
        };

        if let Some(answer) = answer {
            self.finish_change(step, answer);
        }
    }

    fn decide_waiting(&mut self, step: &mut Step<'_>) {
        let now = step.now.mono;
        let finished = self.reader.finished;
        let is_served = |waiting: &mut Waiting| waiting.run <= finished;

        while let Some(waiting) =
            self.overdue.pop_front_if(is_served).or_else(|| self.patient.pop_front_if(is_served))
        {
            let request = &waiting.request;
            let evidence = Evidence::default();

            match decide(step.settings, &*self.languages, &mut self.reader, request, evidence) {
                Ok(decision) if !decision.records.is_empty() => self.changes.push_back(waiting),
                decided => waiting.reply(step, decided.map(|it| it.answer)),
            }
        }

        let is_failing = self.reader.failure.is_some();
        let is_overdue = |it: &mut Waiting| is_failing || it.since.after_ms(PATIENCE_MS) <= now;
        while let Some(waiting) = self.patient.pop_front_if(is_overdue) {
            match self.known_answer(step, &waiting.request) {
                Some(answer) => waiting.reply(step, Ok(answer)),
                None if matches!(waiting.request.route, Route::Ready) => {
                    self.refuse(step, &waiting)
                }
                None => self.overdue.push_back(waiting),
            }
        }

        while let Some(waiting) = self.overdue.pop_front_if(|it| it.since.after_ms(READ_MS) <= now)
        {
            self.refuse(step, &waiting);
        }
    }

    fn refuse(&self, step: &mut Step<'_>, waiting: &Waiting) {
        let why = self.reader.failure.as_deref().unwrap_or("it is still reading its topic");
        let error = ApiError::unavailable(format!("The registry cannot serve: {why}"));

        waiting.reply(step, Err(error));
    }

    /// Begins a change of the instance's own, if one of the two topics may lack the highest id.
    fn reserve_ids(&mut self, now: Instant) {
        let pause_ms = match self.reader.whole_state() {
            Some(schemas) if schemas.highest_id() >= self.next_copied_id => COPY_MS,
            None if self.reader.has_lost_ids() => SKIP_MS,
            _ => return,
        };
        let is_early = self.reserved_at.is_some_and(|at| now < at.after_ms(pause_ms));
        if is_early || !self.changes.is_empty() {
            return;
        }

        let request = Request {
            route: Route::ReserveIds,
            query: Query::default(),
            rights: None,
            has_all_rights: true,
        };
        self.changes.push_back(Waiting { id: None, request, since: now, run: 0 });
        self.reserved_at = Some(now);
    }

    fn write_changes(&mut self, step: &mut Step<'_>) {
        let now = step.now.mono;

        while let Some(change) = self.changes.front() {
            let writer =
                self.writer.get_or_insert_with(|| ChangeWriter::new(now, &change.request.route));

            let answer = if change.since.after_ms(CHANGE_MS) <= now {
                Some(Err(writer.time_out(step, &self.reader)))
            } else {
                let settings = step.settings;

                writer.advance(step, &mut self.reader, |reader, evidence| {
                    decide(settings, &*self.languages, reader, &change.request, evidence)
                })
            };

            let Some(answer) = answer else { return };
            self.finish_change(step, answer);
        }
    }

    fn finish_change(&mut self, step: &mut Step<'_>, answer: Answer) {
        let change = self.changes.pop_front().expect("the writer has a change");
        let denial = self.writer.take().and_then(|writer| writer.ids_denial);

        match &answer {
            Ok(_) if denial.is_some() => self.report_reservation(step, denial),
            Ok(_) => {
                let highest = self.reader.schemas.highest_id();
                self.next_copied_id = highest.saturating_add(SKIPPED_IDS / 2);
                self.reservation_failure = None;
            }
            Err(error) if change.id.is_none() => {
                self.report_reservation(step, Some(error.message.clone()));
            }
            Err(_) => {}
        }
        change.reply(step, answer);
    }

    /// Logs each new reason why ids cannot be reserved. No request fails for it.
    fn report_reservation(&mut self, step: &mut Step<'_>, failure: Option<String>) {
        if let Some(why) = failure.as_ref().filter(|_| failure != self.reservation_failure) {
            let topic = &step.settings.topic;
            let text = format!("ids are not yet protected against a loss of topic {topic}: {why}");
            step.out.push(Effect::Warn(text));
        }
        self.reservation_failure = failure;
    }
}

impl Waiting {
    fn reply(&self, step: &mut Step<'_>, answer: Answer) {
        step.out.extend(self.id.map(|id| Effect::Reply(id, answer)));
    }
}

fn needs_newest_state(request: &Request) -> bool {
    matches!(request.route, Route::Ready | Route::CheckCompatibility(..) | Route::WriteBack)
}

/// Decides a request after a run of the reader. While the topic lacks what the instance had, that
/// is served, and nothing changes.
fn decide(
    settings: &RegistrySettings,
    languages: &dyn Languages,
    reader: &mut TopicReader,
    request: &Request,
    evidence: Evidence,
) -> Decided {
    let is_write_back = matches!(request.route, Route::WriteBack);
    let is_skip = matches!(request.route, Route::ReserveIds);
    if let Some(earlier) = &mut reader.earlier {
        // The first records that are written hide the loss of the others. A shorter topic shows its
        // loss as it grows, unless a deposed leader has told its end.
        earlier.is_cut |= is_write_back || is_skip && !earlier.is_shorter;
    }

    let earlier = reader.earlier.as_ref();
    let Some(kept) = earlier.filter(|_| !is_write_back && !is_skip) else {
        let view = view(settings, languages, &reader.schemas, request);
        return api::decide(View { earlier, evidence, ..view }, request);
    };

    match api::decide(view(settings, languages, &kept.schemas, request), request) {
        Ok(decision) if decision.records.is_empty() && !needs_newest_state(request) => Ok(decision),
        Err(error) if error.is_about_rights() => Err(error),
        _ => Err(ApiError::unavailable(loss_of(&settings.topic))),
    }
}

fn view<'a>(
    settings: &'a RegistrySettings,
    languages: &'a dyn Languages,
    schemas: &'a Schemas,
    request: &'a Request,
) -> View<'a> {
    View {
        schemas,
        earlier: None,
        evidence: Evidence::default(),
        languages,
        default_level: settings.default_level,
        topic: &settings.topic,
        rights: request.rights.as_deref(),
    }
}
