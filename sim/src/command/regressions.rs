//! `quipu-sim regressions`: runs the plans again that once found bugs.

use crate::claims;
use crate::claims::label;
use crate::plan::Plan;
use crate::run;

/// The plans that are kept in the sources.
const PINNED: &str = include_str!("../../regressions.txt");

/// A plan that once broke a claim.
struct Pinned {
    claim: String,
    /// What the bug was.
    words: String,
    plan: Plan,
}

/// Runs all plans. Returns true if every claim holds in each.
pub(super) fn run_all() -> Result<bool, String> {
    let (mut passed, mut failed) = (0, 0);
    for Pinned { claim, words, plan } in read(PINNED)? {
        let seed = plan.seed;
        let broken = run::run(plan, false).broken;
        if broken.is_none() {
            passed += 1
        } else {
            failed += 1
        }
        let state = broken
            .map_or("holds".to_string(), |b| format!("{} BREAKS: {}", label(b.claim), b.story));
        println!("{claim} seed {seed}: {words}\n    {state}");
    }
    println!("checks: {passed} passed, {failed} failed, 0 skipped");
    Ok(failed == 0 && passed > 0)
}

/// Parses plans of two lines each: the claim and what the bug was, then the plan. Lines that begin
/// with `#` are for readers.
fn read(text: &str) -> Result<Vec<Pinned>, String> {
    let mut lines = text.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    let mut all = Vec::new();
    while let Some(head) = lines.next() {
        let wrong = |why: &str| format!("{why}: '{head}'");
        let (claim, words) = head.split_once(' ').ok_or_else(|| wrong("no words"))?;
        if !claims::names().contains(claim) {
            return Err(wrong("no claim"));
        }
        let plan = lines.next().ok_or_else(|| wrong("no plan"))?;
        let plan = serde_json::from_str(plan).map_err(|e| wrong(&format!("no plan ({e})")))?;
        all.push(Pinned { claim: claim.to_string(), words: words.to_string(), plan });
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn incomplete_regression_is_refused() {
        assert!(read("mended a panic\n{}").is_err());
        assert!(read("P1\n{}").is_err());
        assert!(read("P1 a panic\n{}").is_err());
        assert!(read("P1 a panic").is_err());
        let plan = serde_json::to_string(&Plan::draw(1)).unwrap();
        let pinned = read(&format!("# for readers\nP1 a panic\n{plan}\n")).unwrap();
        assert_eq!(
            (pinned.len(), pinned[0].claim.as_str(), pinned[0].words.as_str()),
            (1, "P1", "a panic")
        );
    }

    #[test]
    fn every_regression_can_be_read() {
        assert!(read(PINNED).is_ok_and(|all| all.len() > 5));
    }
}
