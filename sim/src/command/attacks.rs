//! `quipu-sim attacks`: runs the finite list of attacks, and prints the result.

use std::time::Instant;

use crate::attacks;

/// How many broken attacks are printed in words, at most.
const TOLD: usize = 20;

/// Runs the attacks. Returns true if nothing broke.
pub(super) fn run(api: Option<&str>) -> Result<bool, String> {
    let began = Instant::now();
    let tally = attacks::run(api);
    let cases = tally.requests + tally.trespasses + tally.responses;
    if cases == 0 {
        return Err(format!("no API is called `{}`", api.unwrap_or_default()));
    }
    for (attack, story) in tally.broken.iter().take(TOLD) {
        println!("BROKEN {attack}\n    {story}");
    }
    println!(
        "{} requests, of which {} could be read and {} were answered at once; {} answers; {:.1} \
         s, the slowest {:.1} ms ({})",
        tally.requests,
        tally.read,
        tally.answered,
        tally.responses,
        began.elapsed().as_secs_f64(),
        tally.slowest.0.as_secs_f64() * 1000.0,
        tally.slowest.1
    );
    println!("{} more as users who may read one topic or none", tally.trespasses);
    if let Some(peak) = peak_memory() {
        println!("peak memory of the process: {peak}");
    }
    let broken = tally.broken.len() as u64;
    println!("checks: {} passed, {broken} failed, 0 skipped", cases - broken.min(cases));
    Ok(broken == 0)
}

/// Returns the peak memory of this process, as Linux reports it.
fn peak_memory() -> Option<String> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    status.lines().find_map(|line| line.strip_prefix("VmHWM:")).map(|peak| peak.trim().to_owned())
}
