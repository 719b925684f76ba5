//! One command for everything a developer or CI does: `cargo xtask`.

mod builds;
mod changes;
mod clippy;
mod dependencies;
mod documents;
mod features;
mod fuzz;
mod instructions;
mod lines;
mod linters;
mod planted_bugs;
mod process;
mod programs;
mod progress;
mod prove;
mod quick;
mod release_log;
mod report;
mod requirements;
mod schedule;
mod scripts;
mod seeds;
mod simulators;
mod step;
mod step_process;
mod step_sources;
mod steps;
mod suite;
mod tools;
mod upgrade;
mod work;

use std::process::ExitCode;

const USAGE: &str = "\
cargo xtask COMMAND

  test                          builds and tests the product; ends with a table and `N passed, N failed`
  test quick                    only what the changed files affect: since the last commit, or since main if all is committed
  test STEP..                   only the named steps and their builds (`cargo xtask steps` lists them)
  test --except STEP..          all but the named steps
  release [[--except] STEP..]   `test` with the packages' server, slow tests, and searches from FIRST_SEED or the commit's seed;
                                it continues an interrupted run, and SEEDS=A..B gives a search other seeds
  release --table               the results of `release` so far, as a Markdown table
  prove --minutes N             long searches share N minutes: chaos, fuzzing, planted bugs, drawn seeds of both simulators
  prove --minutes N --except SEARCH..  all but the named searches
  steps                         the steps of `test` and `release`, and those that run only when named
  dependencies                  banned crates, second versions and features alone
  wire-schema                   the wire tables, field by field: MESSAGE VERSION PATH TYPE NULL TAG
  madsim [--seed N|--seeds A..B] the shell in the deterministic simulator, one run a seed
  lines [SEEDS]                 which lines of core the simulators reach (needs `rustup component add llvm-tools`)
  fuzz TARGET [--seconds N]     one target of fuzz/fuzz_targets (60 s)
  clients [ARGS]                real clients against a release build (tests/clients/run --help)
  kill9 [ROUNDS]                kill -9 under load against a release build
  chaos [MINUTES]               a cluster of three under librdkafka, Java and franz-go, with faults (10); 0: one of each kind
  overload [MINUTES]            faults in a cluster with far links, 1,000 partitions and twice what its disks take (20)
  failover [ROUNDS]             how long partitions are without a leader, each way 50 times
  failover clients [--fault F]  how long four clients wait after a broker is killed or cut off, for each kind of call
  upgrade [COMMIT]              a running cluster of the last release, of COMMIT or of --binary PATH becomes one of today's
  crowd [CONNECTIONS]           memory and throughput with thousands of connections, and after an overload (10000)
  instructions                  instructions for a request, compared with the recorded ones
  package [KIND..]              a static tarball, a .deb and the container image, in target/packages
  bench [--profile NAME] [ARGS] figures of a build in the profile `release` or `packaging` (tests/bench/run --help)
";

fn main() -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let words: Vec<&str> = args.iter().map(String::as_str).collect();

    match run(&words) {
        Ok(()) => ExitCode::SUCCESS,
        Err(message) => {
            eprintln!("xtask: {message}");
            ExitCode::FAILURE
        }
    }
}

fn run(words: &[&str]) -> Result<(), String> {
    // A mistyped seed is refused before the builds.
    simulators::given_seed()?;
    simulators::given_range()?;

    match words {
        ["test", "quick"] => quick::run(),
        ["test", rest @ ..] => suite::test(rest),
        ["release", "--table"] => suite::print_release_table(),
        ["release", rest @ ..] => suite::release(rest),
        ["step", name, profile] => step_process::perform(name, profile),
        ["prove", rest @ ..] => prove::prove(rest),
        ["steps"] => suite::list(),
        ["instructions"] => instructions::check().map(|summary| println!("{summary}")),
        ["dependencies"] => dependencies::check().map(|summary| println!("{summary}")),
        ["wire-schema"] => tools::wire_schema(),
        ["madsim", rest @ ..] => tools::madsim(rest),
        ["lines", rest @ ..] => lines::reached(rest),
        ["fuzz", target, rest @ ..] => fuzz::fuzz(target, rest),
        ["clients", rest @ ..] => tools::script("tests/clients/run", "--server", rest),
        ["kill9", rest @ ..] => tools::KILL9.run(rest),
        ["chaos", rest @ ..] => tools::CHAOS.run(rest),
        ["overload", rest @ ..] => tools::script("tests/bench/overload.py", "--binary", rest),
        ["failover", "clients", rest @ ..] => {
            tools::script("tests/bench/failover/run.py", "--binary", rest)
        }
        ["failover", rest @ ..] => tools::FAILOVER.run(rest),
        ["upgrade", rest @ ..] => upgrade::upgrade(rest),
        ["crowd", rest @ ..] => tools::MANY_CONNECTIONS.run(rest),
        ["package", rest @ ..] => tools::package(rest),
        ["bench", rest @ ..] => tools::script("tests/bench/run", "--binary", rest),
        [] | ["help" | "--help" | "-h"] => {
            print!("{USAGE}");
            Ok(())
        }
        other => Err(format!("unknown command `{}`\n\n{USAGE}", other.join(" "))),
    }
}
