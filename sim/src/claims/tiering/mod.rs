//! The claims about the remote storage. Clients judge what is read from it like any other record.

pub(crate) mod catalog;
pub(crate) mod committed;
pub(crate) mod last_copies;
pub(crate) mod outcome;
pub(crate) mod restore;
pub(crate) mod whole_transactions;

use quipu_core::cluster::image::Topic;

use crate::claims::load::Named;

pub(crate) const IN_SOME_TIER: Named =
    ("T1", "every committed record within the retention is on a disk or in an intact object");
pub(crate) const DELETED_WHEN_DUE: Named =
    ("T2", "a tiered partition loses only records that are too old, too many or deleted");
pub(crate) const CATCHES_UP: Named =
    ("T3", "after all faults are healed, everything that is due reaches the bucket");
pub(crate) const NO_LEAKS: Named =
    ("T4", "after all faults are healed, the bucket has no object that is not in use");
pub(crate) const RESTORES_PREFIXES: Named = ("T5", "a restore gives a prefix of each log");
pub(crate) const RESTORES_TRANSACTIONS: Named =
    ("T6", "a transaction is restored whole, with its offsets, or not at all");
pub(crate) const RESTORES_KEYS: Named =
    ("T7", "a restored compacted topic has the newest value of every key, and no deleted key");
pub(crate) const KEEPS_LAST_COPIES: Named = (
    "T8",
    "the objects of tiered records stay and are found, even if the metadata goes back in time",
);

/// The ids of these claims.
pub(crate) const IDS: [&str; 8] = ["T1", "T2", "T3", "T4", "T5", "T6", "T7", "T8"];

/// Returns whether a topic keeps its old records only in the remote storage.
pub(crate) fn is_tiered(topic: &Topic) -> bool {
    topic.configs.get("remote.storage.enable").is_some_and(|value| value == "true")
}
