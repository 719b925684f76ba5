//! A crash at the moment at which a coordinator begins to load its log. That takes milliseconds, so
//! chance rarely hits it.

use quipu_core::broker::Broker;
use quipu_protocol::ids::LogId;

/// The state of such a crash.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CrashInLoad {
    /// None is planned.
    No,
    /// It waits for the next load.
    Planned,
    /// The process ends after this step.
    Due,
}

impl CrashInLoad {
    /// Notes that a broker has begun to read a log.
    pub(super) fn note_load(&mut self, broker: &Broker, log: LogId) {
        let is_internal = || {
            broker.image().topic_by_id(log.topic).is_some_and(|topic| topic.name.starts_with("__"))
        };

        if *self == CrashInLoad::Planned && is_internal() {
            *self = CrashInLoad::Due;
        }
    }
}
