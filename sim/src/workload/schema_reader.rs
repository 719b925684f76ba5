//! A new instance of the schema registry, which lists all schemas for the final reader.

use quipu_client::Event;
use serde_json::Value;

use super::Env;
use super::registry_instance::RegistryInstance;
use crate::history::schemas::SchemaVersion;

/// The instance.
pub(super) struct SchemaReader(RegistryInstance<()>);

impl SchemaReader {
    pub(super) fn start(env: &mut Env<'_>) -> SchemaReader {
        SchemaReader(RegistryInstance::start(env))
    }

    /// Goes on. Returns whether the history has the list.
    pub(super) fn tick(&mut self, env: &mut Env<'_>) -> bool {
        self.0.wake(env);

        if let Some(((), Ok(Value::Array(all)))) = self.0.take_answers().pop() {
            env.history.schemas.found_at_end = Some(all.iter().map(SchemaVersion::of).collect());
            return true;
        }
        if self.0.pending() == 0 {
            self.0.ask(env, (), "GET /schemas?deleted=true", &Value::Null);
        }
        false
    }

    /// Takes an event of the client. Returns it if it is not for the registry.
    pub(super) fn told(&mut self, env: &mut Env<'_>, event: Event) -> Option<Event> {
        self.0.told(env, event)
    }
}
