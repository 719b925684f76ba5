//! The searches of `cargo xtask prove` that run one batch of seeds after the other until their time
//! is over.
//!
//! A batch has as many seeds as should finish in time. So no batch has to be killed, and no failure
//! is lost. A batch that takes many times longer than planned hangs, which is a failure.

use std::ops::Range;
use std::process::Command;
use std::time::{Duration, Instant};

use crate::process::{Ending, Tally, follow};
use crate::report::Outcome;
use crate::simulators::{self, first_drawn};
use crate::tools::CHAOS;

/// The simulator or test that runs the seeds.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Taker {
    /// A cluster of real processes under real clients. A seed is a round with one fault of each
    /// kind.
    Chaos,
    /// Whole nodes on madsim.
    Madsim,
    /// Simulated clusters with this number of brokers.
    Sweep(&'static str),
}

/// Seeds that run together, and how long they should take.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Batch {
    seeds: u64,
    planned: Duration,
}

/// The longest duration to plan for a batch. With longer batches, less time is lost at their ends.
/// With shorter ones, the progress shows sooner.
const LONGEST: Duration = Duration::from_secs(30);

/// No batch begins with less time than this left.
const LEAST: Duration = Duration::from_secs(5);

/// A batch that takes this many times longer than planned hangs.
const HANGS: u32 = 10;

/// The additional time for `quipu-sim` to shrink a failing plan.
const SHRINKING: Duration = Duration::from_secs(600);

/// The fewest seeds that are held to the floors. Fewer could miss a rare situation by chance.
const SEEDS_FOR_FLOORS: usize = 5_000;

/// Runs seeds for this time, starting with the first new one. The tally counts the seeds.
pub(crate) fn search(taker: Taker, time: Duration) -> (Tally, Outcome) {
    let began = Instant::now();
    let first = first_drawn();
    let mut batch = taker.first_batch();
    if batch.planned > time {
        let why = format!(
            "it needs about {} s, but had only {} s",
            batch.planned.as_secs(),
            time.as_secs()
        );
        return (Tally::default(), Outcome::Skipped(why));
    }
    let mut done = 0;
    let mut proved = 0;
    while batch.seeds > 0 {
        let seeds = first + done..first + done + batch.seeds;
        let left = time.saturating_sub(began.elapsed());
        match take(taker, &seeds, left.max(batch.planned * HANGS)) {
            Ok(passed) => proved += passed,
            Err(why) => {
                let why = format!("{why}; to repeat: {}", taker.again(&seeds));
                return (
                    Tally { passed: done as usize, failed: 1, skipped: 0 },
                    Outcome::Failed(why),
                );
            }
        }
        done += batch.seeds;
        batch = taker.next_batch(done, began.elapsed(), time);
    }
    println!("seeds {first}..{} were taken", first + done);
    let outcome = if proved > 0 {
        Outcome::Passed
    } else {
        Outcome::Failed("no seed proved anything".into())
    };
    (Tally { passed: done as usize, failed: 0, skipped: 0 }, outcome)
}

/// Does the same, but runs the first batch however little time there is.
pub(crate) fn search_at_least_once(taker: Taker, time: Duration) -> (Tally, Outcome) {
    search(taker, time.max(taker.first_batch().planned))
}

/// Runs these seeds and returns how many checks passed.
fn take(taker: Taker, seeds: &Range<u64>, limit: Duration) -> Result<usize, String> {
    let longer =
        |line: &str| if line.starts_with("CLAIM BROKEN") { SHRINKING } else { Duration::ZERO };
    match follow(taker.command(seeds), limit, longer) {
        (Tally { failed: 0, passed, .. }, Ending::Succeeded) => Ok(passed),
        (Tally { failed, .. }, Ending::Succeeded) => Err(format!("{failed} checks failed")),
        (_, Ending::Failed(why)) => Err(why),
        (_, Ending::Stopped) => Err(format!("it hung and was ended after {} s", limit.as_secs())),
    }
}

