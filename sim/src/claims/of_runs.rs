//! The claims that the world checks itself, since they are about a whole run and not about a step.

use super::load::Named;

pub(crate) const CATCHES_UP: Named =
    ("B2", "a broker that returns is in sync in the time that its missing bytes take");
pub(crate) const STAYS_STABLE: Named =
    ("B3", "without a fault, no leader changes and no replica leaves the ISR");
pub(crate) const GIVES_THROUGHPUT: Named =
    ("B4", "overload gives a good part of what disks and links allow");
pub(crate) const SURVIVES_POWER_LOSS: Named =
    ("H12", "an acknowledged record is never lost, also through a power loss");
pub(crate) const CLIENTS_FINISH: Named =
    ("L", "after all faults are healed, every client finishes");
pub(crate) const REPLICAS_SYNC: Named =
    ("L3", "after all faults are healed, all replicas get in sync, and stay so");
pub(crate) const NO_STRAY_LOGS: Named =
    ("L4", "no broker keeps the log of a partition that it does not replicate");
pub(crate) const ONE_LEADER_STAYS: Named =
    ("L5", "after all faults are healed, one quorum leader is elected, and stays");
pub(crate) const WORKS_BESIDE_FAULTS: Named =
    ("L6", "while a minority is faulty, partitions with enough healthy replicas work");
pub(crate) const WORKS_AFTER_HEALING: Named =
    ("L7", "after all faults are healed, partitions work without a restart");
pub(crate) const HEALTH_SHOWS_OUTAGES: Named =
    ("L8", "health reports a problem while clients cannot work");
pub(crate) const MOVES_END: Named =
    ("L9", "after all faults are healed, every move between disks ends");
pub(crate) const NO_PANIC: Named = ("P1", "nothing panics");
pub(crate) const IS_DETERMINISTIC: Named = ("P10", "the same seed gives the same run");
pub(crate) const NO_SPLIT_CLUSTER: Named = ("P12", "no broker runs apart from its cluster");
pub(crate) const SPARES_ORIGINAL: Named =
    ("P15", "a restored copy never calls its original cluster");

/// All of them.
pub(super) const ALL: [Named; 16] = [
    CATCHES_UP,
    STAYS_STABLE,
    GIVES_THROUGHPUT,
    SURVIVES_POWER_LOSS,
    CLIENTS_FINISH,
    REPLICAS_SYNC,
    NO_STRAY_LOGS,
    ONE_LEADER_STAYS,
    WORKS_BESIDE_FAULTS,
    WORKS_AFTER_HEALING,
    HEALTH_SHOWS_OUTAGES,
    MOVES_END,
    NO_PANIC,
    IS_DETERMINISTIC,
    NO_SPLIT_CLUSTER,
    SPARES_ORIGINAL,
];
