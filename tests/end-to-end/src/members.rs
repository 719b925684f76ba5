//! The two members of an exactly-once pipeline of librdkafka, which are replaced in turn.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{JoinHandle, sleep, spawn};
use std::time::{Duration, Instant};

use crate::copier::Copier;
use crate::route::{Route, Slot};

/// The time between two replacements.
const TURN: Duration = Duration::from_secs(7);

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
    let mut members: Vec<JoinHandle<()>> =
        slots.iter().map(|slot| start_next(slot, route)).collect();
    let mut turn = 0;
    let mut last = Instant::now();
    while !route.stop.load(Ordering::SeqCst) {
        sleep(Duration::from_millis(20));
        let slot = &slots[turn % slots.len()];
        if last.elapsed() > TURN && slot.is_ready() {
            route.tell(&format!("replaced {}", slot.id));
            members.push(start_next(slot, route));
            (turn, last) = (turn + 1, Instant::now());
        }
    }
    members.into_iter().for_each(|member| member.join().expect("a member ends well"));
}

/// Starts the next member of a slot.
fn start_next(slot: &Arc<Slot>, route: &Route) -> JoinHandle<()> {
    let number = slot.newest.fetch_add(1, Ordering::SeqCst) + 1;
    let slot = Arc::clone(slot);
    let route = route.clone();

    spawn(move || Copier::run(slot, number, route))
}
