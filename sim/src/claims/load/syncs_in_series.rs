//! B5: a round costs a constant number of syncs in series, however many logs it writes, rolls,
//! trims, truncates or creates.

use quipu_protocol::ids::WriteSequence;
use quipu_storage::ops::StoreOp;

use super::Named;
use crate::claims::Verdict;

pub(crate) const CLAIM: Named = ("B5", "a round takes a constant number of syncs in series");

/// The syncs for all logs of a round together. Truncations that keep their tails need the most.
const SHARED: u64 = 20;
/// The syncs for an operation on the whole directory. An orderly stop needs the most.
const FOR_THE_DIRECTORY: u64 = 10;

/// Returns the most syncs that a round may take.
pub(crate) fn allowed(round: &[(WriteSequence, StoreOp)]) -> u64 {
    SHARED + FOR_THE_DIRECTORY * round.iter().filter(|(_, op)| op.log().is_none()).count() as u64
}

/// Checks the syncs that a round has taken.
pub(crate) fn check(syncs: u64, allowed: u64) -> Verdict {
    if syncs <= allowed {
        Ok(())
    } else {
        Err(format!("a round has taken {syncs} syncs, and may take {allowed}"))
    }
}
