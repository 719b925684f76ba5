//! The machine of the schema registry on the Kafka client of a workload.

use std::collections::BTreeMap;

use quipu_client::{ClientSettings, Command, Event};
use quipu_protocol::time::{Instant, Now};
use quipu_protocol::wire::Response;
use quipu_registry::interface::{Effect, Input, RegistrySettings, RequestId, client_settings};
use quipu_registry::languages::{Languages, Resolved};
use quipu_registry::machine::Registry;
use quipu_registry::request::Request;
use serde_json::Value;

use super::Env;

/// The number of tags for the calls of each instance. The workload's own calls have the first ones.
const TAGS: u64 = 1 << 32;

/// The JSON of an answer, or its HTTP status.
pub(super) type Answered = Result<Value, u16>;

/// An instance of the registry, and the purpose of each request that it has yet to answer.
pub(super) struct RegistryInstance<For> {
    machine: Registry,
    /// Its number among the instances on this client, from 1.
    number: u64,
    pending: BTreeMap<RequestId, For>,
    requests: u64,
    answers: Vec<(For, Answered)>,
    /// The highest end of the topic that a fetch has shown.
    pub(super) seen_end: i64,
}

/// A language in which every text is valid, and compatible with every other.
struct AnyText;

impl<For> RegistryInstance<For> {
    pub(super) fn start(env: &mut Env<'_>) -> RegistryInstance<For> {
        RegistryInstance::numbered(env, 1)
    }

    /// Starts another instance on the same client.
    pub(super) fn start_another(&self, env: &mut Env<'_>) -> RegistryInstance<For> {
        RegistryInstance::numbered(env, self.number + 1)
    }

    fn numbered(env: &mut Env<'_>, number: u64) -> RegistryInstance<For> {
        let settings = RegistrySettings { seed: env.rng.bits(), ..RegistrySettings::default() };

        RegistryInstance {
            machine: Registry::new(settings, Box::new(AnyText)),
            number,
            pending: BTreeMap::new(),
            requests: 0,
            answers: Vec::new(),
            seen_end: 0,
        }
    }

    /// Sends it a request such as `GET /subjects?deleted=true`.
    pub(super) fn ask(&mut self, env: &mut Env<'_>, purpose: For, line: &str, body: &Value) {
        let (method, target) = line.split_once(' ').expect("a method and a path");
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let request = Request::parse(method, path, query, body.to_string().as_bytes());

        self.requests += 1;
        let id = RequestId(self.requests);
        self.pending.insert(id, purpose);
        env.say(|| format!("request {} to its registry: {line} {body}", id.0));
        self.step(env, Input::Request(id, request.expect("the request is valid")));
    }

    /// Takes an event of the client. Returns it if it is not for the registry.
    pub(super) fn told(&mut self, env: &mut Env<'_>, event: Event) -> Option<Event> {
        match event {
            Event::Answered { tag, result } if tag / TAGS == self.number => {
                if let Ok(Response::Fetch(fetched)) = &result {
                    let parts = fetched.responses.iter().flat_map(|topic| &topic.partitions);
                    self.seen_end = parts.map(|it| it.high_watermark).fold(self.seen_end, i64::max);
                }

                self.step(env, Input::Answered { tag: tag % TAGS, result });
                None
            }
            other => Some(other),
        }
    }

    /// Wakes the machine if its time has come.
    pub(super) fn wake(&mut self, env: &mut Env<'_>) {
        if self.wakes_at().is_some_and(|at| at <= env.now) {
            self.step(env, Input::Wake);
        }
    }

    /// Returns that time, in microseconds.
    pub(super) fn wakes_at(&self) -> Option<u64> {
        self.machine.next_wake().map(|at| at.0)
    }

    pub(super) fn take_answers(&mut self) -> Vec<(For, Answered)> {
        std::mem::take(&mut self.answers)
    }

    pub(super) fn pending(&self) -> usize {
        self.pending.len()
    }

    fn step(&mut self, env: &mut Env<'_>, input: Input) {
        let mut effects = Vec::new();
        self.machine.step(Now { mono: Instant(env.now), wall: env.wall }, input, &mut effects);

        for effect in effects {
            match effect {
                Effect::Call { tag, target, request, timeout_ms } => {
                    let tag = self.number * TAGS + tag;
                    env.commands.push(Command::Call { tag, target, request, timeout_ms });
                }
                Effect::Reply(id, answer) => {
                    env.say(|| format!("its registry answers request {}: {answer:?}", id.0));

                    let purpose = self.pending.remove(&id).expect("it is answered once");
                    let json = answer.map(|text| serde_json::from_str(&text).expect("it is JSON"));
                    self.answers.push((purpose, json.map_err(|error| error.status())));
                }
                Effect::Warn(what) => env.say(|| format!("its registry warns: {what}")),
            }
        }
    }
}

/// Gives a client what the registry's own has, apart from its timeouts and its name.
pub(super) fn configure(settings: &mut ClientSettings) {
    let own = client_settings(Vec::new());

    settings.newest_versions = own.newest_versions;
    settings.retry_backoff_ms = own.retry_backoff_ms;
}

impl Languages for AnyText {
    fn validate(&self, schema: &Resolved<'_>) -> Result<String, String> {
        Ok(schema.text.into())
    }

    fn normalize(&self, schema: &Resolved<'_>) -> Result<String, String> {
        Ok(schema.text.into())
    }

    fn incompatibilities(&self, _: &Resolved<'_>, _: &Resolved<'_>) -> Result<Vec<String>, String> {
        Ok(Vec::new())
    }

    fn serialize(&self, schema: &Resolved<'_>) -> Result<String, String> {
        Ok(schema.text.into())
    }
}