impl Taker {
    /// Returns the command that runs these seeds.
    pub(crate) fn command(self, seeds: &Range<u64>) -> Command {
        match self {
            Taker::Chaos => {
                let mut round = CHAOS.command(0);
                round.env("CHAOS_SEED", seeds.start.to_string());
                round
            }
            Taker::Madsim => simulators::madsim(seeds),
            Taker::Sweep("mixed") if seeds.end - seeds.start >= SEEDS_FOR_FLOORS as u64 => {
                simulators::with_floors(seeds)
            }
            Taker::Sweep(brokers) => simulators::sweep(seeds, brokers),
        }
    }

    /// Returns that command for a search that is long enough to be worth a build of its own.
    pub(crate) fn long_command(self, seeds: &Range<u64>) -> Command {
        let mut command = self.command(seeds);

        // The storage is compiled with the simulated disks, in a package that short runs do not optimize.
        if matches!(self, Taker::Madsim) {
            command.arg("--config=profile.release.package.quipu-sim.opt-level=2");
        }
        command
    }

    /// Returns the most seeds that an interrupted release has to run again.
    pub(crate) fn piece(self) -> usize {
        match self {
            Taker::Chaos => 1,
            Taker::Madsim => 100,
            Taker::Sweep("mixed") => SEEDS_FOR_FLOORS,
            Taker::Sweep(_) => 1_000,
        }
    }

    /// Returns the command line that runs these seeds again.
    fn again(self, Range { start, end }: &Range<u64>) -> String {
        match self {
            Taker::Chaos => format!("CHAOS_SEED={start} cargo xtask chaos 0"),
            Taker::Madsim => format!("cargo xtask madsim --seeds {start}..{end}"),
            Taker::Sweep(brokers) => format!(
                "cargo run --release --bin quipu-sim -- sweep --brokers {brokers} --seeds \
                 {start}..{end}"
            ),
        }
    }

    /// Returns the first batch, whose duration is only a guess.
    fn first_batch(self) -> Batch {
        let (seeds, seconds) = match self {
            Taker::Chaos => (1, 45),
            Taker::Sweep("racks") => (2, 30),
            Taker::Madsim | Taker::Sweep(_) => (10, 10),
        };
        Batch { seeds, planned: Duration::from_secs(seconds) }
    }

    /// Returns a batch with as many seeds as should finish in time, judging by the seeds so far.
    /// Returns an empty batch if the time is almost over.
    fn next_batch(self, done: u64, spent: Duration, time: Duration) -> Batch {
        let left = time.saturating_sub(spent);
        let pace = spent.as_secs_f64() / done as f64;
        let room = (left.as_secs_f64() * 0.8).min(LONGEST.as_secs_f64().max(pace));
        let most = if matches!(self, Taker::Chaos) { 1 } else { u64::MAX };
        let seeds = if left < LEAST { 0 } else { ((room / pace) as u64).min(most) };
        Batch { seeds, planned: Duration::from_secs_f64(pace * seeds as f64) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the next batch after `done` seeds that took `spent` of 100 seconds.
    fn next(taker: Taker, done: u64, spent: u64) -> (u64, u64) {
        let batch = taker.next_batch(done, Duration::from_secs(spent), Duration::from_secs(100));
        (batch.seeds, batch.planned.as_secs())
    }

    #[test]
    fn batch_size_fits_the_time_limit() {
        let sweep = Taker::Sweep("3");
        assert_eq!(next(sweep, 20, 10), (60, 30), "no longer than the longest batch");
        assert_eq!(next(sweep, 160, 80), (32, 16), "with a margin before the end");
        assert_eq!(next(sweep, 192, 96).0, 0, "nothing begins in the last seconds");
    }

    #[test]
    fn chaos_rounds_run_one_at_a_time() {
        assert_eq!([next(Taker::Chaos, 1, 40), next(Taker::Chaos, 2, 80)], [(1, 40), (0, 0)]);
    }
}
