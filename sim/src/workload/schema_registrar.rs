//! An instance of the schema registry with its users: they register schemas, delete some for good,
//! and look up the ids that other instances have answered. Claim H19 judges the answers.

use quipu_client::{ClientSettings, Command, Event, Target};
use quipu_protocol::wire::Response;
use quipu_protocol::wire::messages::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::registry_instance::{self, Answered, RegistryInstance};
use super::schema_write_back::{DELETION, WriteBack};
use super::{Env, Workload};
use crate::history::schemas::{AnsweredSchema, DOOMED, SCHEMAS_TOPIC, SchemaLookup, SchemaVersion};

/// The number of instances in a plan.
pub(crate) const INSTANCES: usize = 3;
/// The subject that each instance registers a schema in once the load has ended.
const LAST: &str = "last";
/// The subject of the instance that starts after the deletion of the topic.
const NEWCOMER: &str = "newcomer";
/// The most requests that wait for one instance.
const PENDING: usize = 4;
/// The number of schemas that users choose from. So some are registered again.
const TEXTS: u64 = 60;
/// The longest pause between its tries once the load has ended, in microseconds.
const LAST_PAUSE_US: u64 = 500_000;
/// The resource type of a topic in IncrementalAlterConfigs.
const TOPIC: i8 = 2;

/// What the users of an instance do.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SchemaRegistrarPlan {
    /// The average pause between their requests.
    pub every_ms: u64,
    /// The configs that they give the topic, once it exists.
    pub topic_configs: Vec<(String, String)>,
    /// Whether its operator deletes the topic in the end, and has this instance write it back.
    #[serde(default)]
    pub deletes_topic: bool,
    /// Whether a new instance registers a schema between that deletion and the write-back.
    #[serde(default)]
    pub starts_newcomer: bool,
}

/// The instance and its users.
pub struct SchemaRegistrar {
    plan: SchemaRegistrarPlan,
    instance: Option<RegistryInstance<Asked>>,
    newcomer: Option<RegistryInstance<Asked>>,
    next_request_at: u64,
    /// The number of answered ids that it has looked up, or has passed over.
    looked_up: usize,
    has_configured: bool,
    /// Whether it has registered a schema since the load has ended.
    has_finished: bool,
    write_back: WriteBack,
}

enum Asked {
    Registration { is_last: bool },
    Deletion { is_permanent: bool },
    WriteBack,
    Lookup { id: i64, at: u64 },
}

impl SchemaRegistrar {
    /// Creates the workload.
    pub fn new(plan: SchemaRegistrarPlan) -> SchemaRegistrar {
        SchemaRegistrar {
            write_back: if plan.deletes_topic { WriteBack::CatchUp } else { WriteBack::Done },
            plan,
            instance: None,
            newcomer: None,
            next_request_at: 0,
            looked_up: 0,
            has_configured: false,
            has_finished: false,
        }
    }

    fn instance(&mut self) -> &mut RegistryInstance<Asked> {
        self.instance.as_mut().expect("its process runs")
    }

    fn instances(&mut self) -> impl Iterator<Item = &mut RegistryInstance<Asked>> {
        self.instance.iter_mut().chain(&mut self.newcomer)
    }

    fn send_request(&mut self, env: &mut Env<'_>) {
        let pending = self.instance().pending();
        if !env.loading {
            // Once all faults are healed, each instance must take a change.
            if pending == 0 && !self.has_finished {
                let text = format!("last of user {}", env.user);
                self.register(env, LAST, &text);
            } else if let Some(newcomer) = self.newcomer.as_mut().filter(|it| it.pending() == 0) {
                let line = format!("POST /subjects/{NEWCOMER}/versions");
                let asked = Asked::Registration { is_last: true };
                newcomer.ask(env, asked, &line, &json!({ "schema": "after the deletion" }));
            } else if let Some(line) = self.write_back.request()
                && pending == 0
                && have_all_finished(env)
            {
                self.instance().ask(env, Asked::WriteBack, line, &Value::Null);
            }
            return;
        }
        if pending >= PENDING {
            return;
        }

        match env.rng.below(10) {
            0 => self.delete(env, false),
            1..=4 => {
                let text = format!("{DOOMED} {}", env.rng.below(TEXTS));
                self.register(env, DOOMED, &text);
            }
            _ => {
                let subject = env.rng.pick(&["a", "b"]);
                let text = format!("schema {}", env.rng.below(TEXTS));
                self.register(env, subject, &text);
            }
        }
    }

    fn register(&mut self, env: &mut Env<'_>, subject: &str, text: &str) {
        let asked = Asked::Registration { is_last: !env.loading };
        let line = format!("POST /subjects/{subject}/versions");

        self.instance().ask(env, asked, &line, &json!({ "schema": text }));
    }

    fn delete(&mut self, env: &mut Env<'_>, is_permanent: bool) {
        let line = format!("DELETE /subjects/{DOOMED}?permanent={is_permanent}");

        self.instance().ask(env, Asked::Deletion { is_permanent }, &line, &Value::Null);
    }

    /// Looks up the id that any instance has answered last.
    fn look_up(&mut self, env: &mut Env<'_>) {
        let answered = &env.history.schemas.answered;
        let newest = answered[self.looked_up..].iter().rfind(|it| it.version.subject != DOOMED);
        let newest = newest.map(|it| it.version.id);
        self.looked_up = answered.len();

        if let Some(id) = newest.filter(|_| !env.history.schemas.is_topic_deleted) {
            let asked = Asked::Lookup { id, at: env.now };
            self.instance().ask(env, asked, &format!("GET /schemas/ids/{id}"), &Value::Null);
        }
    }

