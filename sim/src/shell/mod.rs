//! Runs the real shell in a simulated world. Complete nodes and the connections of the real client
//! run unchanged on madsim's clock, scheduler and network, over our simulated disks. The plans, the
//! workloads and the claims about histories are those of the event simulator.
//!
//! ```text
//!  run ──► broker_restarts ──► broker: Store<SimDisk>, net::Node ◄── chaos on every connection
//!   │ └──► faults: links clogged, latency, loss                         ▲
//!   └────► client: workload + net::client ──────────────────────────────┘
//! ```
//!
//! The event simulator can check the state machine after every step, and is much faster. This one
//! covers the bugs that only the shell can have: cancelled tasks, misdirected responses, half-open
//! connections. It is built only with `--cfg madsim`.

mod broker;
mod broker_restarts;
mod bucket;
mod client;
mod faults;
mod plan;
mod reach;
mod run;
mod sasl;
mod stage;

use std::time::Duration;

use madsim::runtime::Runtime;
use quipu_transport::chaos;

pub use self::plan::plan_of;
pub use self::reach::Reach;
use crate::claims::history;
use crate::claims::of_runs::{CLIENTS_FINISH, NO_PANIC};
use crate::history::{Fate, History};
use crate::panics;
use crate::plan::Plan;
use crate::watch::Broken;

/// The maximum duration of a run, in simulated time.
const LIMIT: Duration = Duration::from_secs(7_200);
/// The minimum number of acknowledged records for a run to prove anything.
const LEAST_ACKNOWLEDGED: usize = 10;

/// The result of a run.
#[derive(Clone, Debug)]
pub struct Outcome {
    /// The first claim that broke, if one did.
    pub broken: Option<Broken>,
    /// A hash of all actions and observations of clients, and of the faults.
    pub hash: u64,
    /// The duration in seconds of simulated time.
    pub seconds: f64,
    /// The number of acknowledged records.
    pub acknowledged: usize,
    /// The number of records read.
    pub read: usize,
    /// The number of faults.
    pub faults: usize,
    /// The reason why the run proves nothing, if too little happened in it.
    pub discarded: Option<&'static str>,
    /// The features that it has used.
    pub reach: Reach,
}

/// The data of a finished run, before it is judged.
#[derive(Debug, Default)]
struct Remains {
    history: History,
    hash: u64,
    seconds: f64,
    faults: usize,
    reach: Reach,
    /// The first claim that broke during the run.
    wrong: Option<Broken>,
    /// The parts of the run that did not finish, if any.
    stuck: Option<String>,
}

/// Runs a plan on a thread of its own, as madsim requires. One process can run several plans, but
/// for reproducible results each run should have its own process.
pub fn run(plan: Plan, aloud: bool) -> Outcome {
    let ran = std::thread::spawn(move || {
        chaos::begin(plan.seed);
        let mut runtime = Runtime::with_seed_and_config(plan.seed, madsim::Config::default());
        runtime.set_time_limit(LIMIT);
        let conducted =
            std::panic::AssertUnwindSafe(|| runtime.block_on(run::conduct(plan, aloud)));
        std::panic::catch_unwind(conducted)
            .map_err(|_| panics::last().unwrap_or_else(|| "a panic".to_string()))
    });
    match ran.join().expect("panics are caught in there") {
        Ok(remains) => judged(&remains),
        Err(story) => Outcome {
            broken: Some(Broken { claim: NO_PANIC.0, says: NO_PANIC.1, story }),
            hash: 0,
            seconds: 0.0,
            acknowledged: 0,
            read: 0,
            faults: 0,
            discarded: None,
            reach: Reach::default(),
        },
    }
}

fn judged(remains: &Remains) -> Outcome {
    let Remains { history, wrong, stuck, .. } = remains;
    let stuck = stuck.clone().map(|story| Broken {
        claim: CLIENTS_FINISH.0,
        says: CLIENTS_FINISH.1,
        story,
    });
    Outcome {
        broken: wrong.clone().or_else(|| checked(history)).or(stuck),
        hash: remains.hash,
        seconds: remains.seconds,
        acknowledged: history.acknowledged(),
        read: history.polls.iter().map(|poll| poll.records.len()).sum(),
        faults: remains.faults,
        discarded: proves_nothing(history),
        reach: remains.reach,
    }
}

/// Checks the claims about histories. Deposed leaders that do not know it yet may return old
/// offsets, and can only be recognised from inside the broker. The claims about such offsets are
/// therefore skipped if there are several brokers.
fn checked(history: &History) -> Option<Broken> {
    let needs_insight = ["H10", "H14"];
    let claims =
        history::ALL.iter().filter(|claim| !history.several || !needs_insight.contains(&claim.id));
    claims.into_iter().find_map(|claim| {
        let story = (claim.check)(history).err()?;
        Some(Broken { claim: claim.id, says: claim.says, story })
    })
}

fn proves_nothing(history: &History) -> Option<&'static str> {
    let told = history.sends.iter().filter(|s| s.fate != Fate::Open).count();
    let failed =
        history.sends.iter().filter(|s| matches!(s.fate, Fate::Failed | Fate::Unknown)).count();
    match () {
        () if history.acknowledged() < LEAST_ACKNOWLEDGED => {
            Some("hardly anything was acknowledged")
        }
        () if failed * 2 > told => Some("most records failed"),
        () => None,
    }
}
