//! `cargo xtask fuzz`, and the steps that run every fuzz target.
//!
//! The targets are built on stable Rust. A sanitizer would need nightly, and no fuzzed code is
//! `unsafe`.

use std::fs;
use std::path::Path;
use std::time::Duration;

use crate::process::{Tally, root, run};
use crate::report::Outcome;
use crate::{builds, planted_bugs};

/// The time limit of the build, on a slow machine.
const BUILD_LIMIT: Duration = Duration::from_secs(3600);

/// An input that takes this many seconds hangs, which is a finding.
const INPUT_LIMIT_SECONDS: u64 = 60;

/// The time that a target may take beyond its own, to read its corpus and to finish its last input.
const GRACE: Duration = Duration::from_secs(600);

/// The time limit of a counted run. Only a hang may reach it, however busy the machine is.
const COUNTED_LIMIT: Duration = Duration::from_secs(3600);

/// The number of inputs that each target runs in a few CPU seconds.
const RUNS: [(&str, u64); 14] = [
    ("batch", 200_000),
    ("bucket", 2_000),
    ("config", 15_000),
    ("disk", 650),
    ("frame", 370_000),
    ("jaas", 150_000),
    ("keystore", 45_000),
    ("machine", 700),
    ("mapping_rules", 800),
    ("peer", 950_000),
    ("registry", 20_000),
    ("response", 300_000),
    ("rights", 380),
    ("sasl", 120_000),
];

/// Runs `cargo xtask fuzz TARGET [--seconds N]`.
pub(crate) fn fuzz(target: &str, args: &[&str]) -> Result<(), String> {
    let seconds = match args {
        [] => 60,
        ["--seconds", number] => {
            number.parse().map_err(|_| format!("`{number}` is no number of seconds"))?
        }
        other => return Err(format!("fuzz takes `--seconds N`, not `{}`", other.join(" "))),
    };

    let targets = targets()?;
    if !targets.iter().any(|known| known == target) {
        return Err(format!(
            "there is no fuzz target `{target}`; there are {}",
            targets.join(", ")
        ));
    }

    run(planted_bugs::planter(), BUILD_LIMIT).1?;
    run(planted_bugs::build(), BUILD_LIMIT).1?;
    fuzz_for(target, seconds)
}

/// Runs each target with the same number of inputs on every machine.
pub(crate) fn from_seeds() -> (Tally, Outcome) {
    counted(1, 1)
}

/// Runs each target for `times` its number of [`RUNS`]. `seed` determines the mutations.
pub(crate) fn counted(seed: u32, times: u64) -> (Tally, Outcome) {
    each_target(|target, runs| fuzz_counted(target, seed, runs * times))
}

/// Runs each target for an equal part of the time.
pub(crate) fn search(time: Duration) -> (Tally, Outcome) {
    // libFuzzer takes a limit of 0 seconds for no limit.
    let seconds = (time.as_secs() / RUNS.len() as u64).max(1);
    each_target(|target, _| fuzz_for(target, seconds))
}

/// Calls `fuzz` with each entry of [`RUNS`]. The tally counts the targets.
fn each_target(fuzz: impl Fn(&str, u64) -> Result<(), String>) -> (Tally, Outcome) {
    let failures: Vec<String> =
        RUNS.iter().filter_map(|(target, runs)| fuzz(target, *runs).err()).collect();

    let tally = Tally { passed: RUNS.len() - failures.len(), failed: failures.len(), skipped: 0 };
    let outcome =
        if failures.is_empty() { Outcome::Passed } else { Outcome::Failed(failures.join("; ")) };
    (tally, outcome)
}

