//! Checks that the planted bugs still compile, without building them.

use super::patch::PlantedBug;
use super::workshop::Workshop;

/// Type-checks the sources with these bugs behind their switches. Returns the errors.
pub fn check_types(bugs: &[PlantedBug], workshop: &Workshop, jobs: usize) -> Vec<String> {
    if let Err(why) = workshop.update(bugs) {
        return vec![why];
    }

    // Bugs in the shell are built in another way than the others.
    [false, true]
        .into_iter()
        .filter(|shell| bugs.iter().any(|bug| bug.in_shell == *shell))
        .filter_map(|shell| workshop.type_check(shell, jobs).err())
        .collect()
}
