//! The single tools: wire schema, simulator, and the scripts that need a release build.

use std::ops::Range;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use crate::builds::{self, Profile, target};
use crate::process::{cargo, command, root, run, run_tests};
use crate::programs::{self, LONG};
use crate::simulators;

/// The time limit of each tool: a working day.
const LIMIT: Duration = Duration::from_secs(8 * 3600);

/// Prints the wire tables. This is an example of core, so that xtask itself builds without core.
/// The example is built with the whole workspace, so that it shares all compiled dependencies with
/// the tests.
pub(crate) fn wire_schema() -> Result<(), String> {
    run(cargo(&["build", "--quiet", "--workspace", "--locked", "--example", "wire_schema"]), LIMIT)
        .1?;
    let example = target().join("debug/examples/wire_schema");
    run(command(&example.to_string_lossy(), &[]), LIMIT).1
}

/// Runs `cargo xtask madsim [--seed N | --seeds A..B]`.
pub(crate) fn madsim(args: &[&str]) -> Result<(), String> {
    let (first, end) = match args {
        [] => (1, 21),
        ["--seed", seed] => {
            let seed = seed.parse().map_err(|_| format!("`{seed}` is no seed; write a number"))?;
            (seed, seed + 1)
        }
        ["--seeds", range] => seeds(range)?,
        other => {
            return Err(format!(
                "madsim takes `--seed N` or `--seeds A..B`, not `{}`",
                other.join(" ")
            ));
        }
    };
    run_tests(simulators::madsim(&(first..end)), LIMIT)
}

fn seeds(range: &str) -> Result<(u64, u64), String> {
    let parts = range.split_once("..").and_then(|(a, b)| Some((a.parse().ok()?, b.parse().ok()?)));
    match parts {
        Some((first, end)) if first < end => Ok((first, end)),
        _ => Err(format!("`{range}` is no range of seeds; write A..B, with A below B")),
    }
}

/// Builds the server, then runs a script of the repository with the path of the server as the value
/// of `flag`. The arguments may begin with `--profile NAME`.
pub(crate) fn script(path: &str, flag: &str, args: &[&str]) -> Result<(), String> {
    if !root().join(path).exists() {
        return Err(format!("{path} does not exist in this checkout"));
    }

    let (profile, args) = match args {
        ["--profile", name, rest @ ..] => (Profile::named(name)?, rest),
        _ => (Profile::Release, args),
    };
    run(builds::server(profile), LIMIT).1?;

    let server = profile.server();
    let mut command = command("python3", &[path, flag, &server.to_string_lossy()]);
    command.args(args);
    run(command, LIMIT).1
}

/// Builds the packages.
pub(crate) fn package(args: &[&str]) -> Result<(), String> {
    run(command("python3", &[&["server/packaging/build"], args].concat()), LIMIT).1
}

/// A long test of the server in real processes that is also a command. It takes a number from an
/// environment variable.
pub(crate) struct LongTest {
    /// The command of `cargo xtask`.
    name: &'static str,
    program: &'static str,
    /// The filter that selects it among the tests of the program.
    filter: &'static str,
    variable: &'static str,
    default: u32,
}

/// Kills one server with `kill -9` again and again. The number is that of the rounds.
pub(crate) const KILL9: LongTest = LongTest {
    name: "kill9",
    program: "end_to_end",
    filter: "kill9::",
    variable: "KILL9_ROUNDS",
    default: 50,
};

/// Injects every fault into a cluster of three. The number is that of the minutes; 0 is one fault
/// of each kind.
pub(crate) const CHAOS: LongTest = LongTest {
    name: "chaos",
    program: LONG,
    filter: "chaos::",
    variable: "CHAOS_MINUTES",
    default: 10,
};

/// Measures how long failover takes. The number is that of the rounds.
pub(crate) const FAILOVER: LongTest = LongTest {
    name: "failover",
    program: LONG,
    filter: "failover::",
    variable: "FAILOVER_ROUNDS",
    default: 50,
};

/// Opens thousands of connections. The number is that of the idle ones.
pub(crate) const MANY_CONNECTIONS: LongTest = LongTest {
    name: "crowd",
    program: LONG,
    filter: "many_connections::",
    variable: "CROWD_SILENT",
    default: 10_000,
};

/// Returns a round of chaos for each seed, with one fault of each kind.
pub(crate) fn chaos_rounds(seeds: Range<u64>, server: &Path) -> Result<Vec<Command>, String> {
    let round = |seed: u64| {
        let mut round = CHAOS.built(0, server)?;
        round.env("CHAOS_SEED", seed.to_string());
        Ok(round)
    };
    seeds.map(round).collect()
}

impl LongTest {
    /// Returns the command that runs the test with a fixed seed, after the step `workspace`.
    pub(crate) fn built(&self, number: u32, server: &Path) -> Result<Command, String> {
        let mut test =
            programs::named(self.program)?.command(server, &[self.filter, "--nocapture"]);
        test.env(self.variable, number.to_string());
        Ok(test)
    }

    /// Returns the command that builds the test and runs it with a new seed. `--workspace` gives
    /// the test the same features as all other tests.
    pub(crate) fn command(&self, number: u32) -> Command {
        let mut test = cargo(&["test", "--workspace", "--test", self.program, "--locked"]);
        test.args(["--", self.filter, "--nocapture"]);
        test.env(self.variable, number.to_string()).env("TESTS_SERVER", Profile::Release.server());
        test
    }

    /// Runs `cargo xtask NAME [NUMBER]`. Builds the server first.
    pub(crate) fn run(&self, args: &[&str]) -> Result<(), String> {
        let number = self.number(args)?;
        run(builds::server(Profile::Release), LIMIT).1?;
        run_tests(self.command(number), LIMIT)
    }

    fn number(&self, args: &[&str]) -> Result<u32, String> {
        match args {
            [] => Ok(self.default),
            [number] => number.parse().map_err(|_| format!("`{number}` is no number")),
            other => Err(format!("{} takes one number, not `{}`", self.name, other.join(" "))),
        }
    }
}

#[test]
fn seed_range_must_not_be_empty() {
    assert_eq!(seeds("3..10"), Ok((3, 10)));
    assert!(seeds("10..3").is_err() && seeds("x").is_err() && seeds("3").is_err());
}

#[test]
fn long_tests_take_an_optional_number() {
    assert_eq!((CHAOS.number(&[]), CHAOS.number(&["0"])), (Ok(10), Ok(0)));
    assert!(CHAOS.number(&["ten"]).is_err() && CHAOS.number(&["1", "2"]).is_err());
}