/// Returns the names of the targets, in order.
fn targets() -> Result<Vec<String>, String> {
    let entries = fs::read_dir(root().join("fuzz/fuzz_targets"));
    let entries = entries.map_err(|error| format!("fuzz/fuzz_targets: {error}"))?;

    let files = entries.flatten().filter_map(|entry| entry.file_name().into_string().ok());
    let mut names: Vec<String> =
        files.filter_map(|file| file.strip_suffix(".rs").map(String::from)).collect();
    names.sort();

    if names.is_empty() { Err("fuzz/fuzz_targets has no target".into()) } else { Ok(names) }
}

/// Runs a target that is built. It starts from its seeds, and from the inputs that earlier runs
/// have kept.
fn fuzz_for(target: &str, seconds: u64) -> Result<(), String> {
    println!("fuzz: {target} for {seconds} s");

    let corpus = root().join("fuzz/corpus").join(target);
    let options = [format!("-max_total_time={seconds}"), format!("-timeout={INPUT_LIMIT_SECONDS}")];
    run_target(target, &corpus, &options, Duration::from_secs(seconds).saturating_add(GRACE))
}

/// Runs a target that is built for a number of inputs. It starts from its seeds only.
fn fuzz_counted(target: &str, seed: u32, runs: u64) -> Result<(), String> {
    println!("fuzz: {target} for {runs} inputs");

    let corpus = builds::target().join("mutants/corpus").join(target);
    if corpus.exists() {
        fs::remove_dir_all(&corpus).map_err(|error| format!("{}: {error}", corpus.display()))?;
    }

    // libFuzzer takes the seed 0 from the clock, and reloads its corpus by the clock. The compared
    // values include addresses, which differ from run to run.
    let options = [
        format!("-seed={}", seed.max(1)),
        format!("-runs={runs}"),
        "-reload=0".to_string(),
        "-use_cmp=0".to_string(),
    ];
    run_target(target, &corpus, &options, COUNTED_LIMIT)
}

/// Runs libFuzzer, which keeps new inputs in `corpus`.
fn run_target(
    target: &str,
    corpus: &Path,
    options: &[String],
    limit: Duration,
) -> Result<(), String> {
    let artifacts = format!("fuzz/artifacts/{target}/");
    for directory in [corpus, &root().join(&artifacts)] {
        fs::create_dir_all(directory)
            .map_err(|error| format!("{}: {error}", directory.display()))?;
    }

    let mut fuzzer =
        planted_bugs::checked(target, &["-verbosity=0", "-print_funcs=0", "-print_final_stats=1"]);
    // Ranking the inputs by their rare counters takes a quarter of the time of the targets that run
    // a broker.
    fuzzer.arg("-entropic=0").args(options);
    fuzzer.arg(format!("-artifact_prefix={artifacts}"));
    fuzzer.arg(format!("-seed_inputs={}", seeds(target)?.join(","))).arg(corpus);

    let (_, result) = run(fuzzer, limit);
    result.map_err(|why| {
        format!(
            "{why}; to repeat, copy the input from {artifacts} to fuzz/regressions/{target}/ and \
             run `cargo test -p quipu-fuzz`"
        )
    })
}

/// Returns the paths of a target's seeds, in an order that does not depend on the file system.
fn seeds(target: &str) -> Result<Vec<String>, String> {
    let directory = format!("fuzz/seeds/{target}");
    let entries = fs::read_dir(root().join(&directory));
    let entries = entries.map_err(|error| format!("{directory}: {error}"))?;

    let mut paths: Vec<String> = entries
        .flatten()
        .map(|entry| format!("{directory}/{}", entry.file_name().display()))
        .collect();
    paths.sort();
    Ok(paths)
}

#[test]
fn every_target_has_a_number_of_runs() {
    assert_eq!(targets().expect("the fuzz targets"), RUNS.map(|(target, _)| target));
}

#[test]
fn unknown_target_is_refused_with_the_known_ones() {
    assert!(
        fuzz("frames", &[])
            .is_err_and(|why| why.contains("`frames`") && why.contains("disk, frame"))
    );
    assert!(fuzz("frame", &["--seconds", "x"]).is_err());
}
