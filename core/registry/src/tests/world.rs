//! Instances, the model of the brokers, and a network between them that delays and loses messages.

use std::collections::BTreeMap;
use std::sync::Arc;

use quipu_client::{CallError, Failure};
use quipu_protocol::mix::mix;
use quipu_protocol::time::{Instant, Now, Timestamp};
use quipu_protocol::wire::{self, ErrorCode};
use serde_json::{Value, json};

use crate::interface::{Answer, Effect, Input, RegistrySettings, RequestId};
use crate::languages::{Languages, Resolved};
use crate::machine::Registry;
use crate::request::Request;
use crate::rights::Rights;
use crate::tests::model::Brokers;

/// A language in which case does not matter, `?` is invalid, and a reader with `!` reads nothing.
struct Words;

impl Languages for Words {
    fn validate(&self, schema: &Resolved<'_>) -> Result<String, String> {
        if schema.text.contains('?') { Err("it asks".into()) } else { Ok(schema.text.into()) }
    }

    fn normalize(&self, schema: &Resolved<'_>) -> Result<String, String> {
        Ok(schema.text.to_lowercase())
    }

    fn incompatibilities(
        &self,
        reader: &Resolved<'_>,
        writer: &Resolved<'_>,
    ) -> Result<Vec<String>, String> {
        let breaks =
            reader.text.split_once('!').is_some_and(|(_, whom)| writer.text.contains(whom));

        Ok(Vec::from_iter(breaks.then(|| "it shouts".into())))
    }

    fn serialize(&self, schema: &Resolved<'_>) -> Result<String, String> {
        Ok(format!("{} with {:?}", schema.text, schema.references))
    }
}

enum Message {
    /// The answer goes to no one if the client has given up.
    ToBrokers(Option<Caller>, wire::Request),
    ToInstance(Caller, Result<wire::Response, CallError>),
}

/// An instance, the number of its start, and the tag of its call.
type Caller = (usize, u64, u64);

pub(super) struct World {
    pub(super) brokers: Brokers,
    /// The percentage of calls that fail, before or after they take effect, or take effect late.
    pub(super) failing_percent: u64,
    pub(super) answers: BTreeMap<RequestId, Answer>,
    /// The rights with which requests are sent, and whether they are all that is needed.
    pub(super) rights: Option<(Arc<Rights>, bool)>,
    pub(super) warnings: Vec<String>,
    instances: Vec<(u64, Registry)>,
    messages: BTreeMap<(Instant, u64), Message>,
    now: Instant,
    counter: u64,
    seed: u64,
}

impl World {
    pub(super) fn new(instances: usize, seed: u64) -> World {
        let mut world = World {
            brokers: Brokers::default(),
            failing_percent: 0,
            answers: BTreeMap::new(),
            rights: None,
            warnings: Vec::new(),
            instances: Vec::new(),
            messages: BTreeMap::new(),
            now: Instant::default(),
            counter: 0,
            seed,
        };

        world.instances = (0..instances).map(|_| world.new_instance()).collect();
        world
    }

    fn new_instance(&mut self) -> (u64, Registry) {
        let seed = self.below(u64::MAX);

        (seed, Registry::new(RegistrySettings { seed, ..Default::default() }, Box::new(Words)))
    }

    pub(super) fn restart(&mut self, instance: usize) {
        self.instances[instance] = self.new_instance();
    }

    /// Returns a drawn number.
    pub(super) fn below(&mut self, end: u64) -> u64 {
        self.counter += 1;
        mix(mix(self.seed) ^ self.counter) % end
    }

    /// Sends a request such as `GET /subjects?deleted=true`.
    pub(super) fn send(&mut self, instance: usize, line: &str, body: &Value) -> RequestId {
        let (method, target) = line.split_once(' ').unwrap();
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        self.counter += 1;
        let id = RequestId(self.counter);

        match Request::parse(method, path, query, body.to_string().as_bytes()) {
            Ok(request) => {
                let request = match self.rights.clone() {
                    Some((rights, true)) => request.with_all_rights(rights),
                    Some((rights, false)) => request.with_known_rights(rights),
                    None => request,
                };
                self.step(instance, Input::Request(id, request));
            }
            Err(error) => drop(self.answers.insert(id, Err(error))),
        }
        id
    }

    /// Sends a request, and returns the body of its response.
    pub(super) fn ask_with(&mut self, instance: usize, line: &str, body: Value) -> Value {
        let id = self.send(instance, line, &body);
        while !self.answers.contains_key(&id) {
            self.advance();
        }

        serde_json::from_str(
            &self.answers.remove(&id).unwrap().unwrap_or_else(|error| error.body()),
        )
        .unwrap()
    }

    pub(super) fn ask(&mut self, line: &str) -> Value {
        self.ask_with(0, line, Value::Null)
    }

    pub(super) fn register(&mut self, subject: &str, schema: &str) -> Value {
        self.ask_with(0, &format!("POST /subjects/{subject}/versions"), json!({ "schema": schema }))
    }

    /// Lets this time pass without requests.
    pub(super) fn wait(&mut self, ms: i64) {
        let until = self.now.after_ms(ms);

        while self.now < until {
            self.advance();
        }
    }

    /// Delivers the next message, or wakes the next instance.
    pub(super) fn advance(&mut self) {
        let wakes =
            self.instances.iter().zip(0..).filter_map(|((_, it), at)| Some((it.next_wake()?, at)));
        let message = self.messages.keys().next().map(|(at, _)| *at);

        if let Some((at, instance)) =
            wakes.min().filter(|(at, _)| message.is_none_or(|next| *at < next))
        {
            self.now = self.now.max(at);
            return self.step(instance, Input::Wake);
        }

        let ((at, _), message) = self.messages.pop_first().expect("something is under way");
        self.now = self.now.max(at);
        match message {
            Message::ToBrokers(caller, request) => {
                let denial =
                    Failure { code: ErrorCode::TOPIC_AUTHORIZATION_FAILED, ..Failure::local("") };
                let result = self.brokers.answer(request).ok_or(CallError::Failed(denial));

                if let Some(caller) = caller {
                    self.post(3, Message::ToInstance(caller, result));
                }
            }
            Message::ToInstance((instance, start, tag), result)
                if self.instances[instance].0 == start =>
            {
                self.step(instance, Input::Answered { tag, result });
            }
            Message::ToInstance(..) => {}
        }
    }

    fn step(&mut self, instance: usize, input: Input) {
        let mut effects = Vec::new();
        let (start, registry) = &mut self.instances[instance];
        let start = *start;
        registry.step(Now { mono: self.now, wall: Timestamp(0) }, input, &mut effects);

        for effect in effects {
            match effect {
                Effect::Reply(id, answer) => assert!(self.answers.insert(id, answer).is_none()),
                Effect::Call { tag, request, .. } => self.call((instance, start, tag), request),
                Effect::Warn(text) => self.warnings.push(text),
            }
        }
    }

    fn call(&mut self, caller: Caller, request: wire::Request) {
        if self.below(100) >= self.failing_percent {
            return self.post(3, Message::ToBrokers(Some(caller), request));
        }

        self.post(20, Message::ToInstance(caller, Err(CallError::Unknown(Failure::local("lost")))));
        match self.below(3) {
            0 => self.post(3, Message::ToBrokers(None, request)),
            1 => self.post(500, Message::ToBrokers(None, request)),
            _ => {}
        }
    }

    fn post(&mut self, longest_ms: u64, message: Message) {
        let at = self.now.after_ms(1 + self.below(longest_ms) as i64);

        self.messages.insert((at, self.counter), message);
    }
}
