//! Reports the claim that an input has broken.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

use quipu_sim::scenarios::Difference;

/// Runs a target that drives a simulated broker. A broken claim unwinds without a message, so this
/// panics with one.
pub(crate) fn reporting(run: impl FnOnce()) {
    let Err(cause) = catch_unwind(AssertUnwindSafe(run)) else { return };

    match cause.downcast::<Difference>() {
        Ok(difference) => panic!("{difference}"),
        Err(other) => resume_unwind(other),
    }
}
