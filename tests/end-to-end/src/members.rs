//! The two members of an exactly-once pipeline of librdkafka, which are replaced in turn.

use std::fs::File;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::{JoinHandle, sleep, spawn};
use std::time::{Duration, Instant};

use crate::client_process::note;
use crate::copier::Copier;
use crate::tally::Tally;
use crate::test_topic::TestTopic;

/// The time between two replacements.
const TURN: Duration = Duration::from_secs(7);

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
    fn new(id: String) -> Arc<Slot> {
        let newest = AtomicUsize::new(0);
        let ready = AtomicUsize::new(0);
        Arc::new(Slot { id, newest, ready, initializing: Mutex::new(()) })
    }

    /// Starts the next member.
    fn renew(self: &Arc<Slot>, route: &Route) -> JoinHandle<()> {
        let number = self.newest.fetch_add(1, Ordering::SeqCst) + 1;
        let slot = Arc::clone(self);
        let route = route.clone();
        spawn(move || Copier::run(slot, number, route))
    }

    fn is_ready(&self) -> bool {
        self.ready.load(Ordering::SeqCst) == self.newest.load(Ordering::SeqCst)
    }
}

/// The members, and the thread that replaces them.
#[derive(Debug)]
pub struct Members {
    stop: Arc<AtomicBool>,
    /// `None` once the members have ended.
    thread: Option<JoinHandle<()>>,
}

impl Members {
    /// Starts the members.
    pub fn start(route: Route) -> Members {
        let stop = Arc::clone(&route.stop);
        Members { stop, thread: Some(spawn(move || lead(&route))) }
    }

    /// Lets the members end their transactions and leave the group.
    pub fn end(&mut self) {
        self.stop.store(true, Ordering::SeqCst);
        self.thread.take().expect("it ends once").join().expect("the members end well");
    }
}

fn lead(route: &Route) {
    let slots = [0, 1].map(|number| Slot::new(format!("{}-{number}", route.test_topic.group)));
    let mut members: Vec<JoinHandle<()>> = slots.iter().map(|slot| slot.renew(route)).collect();
    let mut turn = 0;
    let mut last = Instant::now();
    while !route.stop.load(Ordering::SeqCst) {
        sleep(Duration::from_millis(20));
        let slot = &slots[turn % slots.len()];
        if last.elapsed() > TURN && slot.is_ready() {
            route.tell(&format!("replaced {}", slot.id));
            members.push(slot.renew(route));
            (turn, last) = (turn + 1, Instant::now());
        }
    }
    members.into_iter().for_each(|member| member.join().expect("a member ends well"));
}
