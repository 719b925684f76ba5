//! The claims about the remote storage. Clients judge what is read from it like any other record.
//!
//! T1, T2 and T5 excuse an impaired partition only for the records that it has lost. T7 applies to
//! the last restore of a run.
//!
//! Once committed metadata is lost, T3 to T7 end. T1 and T2 use the metadata that is left, but
//! objects may leave gaps until the repair that T8 requires. Several brokers that have lost
//! metadata may never agree again, so T1 and T8 then check only what each broker deletes.
//!
//! T11 also requires that the restored cluster gets its voters and replicas back, and deletes
//! nothing that it has left out.

pub(crate) mod catalog;
pub(crate) mod committed;
pub(crate) mod copied_topics;
pub(crate) mod damage;
pub(crate) mod delete_delay;
pub(crate) mod last_copies;
pub(crate) mod one_owner;
pub(crate) mod outcome;
pub(crate) mod restore;
pub(crate) mod undo;
pub(crate) mod until;
pub(crate) mod whole_transactions;

use quipu_metadata::cluster::image::Topic;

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
pub(crate) const DELAYS_DELETIONS: Named =
    ("T9", "an object stays for the delete delay after its last use");
pub(crate) const COPY_ONLY_READS: Named =
    ("T10", "a copied cluster only reads, until it takes the bucket over");
pub(crate) const RESTORED_GOES_ON: Named =
    ("T11", "a restored cluster serves its records, takes the load, and can be restored in turn");
pub(crate) const DAMAGE_IS_LOCAL: Named =
    ("T12", "a damaged object costs a restore only its own records, and commits nothing");
pub(crate) const RESTORES_UNTIL: Named = ("T13", "a restore until a time ends at that time");
pub(crate) const LIVE_OWNER_STAYS: Named = (
    "T14",
    "neither a restore nor a clone takes the bucket from a running owner, even an idle one",
);
pub(crate) const UPLOADS_ENDS: Named =
    ("T15", "the bucket has the end of a deleted topic's log before that is removed");
pub(crate) const UNDO_IS_WHOLE: Named =
    ("T16", "a deleted topic comes back with all committed records, or the report says so");

/// All of them.
pub(super) const ALL: [Named; 16] = [
    IN_SOME_TIER,
    DELETED_WHEN_DUE,
    CATCHES_UP,
    NO_LEAKS,
    RESTORES_PREFIXES,
    RESTORES_TRANSACTIONS,
    RESTORES_KEYS,
    KEEPS_LAST_COPIES,
    DELAYS_DELETIONS,
    COPY_ONLY_READS,
    RESTORED_GOES_ON,
    DAMAGE_IS_LOCAL,
    RESTORES_UNTIL,
    LIVE_OWNER_STAYS,
    UPLOADS_ENDS,
    UNDO_IS_WHOLE,
];

/// Returns whether a topic keeps its old records only in the remote storage.
pub(crate) fn is_tiered(topic: &Topic) -> bool {
    topic.configs.get("remote.storage.enable").is_some_and(|value| value == "true")
}

/// Returns whether a topic is tiered, or has been.
pub(crate) fn may_be_tiered(topic: &Topic) -> bool {
    topic.configs.contains_key("remote.storage.enable")
}