    fn configure_topic(&mut self, env: &mut Env<'_>) {
        if self.plan.topic_configs.is_empty() || std::mem::replace(&mut self.has_configured, true) {
            return;
        }

        let set = |(name, value): &(String, String)| AlterableConfig {
            name: name.clone(),
            value: Some(value.clone()),
            ..Default::default()
        };
        let resource = AlterConfigsResource {
            resource_type: TOPIC,
            resource_name: SCHEMAS_TOPIC.into(),
            configs: self.plan.topic_configs.iter().map(set).collect(),
        };
        let request =
            IncrementalAlterConfigsRequest { resources: vec![resource], ..Default::default() };

        let request = request.into();
        env.commands.push(Command::Call {
            tag: 0,
            target: Target::Any,
            request,
            timeout_ms: 5_000,
        });
    }

    fn note(&mut self, env: &mut Env<'_>, asked: Asked, answer: Answered) {
        let found = match (asked, answer) {
            (Asked::Registration { is_last }, Ok(json)) => {
                let version = SchemaVersion::of(&json);
                let stored_below = self.instance().seen_end;

                // The highest id is the one that a registry may give out again.
                if version.subject == DOOMED && env.loading && env.rng.percent(50) {
                    self.delete(env, false);
                }

                if let WriteBack::Newcomer { is_in_doubt } = self.write_back {
                    self.newcomer = None;
                    self.write_back = WriteBack::Writing { is_in_doubt };
                }

                env.history.schemas.answered.push(AnsweredSchema { version, stored_below });
                self.has_finished |= is_last;
                return self.configure_topic(env);
            }
            // A newcomer that has read the old topic from a lagging broker takes no changes either.
            (Asked::Registration { .. }, Err(_)) if self.newcomer.is_some() => {
                self.newcomer = self.newcomer.take().map(|it| it.start_another(env));
                return;
            }
            (Asked::Deletion { is_permanent: false }, Ok(_))
                if env.loading && env.rng.percent(70) =>
            {
                return self.delete(env, true);
            }
            (Asked::WriteBack, answer) => {
                self.write_back = self.write_back.after(env, answer);
                return;
            }
            (Asked::Lookup { id, at }, Ok(json)) => {
                (id, at, json["schema"].as_str().map(Into::into))
            }
            (Asked::Lookup { id, at }, Err(404)) if !env.history.schemas.is_topic_deleted => {
                (id, at, None)
            }
            _ => return,
        };

        let (id, asked_at, text) = found;
        env.history.schemas.lookups.push(SchemaLookup { id, text, asked_at, at: env.now });
    }

    /// Notes the answers, and asks for the next tick.
    fn settle(&mut self, env: &mut Env<'_>) {
        let answers = Vec::from_iter(self.instances().flat_map(RegistryInstance::take_answers));
        for (asked, answer) in answers {
            self.note(env, asked, answer);
        }

        let next_request_at = self.next_request_at;
        let next = self.instances().filter_map(|it| it.wakes_at()).fold(next_request_at, u64::min);
        env.tick_in = Some(next.saturating_sub(env.now).max(1));
    }
}

fn have_all_finished(env: &Env<'_>) -> bool {
    let answered = &env.history.schemas.answered;

    answered.iter().filter(|answer| answer.version.subject == LAST).count() >= INSTANCES
}

impl Workload for SchemaRegistrar {
    fn kind(&self) -> &'static str {
        "schema registry"
    }

    fn settings(&mut self, settings: &mut ClientSettings) {
        registry_instance::configure(settings);
    }

    fn started(&mut self, env: &mut Env<'_>) {
        self.instance = Some(RegistryInstance::start(env));
        self.looked_up = 0;
        self.tick(env);
    }

    fn tick(&mut self, env: &mut Env<'_>) {
        self.instances().for_each(|instance| instance.wake(env));

        if !env.loading && !self.is_at_rest() {
            self.next_request_at = self.next_request_at.min(env.now + LAST_PAUSE_US);
        }
        if env.now >= self.next_request_at {
            env.tick_about_ms(self.plan.every_ms);
            self.next_request_at = env.now + env.tick_in.unwrap_or_default();

            self.look_up(env);
            self.send_request(env);
        }
        self.settle(env);
    }

    fn told(&mut self, env: &mut Env<'_>, event: Event) {
        let own = self.instances().try_fold(event, |event, instance| instance.told(env, event));

        if let Some(Event::Answered { tag: DELETION, result }) = own {
            let is_deleted = matches!(&result, Ok(Response::DeleteTopics(deleted))
                if deleted.responses.iter().all(|topic| topic.error_code.is_none()));

            self.write_back = if self.plan.starts_newcomer {
                self.newcomer = Some(self.instance().start_another(env));
                WriteBack::Newcomer { is_in_doubt: !is_deleted }
            } else {
                WriteBack::Writing { is_in_doubt: !is_deleted }
            };
        }
        self.settle(env);
    }

    fn ended(&mut self) {
        self.instance = None;
    }

    fn is_at_rest(&self) -> bool {
        self.has_finished && self.write_back == WriteBack::Done
    }

    fn waits_for(&self) -> String {
        if self.has_finished { "its write-back" } else { "its last registration" }.into()
    }
}
