//! What the workers of a lane need from their node.

use std::ops::ControlFlow;

use quipu_storage::error::LogDirFailure;
use quipu_storage::ops::Stored;

use crate::lane::queue::Lane;
use crate::shell::Shell;

/// The node of a lane. It is a trait so that the workers, which are generic, do not name the machine.
pub(crate) trait LaneOwner: Send + Sync {
    fn shell(&self) -> &Shell;

    /// Returns the bytes that the machine allows in one round of writes.
    fn round_bytes(&self) -> usize;

    /// Passes the result of a round to the machine. Breaks if the lane must end.
    fn report_round(
        &self,
        lane: &Lane,
        result: Result<Stored, LogDirFailure>,
        bytes: usize,
    ) -> ControlFlow<()>;
}
