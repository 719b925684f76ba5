//! The claims about the balancer, R1 to R9. They follow the committed metadata, in which each of its
//! decisions is a record.

pub(crate) mod decisions;
pub(crate) mod outcome;
#[cfg(test)]
mod tests;

use super::load::Named;

pub(crate) const KEEPS_REPLICAS: Named =
    ("R1", "the balancer's moves keep replication factors and racks");
pub(crate) const OPERATORS_FIRST: Named =
    ("R2", "the balancer leaves an operator's partitions and excluded brokers alone");
pub(crate) const HEALS_LATE: Named =
    ("R3", "replicas are made again only after their broker or disk has been gone for long");
pub(crate) const RESTARTS_MOVE_NOTHING: Named = ("R4", "a rolling restart moves nothing");
pub(crate) const FEW_AT_ONCE: Named =
    ("R5", "the balancer copies only a few replicas to a broker at once");
pub(crate) const MOVES_CEASE: Named = ("R6", "after all faults are healed, moves cease");
pub(crate) const ENDS_EVEN: Named =
    ("R7", "in the end, brokers have their shares, racks are repaired and disks relieved");
pub(crate) const DRAINS_END: Named = ("R8", "every possible drain ends");
pub(crate) const ALL_ARE_HEALED: Named =
    ("R9", "every replica of a dead broker or disk is made again, also an operator's");

/// All of them.
pub(super) const ALL: [Named; 9] = [
    KEEPS_REPLICAS,
    OPERATORS_FIRST,
    HEALS_LATE,
    RESTARTS_MOVE_NOTHING,
    FEW_AT_ONCE,
    MOVES_CEASE,
    ENDS_EVEN,
    DRAINS_END,
    ALL_ARE_HEALED,
];
