//! `quipu-sim sweep`: runs many seeds on all processors, and prints a line on its progress.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use super::claim_coverage::{RARE_PROBES, Shares};
use super::coverage::{self, Coverage};
use super::failure;
use crate::claims::label;
use crate::claims::of_runs::IS_DETERMINISTIC;
use crate::coverage::Counts;
use crate::plan::brokers::Brokers;
use crate::plan::trigger::Trigger;
use crate::run::{self, Outcome};
use crate::watch::Broken;

/// How long a seed may take: no step of a broker may go on for ever. Ordinary seeds take a second.
/// Where other processes have the processors, as in the test suite, that second can become minutes.
const PATIENCE: Duration = Duration::from_secs(1_200);

/// The options of a sweep.
pub(super) struct Options {
    pub(super) brokers: Brokers,
    pub(super) jobs: Option<usize>,
    pub(super) twice_every: u64,
    pub(super) keep_going: bool,
}

/// The results of a sweep.
#[derive(Default)]
pub(super) struct Swept {
    seeds: u64,
    /// The seeds that are running, and since when.
    running: BTreeMap<u64, Instant>,
    /// How many seeds prove nothing, by the guard that says so.
    discarded: BTreeMap<&'static str, u64>,
    twice: u64,
    seconds: f64,
    events: u64,
    steps: u64,
    elections: u64,
    led: u64,
    in_sync: u64,
    acknowledged: u64,
    read: u64,
    operations: u64,
    coverage: Coverage,
    triggered: Counts<Trigger>,
    shares: Shares,
    /// A hash of the hashes of all runs, which does not depend on their order.
    hash: u64,
    broken: BTreeMap<u64, Broken>,
}

/// Runs all seeds.
pub(super) fn sweep(seeds: &Range<u64>, options: &Options) -> Swept {
    let jobs = options
        .jobs
        .or_else(|| std::thread::available_parallelism().ok().map(usize::from))
        .unwrap_or(1);
    let (next, stop) = (AtomicU64::new(seeds.start), AtomicBool::new(false));
    let swept = Mutex::new(Swept::default());
    let began = Instant::now();
    std::thread::scope(|scope| {
        for _ in 0..jobs.max(1) {
            scope.spawn(|| {
                while !stop.load(Relaxed) {
                    let seed = next.fetch_add(1, Relaxed);
                    if seed >= seeds.end {
                        break;
                    }
                    one(seed, options, &swept, &stop);
                }
            });
        }
        scope.spawn(|| tell(seeds, options, &swept, &stop, began));
    });
    let swept = swept.into_inner().expect("no panic under this lock");
    swept.print(began.elapsed());
    swept
}

fn one(seed: u64, options: &Options, swept: &Mutex<Swept>, stop: &AtomicBool) {
    swept.lock().expect("no panic under this lock").running.insert(seed, Instant::now());
    let plan = options.brokers.plan(seed);
    let mut outcome = run::run(plan.clone(), false);
    let twice = seed.is_multiple_of(options.twice_every.max(1)) && outcome.broken.is_none();
    if twice {
        let again = run::run(plan.clone(), false);
        if again.hash != outcome.hash {
            outcome.broken = Some(Broken {
                claim: IS_DETERMINISTIC.0,
                says: IS_DETERMINISTIC.1,
                story: format!(
                    "the hashes of two runs are {:016x} and {:016x}",
                    outcome.hash, again.hash
                ),
            });
        }
    }
    let broken = outcome.broken.clone();
    swept.lock().expect("no panic under this lock").add(seed, outcome, twice);
    if let Some(broken) = broken
        && (options.keep_going || !stop.swap(true, Relaxed))
    {
        failure::print(&plan, &broken, !options.keep_going);
    }
}

fn tell(
    seeds: &Range<u64>,
    options: &Options,
    swept: &Mutex<Swept>,
    stop: &AtomicBool,
    began: Instant,
) {
    let all = seeds.end - seeds.start;
    let mut told = Instant::now();
    loop {
        std::thread::sleep(Duration::from_millis(50));
        let swept = swept.lock().expect("no panic under this lock");
        if swept.seeds >= all || stop.load(Relaxed) {
            return;
        }
        if let Some((seed, since)) =
            swept.running.iter().find(|(_, since)| since.elapsed() > PATIENCE)
        {
            // Only the end of the process can stop a seed that is running.
            println!("SEED {seed} has not finished within {} s", since.elapsed().as_secs());
            println!("  again    {}", failure::again(&options.brokers.plan(*seed)));
            std::process::exit(1);
        }
        if told.elapsed() >= Duration::from_secs(10) {
            told = Instant::now();
            eprintln!("{} of {all} seeds: {}", swept.seeds, swept.rates(began.elapsed()));
        }
    }
}

