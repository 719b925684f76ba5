//! Checks that each planted bug still compiles. Bugs that can be planted side by side are
//! type-checked together.
//!
//! Bugs that compile together also compile alone. If they do not compile together, they are halved
//! until the culprit is found.

use super::patch::PlantedBug;
use super::workshop::{Together, Workshop};

/// Type-checks the sources with each of these bugs. Returns the errors, each with the name of its
/// bug.
pub fn check_types(bugs: &[PlantedBug], workshop: &Workshop, jobs: usize) -> Vec<String> {
    wrong(bugs, |together| workshop.check(together, jobs))
}

fn wrong<'a>(
    bugs: &'a [PlantedBug],
    check: impl Fn(&[&'a PlantedBug]) -> Together<'a>,
) -> Vec<String> {
    // Bugs in the shell are built in another way than the others.
    let (shell, rest) = bugs.iter().partition(|bug| bug.in_shell);
    let mut unknown: Vec<Vec<&PlantedBug>> = vec![shell, rest];
    let mut wrong = Vec::new();
    while let Some(some) = unknown.pop() {
        if some.is_empty() {
            continue;
        }
        let Together { planted, left, checked } = check(&some);
        unknown.push(left);
        match (checked, &planted[..]) {
            (Ok(()), _) => {}
            (Err(why), [culprit]) => wrong.push(format!("{}-{}: {why}", culprit.id, culprit.name)),
            (Err(_), several) => {
                let (one, other) = several.split_at(several.len() / 2);
                unknown.extend([one.to_vec(), other.to_vec()]);
            }
        }
    }
    wrong
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::planted_bugs::patch::for_tests::meant;
    use std::cell::RefCell;

    #[test]
    fn compatible_bugs_are_checked_together() {
        let in_shell = |id: &str| PlantedBug { in_shell: true, ..meant(id, &["S1"]) };
        let all = ["A1", "A2", "A3", "A4", "A5"].map(|id| meant(id, &["S1"]));
        let all = [&all[..], &[in_shell("F1")]].concat();
        let asked = RefCell::new(Vec::new());
        let told = wrong(&all, |some| {
            // A2 touches a line of A1.
            let clash = |bug: &&PlantedBug| bug.id == "A2" && some[0].id == "A1";
            let (left, planted): (Vec<&PlantedBug>, Vec<&PlantedBug>) =
                some.iter().copied().partition(clash);
            let ids: Vec<&str> = planted.iter().map(|bug| bug.id.as_str()).collect();
            asked.borrow_mut().push(ids.concat());
            let checked =
                if ids.contains(&"A3") { Err("x.rs:1: error: no".to_string()) } else { Ok(()) };
            Together { planted, left, checked }
        });
        assert_eq!(told, ["A3-a-name: x.rs:1: error: no"]);
        assert_eq!(asked.into_inner(), ["A1A3A4A5", "A4A5", "A1A3", "A3", "A1", "A2", "F1"]);
    }
}
