//! `quipu-sim shell`: runs the real shell on madsim, each seed in its own process.

use std::ops::Range;
use std::process::{Command, Stdio};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};

use super::plan_file;
use crate::claims::label;
use crate::shell::{self, Outcome, Reach};

/// The most processor time that a seed may take, on any machine. After that, something is in a loop
/// in which simulated time stands still. Real time would depend on what else the machine runs.
const LONGEST: Duration = Duration::from_secs(120);

/// A seed that takes less processor time than `LEAST_WORK` in this real time waits for a lock forever.
const LONGEST_IDLE: Duration = Duration::from_secs(30);
const LEAST_WORK: Duration = Duration::from_millis(5);

/// The words in the line of a seed whose run proves nothing.
const DISCARDED: &str = "; it proves nothing: ";

/// At least one in so many seeds must use each feature.
const LEAST_REACH: u64 = 4;

/// Runs one seed in this process. Returns true if every claim holds.
pub(super) fn one(seed: u64, aloud: bool, show_plan: bool) -> bool {
    let plan = shell::plan_of(seed);
    if show_plan {
        println!("{}", plan_file::to_json(&plan));
        return true;
    }
    let brokers = plan.servers.len();
    std::thread::spawn(move || {
        println!("CLAIM BROKEN  L: seed {seed} hangs: {}", wait_for_hang());
        std::process::exit(1);
    });
    let Outcome { broken, hash, seconds, acknowledged, read, faults, discarded, reach } =
        shell::run(plan, aloud);
    println!(
        "seed {seed}: {brokers} brokers, {seconds:.0} simulated seconds, {faults} faults, \
         {acknowledged} records acknowledged, {read} read, with [{}], hash {hash:016x}{}",
        reach.names().join(", "),
        discarded.map(|why| format!("{DISCARDED}{why}")).unwrap_or_default()
    );
    if let Some(broken) = &broken {
        println!(
            "CLAIM BROKEN  {}: {}\n  story    {}",
            label(broken.claim),
            broken.says,
            broken.story
        );
        println!("  again    cargo xtask madsim --seed {seed}");
    }
    broken.is_none()
}

/// Returns when the seed of this process hangs, and says how that shows.
fn wait_for_hang() -> String {
    let mut before = Duration::ZERO;

    loop {
        std::thread::sleep(LONGEST_IDLE);
        let used: Duration = clock_gettime(ClockId::ProcessCPUTime).try_into().unwrap_or_default();

        if used > LONGEST {
            return format!("it has computed for {used:.0?}, and most seeds take about a second");
        }
        if used.saturating_sub(before) < LEAST_WORK {
            return format!("it has done nothing for {LONGEST_IDLE:?}");
        }
        before = used;
    }
}

/// Runs seeds, and every `twice_every`th of them twice. Returns true if every claim holds in each,
/// and if both runs of a seed have the same story.
pub(super) fn many(
    seeds: &Range<u64>,
    jobs: Option<usize>,
    twice_every: u64,
) -> Result<bool, String> {
    let program = std::env::current_exe()
        .map_err(|e| format!("cannot find the path of this program: {e}"))?;
    let jobs =
        jobs.or_else(|| std::thread::available_parallelism().ok().map(usize::from)).unwrap_or(1);
    let (next, good) = (AtomicU64::new(seeds.start), AtomicBool::new(true));
    let (proved, told) = (AtomicU64::new(0), Mutex::new(()));
    let reached = Reach::NAMES.map(|name| (name, AtomicU64::new(0)));
    let ran = |seed: u64| {
        let mut command = Command::new(&program);
        let command = command.args(["shell", "--seed", &seed.to_string()]).stderr(Stdio::inherit());
        command.output().map(|output| (output.status.success(), output.stdout))
    };
    std::thread::scope(|scope| {
        for _ in 0..jobs.max(1) {
            scope.spawn(|| {
                loop {
                    let seed = next.fetch_add(1, Relaxed);
                    if seed >= seeds.end {
                        return;
                    }
                    let first = ran(seed);
                    let second = seed.is_multiple_of(twice_every.max(1)).then(|| ran(seed));
                    let (held, story) =
                        first.unwrap_or_else(|e| (false, e.to_string().into_bytes()));
                    let same =
                        second.is_none_or(|again| again.is_ok_and(|(_, again)| again == story));
                    let story = String::from_utf8_lossy(&story);
                    proved
                        .fetch_add(u64::from(held && same && !story.contains(DISCARDED)), Relaxed);
                    for (name, seeds) in &reached {
                        seeds.fetch_add(u64::from(story.contains(name)), Relaxed);
                    }
                    if !held || !same {
                        good.store(false, Relaxed);
                        let _lock = told.lock().expect("no panic under this lock");
                        println!("{story}{}", if same { "" } else { "the second run differs" });
                    }
                }
            });
        }
    });
    let (all, proved) = (seeds.end - seeds.start, proved.into_inner());
    println!(
        "{all} seeds of the shell, each in its own process: {proved} prove something and hold"
    );
    for (name, seeds) in reached {
        let seeds = seeds.into_inner();
        println!("{seeds} with {name}");

        if seeds < all / LEAST_REACH {
            println!("CLAIM BROKEN  too few seeds have {name}");
            good.store(false, Relaxed);
        }
    }
    println!("checks: {proved} passed, {} failed, 0 skipped", u64::from(!good.load(Relaxed)));
    Ok(good.into_inner())
}
