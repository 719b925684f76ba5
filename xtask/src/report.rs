//! The table of all steps, the closing line `N passed, N failed`, and the names of the steps that
//! failed.

use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

use crate::process::{Tally, cpu_time};

/// How a step ended.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Outcome {
    /// The step succeeded.
    Passed,
    /// The step failed, with the reason.
    Failed(String),
    /// Something that the step needs is not on this machine, such as Kafka's message definitions.
    /// The table says so.
    Skipped(String),
}

impl From<Result<(), String>> for Outcome {
    fn from(result: Result<(), String>) -> Outcome {
        result.map_or_else(Outcome::Failed, |()| Outcome::Passed)
    }
}

/// One line of the table.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Line {
    pub(crate) name: String,
    pub(crate) outcome: Outcome,
    /// The tests that the step reported.
    pub(crate) tally: Tally,
    pub(crate) took: Duration,
    pub(crate) cpu: Duration,
}

impl Line {
    /// Does the work and returns its line. This process must do nothing else meanwhile.
    pub(crate) fn measure(name: &str, work: impl FnOnce() -> (Tally, Outcome)) -> Line {
        let began = Instant::now();
        let cpu_before = cpu_time();
        let (tally, outcome) = work();

        let cpu = cpu_time() - cpu_before;
        Line { name: name.into(), outcome, tally, took: began.elapsed(), cpu }
    }

    /// Returns the line of a step that has no result of its own.
    pub(crate) fn not_run(name: &str, outcome: Outcome) -> Line {
        let tally = Tally::default();
        Line { name: name.into(), outcome, tally, took: Duration::ZERO, cpu: Duration::ZERO }
    }
}

/// Prints the table and the closing line. The error names the steps that failed.
pub(crate) fn finish(lines: &[Line], together: Duration) -> Result<(), String> {
    print!("{}", table(lines, together));
    println!("\n{}", closing(lines));
    let fails = |line: &&Line| matches!(line.outcome, Outcome::Failed(_));
    let failed: Vec<&str> = lines.iter().filter(fails).map(|line| line.name.as_str()).collect();
    if failed.is_empty() { Ok(()) } else { Err(format!("failed: {}", failed.join(", "))) }
}

/// Returns the table of all steps. The total is the time from start to end. It is less than the sum
/// of the steps, because some run at the same time.
fn table(lines: &[Line], together: Duration) -> String {
    let mut out = format!(
        "\n{:<14} {:<8} {:>7} {:>7} {:>8} {:>8}  note\n",
        "step", "result", "tests", "failed", "wall s", "CPU s"
    );
    for line in lines {
        let (word, note) = match &line.outcome {
            Outcome::Passed => ("passed", ""),
            Outcome::Failed(why) => ("FAILED", why.as_str()),
            Outcome::Skipped(why) => ("SKIPPED", why.as_str()),
        };
        let Tally { passed, failed, .. } = line.tally;
        let seconds = line.took.as_secs_f64();
        let cpu = line.cpu.as_secs_f64();
        let name = &line.name;
        out += &format!(
            "{name:<14} {word:<8} {:>7} {failed:>7} {seconds:>8.1} {cpu:>8.1}  {note}\n",
            passed + failed
        );
    }

    let cpu: f64 = lines.iter().map(|line| line.cpu.as_secs_f64()).sum();
    out + &format!("{:<39} {:>8.1} {cpu:>8.1}\n", "total", together.as_secs_f64())
}

/// Returns `N passed, N failed` for all tests. A step without tests counts as one test.
fn closing(lines: &[Line]) -> String {
    let mut sum = Tally::default();
    for line in lines {
        let mut tally = line.tally;
        match &line.outcome {
            Outcome::Passed if tally.passed == 0 => tally.passed = 1,
            Outcome::Failed(_) if tally.failed == 0 => tally.failed = 1,
            Outcome::Skipped(_) => tally.skipped += 1,
            _ => {}
        }
        sum.add(tally);
    }
    let Tally { passed, failed, skipped } = sum;
    if skipped == 0 {
        format!("{passed} passed, {failed} failed")
    } else {
        format!("{passed} passed, {failed} failed, {skipped} skipped")
    }
}

#[test]
fn summary_adds_tests_and_steps() {
    let line = |outcome, passed, failed| {
        let tally = Tally { passed, failed, skipped: 0 };
        Line { tally, ..Line::not_run("x", outcome) }
    };
    let lines = [
        line(Outcome::Passed, 5, 0),
        line(Outcome::Passed, 0, 0),
        line(Outcome::Failed("why".into()), 2, 0),
        line(Outcome::Failed("why".into()), 2, 3),
    ];
    assert_eq!(closing(&lines), "10 passed, 4 failed");
    let skipped = [line(Outcome::Skipped("no go".into()), 0, 0)];
    assert_eq!(closing(&skipped), "0 passed, 0 failed, 1 skipped");
    assert!(table(&skipped, Duration::ZERO).contains("SKIPPED"));
}
