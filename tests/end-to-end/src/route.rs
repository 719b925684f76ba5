//! What the members of an exactly-once pipeline share: their topics, their reports and their
//! transactional ids.

use std::fs::File;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use crate::client_process::note;
use crate::tally::Tally;
use crate::test_topic::TestTopic;

/// A route from an input topic to an output topic, and what its members share.
#[derive(Clone, Debug)]
pub struct Route {
    /// The input topic and the group that reads it.
    pub test_topic: TestTopic,
    /// The output topic.
    pub output: String,
    /// The events, as the members report them.
    pub tally: Arc<Mutex<Tally>>,
    /// Set when the members must end.
    pub stop: Arc<AtomicBool>,
    /// Keeps the events and what librdkafka logs, with the time of each line.
    pub log: Arc<File>,
}

impl Route {
    /// Creates the route of members that run until they are told to stop.
    pub fn new(
        test_topic: &TestTopic,
        output: &str,
        tally: Arc<Mutex<Tally>>,
        log: Arc<File>,
    ) -> Route {
        let test_topic = test_topic.clone();
        let output = output.to_string();
        let stop = Arc::new(AtomicBool::new(false));
        Route { test_topic, output, tally, stop, log }
    }

    /// Reports an event.
    pub fn tell(&self, line: &str) {
        note(&self.log, line);
        self.tally.lock().expect("nobody panics with the lock").take(line);
    }
}

/// The members that use one transactional id, one after the other. They are numbered from 1.
#[derive(Debug)]
pub struct Slot {
    /// The transactional id.
    pub id: String,
    /// The member that was started last.
    pub newest: AtomicUsize,
    /// The last member whose producer was initialized. It has fenced the members before it.
    pub ready: AtomicUsize,
    /// Held while a producer is initialized: a replaced member must not fence its successor.
    pub initializing: Mutex<()>,
}

impl Slot {
    /// Creates a slot without a member.
    pub(crate) fn new(id: String) -> Arc<Slot> {
        let newest = AtomicUsize::new(0);
        let ready = AtomicUsize::new(0);
        Arc::new(Slot { id, newest, ready, initializing: Mutex::new(()) })
    }

    /// Returns whether the newest member has initialized its producer.
    pub(crate) fn is_ready(&self) -> bool {
        self.ready.load(Ordering::SeqCst) == self.newest.load(Ordering::SeqCst)
    }
}