impl Swept {
    fn add(&mut self, seed: u64, mut outcome: Outcome, twice: bool) {
        self.seeds += 1;
        self.running.remove(&seed);
        self.twice += u64::from(twice);
        outcome.discarded.into_iter().for_each(|why| *self.discarded.entry(why).or_insert(0) += 1);
        if twice {
            outcome.applied.insert("P10");
        }
        self.shares.add(seed, &outcome.applied, outcome.discarded.is_some());
        self.seconds += outcome.seconds;
        self.events += outcome.events;
        self.steps += outcome.steps;
        self.elections += outcome.elections;
        self.led += outcome.led;
        self.in_sync += outcome.in_sync;
        self.acknowledged += outcome.acknowledged;
        self.read += outcome.read;
        self.operations += outcome.operations;
        self.hash ^= outcome.hash.wrapping_mul(seed | 1).rotate_left((seed % 63) as u32);
        let Outcome { struck, probes, crossings, triggered, .. } = outcome;
        coverage::add(&mut self.triggered, triggered);
        self.coverage.add(Coverage { struck, probes, crossings });
        self.broken.extend(outcome.broken.map(|broken| (seed, broken)));
    }

    /// Returns true if all claims held.
    pub(super) fn is_good(&self) -> bool {
        self.broken.is_empty()
    }

    fn rates(&self, took: Duration) -> String {
        let took = took.as_secs_f64().max(0.001);
        let proves_nothing: u64 = self.discarded.values().sum();
        format!(
            "{:.1} simulated hours, {} faults, {} operations, {proves_nothing} seeds prove \
             nothing; a second: {:.0} simulated seconds, {:.0} steps, {:.0} events, {:.0} \
             operations",
            self.seconds / 3600.0,
            self.coverage.struck.values().sum::<u64>(),
            self.operations,
            self.seconds / took,
            self.steps as f64 / took,
            self.events as f64 / took,
            self.operations as f64 / took,
        )
    }

    fn print(&self, took: Duration) {
        println!("{} seeds in {:.1} s: {}", self.seeds, took.as_secs_f64(), self.rates(took));
        println!(
            "{} ran twice; {} steps of brokers; {} records acknowledged and {} read; hash of all \
             {:016x}",
            self.twice, self.steps, self.acknowledged, self.read, self.hash
        );
        println!(
            "{} elections of the metadata quorum; {} times a partition was given to a leader; {} \
             changes of who is in sync",
            self.elections, self.led, self.in_sync
        );
        println!("faults: {}", listed(&self.coverage.struck));
        println!("faults by their trigger: {:?}", self.triggered);
        println!(
            "{} probes {} times, {} faults with something under way {} times",
            self.coverage.probes.len(),
            self.coverage.probes.values().sum::<u64>(),
            self.coverage.crossings.len(),
            self.coverage.crossings.values().sum::<u64>()
        );
        println!("prove nothing and do not count: {}", listed(&self.discarded));
        print!("{}", self.shares.table());
        let mut claims: BTreeMap<&str, Vec<u64>> = BTreeMap::new();
        self.broken
            .iter()
            .for_each(|(seed, broken)| claims.entry(broken.claim).or_default().push(*seed));
        claims.iter().for_each(|(claim, seeds)| {
            println!("BROKEN {} in {} seeds: {seeds:?}", label(claim), seeds.len())
        });
        let failed = self.broken.len() as u64;
        let proved = self.seeds - self.discarded.values().sum::<u64>();
        println!("checks: {} passed, {failed} failed, 0 skipped", proved.saturating_sub(failed));
    }

    /// Returns a line for each floor that the sweep has missed, and for each probe and trigger that
    /// it has not hit.
    pub(super) fn below_floors(&self) -> Vec<String> {
        let unhit =
            self.coverage.unhit_probes().into_iter().filter(|probe| !RARE_PROBES.contains(probe));
        let unhit = unhit.map(|probe| format!("no seed has hit \"{probe}\""));

        let triggers = Trigger::LOCAL.into_iter().chain(Trigger::OF_CLUSTERS);
        let unfired = triggers.filter(|trigger| !self.triggered.contains_key(trigger));
        let unfired = unfired.map(|trigger| format!("no fault was triggered by {trigger:?}"));

        self.shares.below_floors().into_iter().chain(unhit).chain(unfired).collect()
    }

    /// Returns in words what happened, and what never did.
    pub(super) fn coverage(&self) -> String {
        self.coverage.told()
    }
}

fn listed(counts: &Counts<&'static str>) -> String {
    let each: Vec<String> = counts.iter().map(|(what, times)| format!("{what} {times}")).collect();
    if each.is_empty() { "none".to_string() } else { each.join(", ") }
}
