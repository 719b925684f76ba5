//! `cargo xtask fuzz`, and the search of `cargo xtask prove` that runs every fuzz target.
//!
//! The targets are built on stable Rust. A sanitizer would need nightly, and no fuzzed code is
//! `unsafe`.

use std::fs;
use std::process::Command;
use std::time::Duration;

use crate::builds;
use crate::process::{Tally, command, root, run};
use crate::report::Outcome;

/// The time limit of the build, on a slow machine.
const BUILD_LIMIT: Duration = Duration::from_secs(3600);

/// An input that takes this many seconds hangs, which is a finding.
const INPUT_LIMIT_SECONDS: u64 = 60;

/// The time that a target may take beyond its own, to read its corpus and to finish its last input.
const GRACE: Duration = Duration::from_secs(600);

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

    run(build(), BUILD_LIMIT).1?;
    fuzz_for(target, seconds)
}

/// Returns the command that builds all targets. Cargo keeps the instrumented packages apart from
/// those of the simulator, and both share the compiled dependencies.
pub(crate) fn build() -> Command {
    let targets = targets().expect("the repository has its fuzz targets");
    let targets: Vec<&str> = targets.iter().map(String::as_str).collect();

    let mut build = builds::optimized(&["quipu-fuzz"], &targets);
    build.args(["--features", "quipu-fuzz/libfuzzer"]);
    build.env("RUSTC_WORKSPACE_WRAPPER", root().join("fuzz/instrument"));
    build
}

/// Runs each target for an equal part of the time. The tally counts the targets.
pub(crate) fn search(time: Duration) -> (Tally, Outcome) {
    let targets = match targets() {
        Ok(targets) => targets,
        Err(why) => return (Tally::default(), Outcome::Failed(why)),
    };

    // libFuzzer takes a limit of 0 seconds for no limit.
    let seconds = (time.as_secs() / targets.len() as u64).max(1);
    let failures: Vec<String> =
        targets.iter().filter_map(|target| fuzz_for(target, seconds).err()).collect();

    let tally =
        Tally { passed: targets.len() - failures.len(), failed: failures.len(), skipped: 0 };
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
    let corpus = format!("fuzz/corpus/{target}");
    let artifacts = format!("fuzz/artifacts/{target}/");
    for directory in [&corpus, &artifacts] {
        fs::create_dir_all(root().join(directory))
            .map_err(|error| format!("{directory}: {error}"))?;
    }

    let program = builds::target().join("sim").join(target);
    let mut fuzzer = command(
        &program.to_string_lossy(),
        &["-verbosity=0", "-print_funcs=0", "-print_final_stats=1"],
    );
    // Ranking the inputs by their rare counters takes a quarter of the time of the targets that run
    // a broker.
    fuzzer.arg("-entropic=0");
    fuzzer.arg(format!("-max_total_time={seconds}"));
    fuzzer.arg(format!("-timeout={INPUT_LIMIT_SECONDS}"));
    fuzzer.arg(format!("-artifact_prefix={artifacts}"));
    fuzzer.arg(&corpus).arg(format!("fuzz/seeds/{target}"));

    println!("fuzz: {target} for {seconds} s");
    let (_, result) = run(fuzzer, Duration::from_secs(seconds).saturating_add(GRACE));
    result.map_err(|why| {
        format!(
            "{why}; to repeat, copy the input from {artifacts} to fuzz/regressions/{target}/ and \
             run `cargo test -p quipu-fuzz`"
        )
    })
}

#[test]
fn unknown_target_is_refused_with_the_known_ones() {
    assert!(
        fuzz("frames", &[])
            .is_err_and(|why| why.contains("`frames`") && why.contains("disk, frame"))
    );
    assert!(fuzz("frame", &["--seconds", "x"]).is_err());
}
