//! Runs a plan and judges the result.

use std::collections::{BTreeMap, BTreeSet};
use std::panic::{AssertUnwindSafe, catch_unwind};

use crate::claims::of_runs::{NO_PANIC, SURVIVES_POWER_LOSS};
use crate::claims::{applied, history};
use crate::coverage::{self, Counts};
use crate::history::{Fate, History};
use crate::panics;
use crate::plan::Plan;
use crate::plan::trigger::Trigger;
use crate::watch::Broken;
use crate::world::World;

/// The result of a run.
#[derive(Clone, Debug, PartialEq)]
pub struct Outcome {
    /// The first claim that broke, if one did.
    pub broken: Option<Broken>,
    /// A hash of all events.
    pub hash: u64,
    /// The duration in seconds of simulated time.
    pub seconds: f64,
    /// The number of events.
    pub events: u64,
    /// The number of steps of brokers.
    pub steps: u64,
    /// The number of elections won in the metadata quorum of several brokers.
    pub elections: u64,
    /// How often a partition of several brokers was given to a leader.
    pub led: u64,
    /// How often an ISR changed.
    pub in_sync: u64,
    /// The number of acknowledged records.
    pub acknowledged: u64,
    /// The number of records read.
    pub read: u64,
    /// The number of operations and observations of clients: records sent, polls, commits,
    /// deletions, offsets requested and returned.
    pub operations: u64,
    /// How often each kind of fault struck.
    pub struck: BTreeMap<&'static str, u64>,
    /// How many faults each trigger fired.
    pub triggered: Counts<Trigger>,
    /// How often each rare situation of [`coverage::NAMES`] occurred.
    pub probes: Counts<&'static str>,
    /// How often each kind of fault struck during each kind of operation.
    pub crossings: Counts<(&'static str, &'static str)>,
    /// The reason why the run proves nothing, if too little happened in it.
    pub discarded: Option<&'static str>,
    /// The claims that have applied to the run.
    pub applied: BTreeSet<&'static str>,
}

/// The minimum number of acknowledged records for a run to prove anything.
const LEAST_ACKNOWLEDGED: usize = 10;

/// The minimum number of elections for a run without clients to prove anything.
const LEAST_ELECTIONS: u64 = 2;

/// Runs a plan. A panic counts as a broken claim.
pub fn run(plan: Plan, aloud: bool) -> Outcome {
    coverage::take();
    let mut world = World::new(plan, aloud);
    let ran = catch_unwind(AssertUnwindSafe(|| world.run()));
    let broken = match ran {
        Ok(broken) => broken.or_else(|| check_history(&world)),
        Err(panic) => Some(Broken {
            claim: NO_PANIC.0,
            says: NO_PANIC.1,
            story: panics::last().unwrap_or_else(|| told(&*panic)),
        }),
    };
    let (probes, crossings) = coverage::take();
    let (led, in_sync) = world.watch.metadata.changes();
    Outcome {
        led,
        in_sync,
        broken,
        probes,
        crossings,
        hash: world.watch.trace.hash(),
        seconds: world.seconds(),
        events: world.events(),
        steps: world.watch.steps,
        elections: world.watch.elections(),
        acknowledged: world.history.acknowledged() as u64,
        read: world.history.polls.iter().map(|p| p.records.len() as u64).sum(),
        operations: world.history.operations() as u64,
        struck: world.struck.clone(),
        triggered: world.armed.fired.clone(),
        discarded: guard(&world),
        applied: applied::applied(&world),
    }
}

/// Returns why a successful run proves little. A claim holds trivially if nothing tested it.
fn guard(world: &World) -> Option<&'static str> {
    if world.plan().users.is_empty() {
        return (world.watch.elections() < LEAST_ELECTIONS)
            .then_some("there were hardly any elections");
    }
    let History { sends, logs, .. } = &world.history;
    let told = sends.iter().filter(|s| s.fate != Fate::Open).count();
    let failed = sends.iter().filter(|s| matches!(s.fate, Fate::Failed | Fate::Unknown)).count();
    let read = logs.values().any(|log| log.unreadable.is_none());
    match () {
        () if world.history.acknowledged() < LEAST_ACKNOWLEDGED => {
            Some("hardly anything was acknowledged")
        }
        () if failed * 2 > told => Some("most records failed"),
        () if !read => Some("nothing could be read in the end"),
        () => None,
    }
}

fn told(panic: &(dyn std::any::Any + Send)) -> String {
    let text = panic
        .downcast_ref::<String>()
        .map(String::as_str)
        .or_else(|| panic.downcast_ref::<&str>().copied());
    text.unwrap_or("a panic").to_string()
}

/// Checks the claims about what clients saw, at the end of a run.
pub(crate) fn check_history(world: &World) -> Option<Broken> {
    let broken = history::ALL.iter().find_map(|claim| {
        let story = (claim.check)(&world.history).err()?;
        Some(Broken { claim: claim.id, says: claim.says, story })
    });
    // If power was lost, a lost record breaks the headline claim H12.
    broken.map(|b| {
        if b.claim == "H1" && world.lost_power {
            Broken { claim: SURVIVES_POWER_LOSS.0, ..b }
        } else {
            b
        }
    })
}
