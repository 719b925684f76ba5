//! `cargo xtask prove`: searches without an end share a number of minutes, and each reports how far
//! it came.

use std::time::{Duration, Instant};

use crate::fuzz;
use crate::planted_bugs;
use crate::process::{Tally, run};
use crate::progress::{Progress, words};
use crate::report::{self, Line, Outcome};
use crate::seeds::{self, Taker};
use crate::simulators;
use crate::suite;

/// One search.
struct Search {
    name: &'static str,
    says: &'static str,
    /// Its share of the time, relative to the other searches.
    weight: u32,
    /// Searches for this time. The tally says how far the search came.
    run: fn(Duration) -> (Tally, Outcome),
}

/// The searches, in the order in which they run. Time that a search does not use goes to those
/// after it. The sweeps are last, because they can use any amount of time.
const SEARCHES: [Search; 10] = [
    search("floors", "how often claims apply, on a fixed range of seeds", 20, |_| floors()),
    search(
        "racks",
        "seeds of 20 to 50 brokers that join, are drained and lose a rack",
        15,
        |time| seeds::search_at_least_once(Taker::Sweep("racks"), time),
    ),
    search(
        "chaos",
        "three brokers with real clients, one fault of each kind per round",
        10,
        |time| seeds::search(Taker::Chaos, time),
    ),
    search("fuzz", "every fuzz target, for equal times", 15, fuzz::search),
    search("mutants", "planted bugs that the simulator must detect", 25, planted_bugs::plant),
    search("madsim", "seeds of whole nodes on madsim", 10, |time| {
        seeds::search(Taker::Madsim, time)
    }),
    search("tiered", "seeds with a faulty bucket, and restores from it", 15, |time| {
        seeds::search(Taker::Sweep("tiered"), time)
    }),
    search("sim5", "seeds of five brokers", 15, |time| seeds::search(Taker::Sweep("5"), time)),
    search("sim3", "seeds of three brokers", 20, |time| seeds::search(Taker::Sweep("3"), time)),
    search("sim", "seeds of one broker", 20, |time| seeds::search(Taker::Sweep("1"), time)),
];

const fn search(
    name: &'static str,
    says: &'static str,
    weight: u32,
    run: fn(Duration) -> (Tally, Outcome),
) -> Search {
    Search { name, says, weight, run }
}

/// Runs all seeds of the floors, however little time is left.
fn floors() -> (Tally, Outcome) {
    let (tally, result) = run(simulators::floors(), Duration::from_hours(1));
    (tally, result.into())
}

/// Runs `cargo xtask prove --minutes N [--except SEARCH..]`. The builds come first and do not
/// count.
pub(crate) fn prove(args: &[&str]) -> Result<(), String> {
    let (minutes, left_out) = arguments(args)?;
    let searches: Vec<&Search> =
        SEARCHES.iter().filter(|search| !left_out.contains(&search.name)).collect();

    let mut builds = vec!["server", "simulator", "workspace", "nodes"];
    if searches.iter().any(|search| ["fuzz", "mutants"].contains(&search.name)) {
        builds.push("checked");
    }
    suite::test(&builds)?;

    let progress = Progress::of(searches.len());
    let until = Instant::now() + Duration::from_secs(60 * minutes);
    let mut lines = progress.shown(|| {
        let shared = |(at, search): (usize, &&Search)| {
            let left = until.saturating_duration_since(Instant::now());
            let weights = searches[at..].iter().map(|search| search.weight);
            perform(search, share(left, weights), &progress)
        };
        searches.iter().enumerate().map(shared).collect::<Vec<Line>>()
    });

    for name in left_out {
        lines.push(Line::not_run(name, Outcome::Skipped("--except names it".into())));
    }
    report::finish(&lines, progress.elapsed())
}

/// Returns the minutes, and the names of the searches that are left out.
fn arguments<'a>(args: &'a [&'a str]) -> Result<(u64, &'a [&'a str]), String> {
    let (number, left_out) = match args {
        ["--minutes", number] => (number, &[][..]),
        ["--minutes", number, "--except", names @ ..] => (number, names),
        other => {
            let given = other.join(" ");
            return Err(format!("prove takes `--minutes N [--except SEARCH..]`, not `{given}`"));
        }
    };

    let known = SEARCHES.map(|search| search.name);
    if let Some(name) = left_out.iter().find(|name| !known.contains(name)) {
        return Err(format!("no search is called `{name}`; there are {}", known.join(", ")));
    }

    match number.parse() {
        Ok(minutes @ 1..) => Ok((minutes, left_out)),
        _ => Err(format!("`{number}` is no number of minutes; write 1 or more")),
    }
}

/// Returns the part of the remaining time for the first of these weights.
fn share(left: Duration, mut weights: impl Iterator<Item = u32>) -> Duration {
    let first = weights.next().expect("a search is left");
    left * first / (first + weights.sum::<u32>())
}

fn perform(search: &Search, time: Duration, progress: &Progress) -> Line {
    progress.begin(search.name, &format!("{}, for {}", search.says, words(time)));
    let line = Line::measure(search.name, || (search.run)(time));
    progress.end(&line);
    line
}

#[test]
fn unused_time_goes_to_the_next_search() {
    let minutes = |number: u64| Duration::from_secs(60 * number);
    assert_eq!(share(minutes(10), [10, 25, 15].into_iter()), minutes(2));
    assert_eq!(share(minutes(10), [20].into_iter()), minutes(10));
}

#[test]
fn prove_takes_a_number_of_minutes() {
    assert_eq!(arguments(&["--minutes", "15"]), Ok((15, &[][..])));
    for wrong in [&[][..], &["--minutes"], &["--minutes", "0"], &["--minutes", "x"], &["15"]] {
        assert!(arguments(wrong).is_err(), "{wrong:?}");
    }
}

#[test]
fn only_known_searches_are_left_out() {
    assert_eq!(arguments(&["--minutes", "5", "--except", "fuzz"]), Ok((5, &["fuzz"][..])));

    let misspelt = arguments(&["--minutes", "5", "--except", "fuz"]);
    assert!(misspelt.is_err_and(|why| why.contains("`fuz`") && why.contains("fuzz, mutants")));
}
