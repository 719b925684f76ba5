//! Counters of rare situations, the probes of `quipu-sim coverage`. They show which situations
//! successful runs have reached.

use std::cell::RefCell;
use std::collections::BTreeMap;

/// The names of the rare situations. If no run ever reaches one, the plans have a gap.
pub const NAMES: [&str; 111] = [
    "answer: a duplicate",
    "answer: a duplicate of an earlier life",
    "answer: a fenced producer epoch",
    "answer: a fenced static member",
    "answer: a fetch goes on with a session",
    "answer: a fetch session is not known",
    "answer: a gap in a producer's sequences",
    "answer: a join refused",
    "answer: a produce after its time-out",
    "answer: a sync during the next rebalance",
    "answer: commit of an old generation",
    "answer: commit of an unknown member",
    "answer: commit while a rebalance completes",
    "answer: commit without a coordinator",
    "answer: fetch out of range",
    "answer: read from a follower",
    "answer: read from disk during a round",
    "answer: storage error",
    "broker: greets as another run, or with another directory",
    "bucket: an object is lost",
    "bucket: an operator ends read-only",
    "bucket: tiering is switched",
    "compaction: a deletion removed",
    "compaction: a log compacted",
    "compaction: begun",
    "compaction: given up",
    "compaction: segments replaced",
    "compaction: the newest values checked",
    "crash: before it was ready",
    "crash: between append and sync",
    "crash: during a checkpoint",
    "crash: in a rebalance",
    "crash: with a compacted segment on its way",
    "crash: with a group's log being replayed",
    "crash: with a lookup under way",
    "crash: with a move between disks under way",
    "crash: with a placement under way",
    "crash: with a snapshot under way",
    "crash: with a trim under way",
    "crash: with an election state under way",
    "crash: with answers waiting",
    "damage: a log copied anew",
    "damage: a start misses synced records",
    "damage: met by a fetch",
    "directory: an older copy gets another id",
    "disk: a checkpoint in several steps",
    "disk: a checkpoint without room",
    "disk: a log found damaged at work",
    "disk: a log out of room",
    "disk: a round failed",
    "disks: a broker runs with an offline directory",
    "disks: a log has left a directory",
    "gone: a connection with requests open",
    "groups: a deposed coordinator answers",
    "log: a diverged tail is kept",
    "log: a segment begun",
    "log: a segment begun during a lookup",
    "log: begun anew",
    "log: cut back",
    "log: cut back to the beginning of a segment with records in it",
    "log: cut back with waiters",
    "log: outdated, and copied anew",
    "log: removed with records in it",
    "log: replaced by its copy",
    "log: set aside",
    "log: the group's cut back",
    "log: the metadata's cut back",
    "log: trimmed to its end",
    "loss: a broker truncates what it has acknowledged with acks=1",
    "loss: an operator acknowledges it",
    "operators: a broker in maintenance is safe to stop",
    "operators: a broker is decommissioned",
    "operators: a disk is emptied",
    "operators: a restored partition must be served",
    "operators: a transaction to abort has just ended",
    "operators: a transaction to abort still runs",
    "operators: the last replica is salvaged",
    "quorum: a candidate loses",
    "quorum: a leader gives up",
    "quorum: a leader hands over",
    "quorum: a leader hears of a later epoch",
    "quorum: a leader is cut off",
    "quorum: a log has lost touch with its leader's",
    "quorum: a snapshot replaced while it is fetched",
    "quorum: a vote is refused",
    "quorum: a voter catches up from a snapshot",
    "quorum: a wiped voter votes again",
    "quorum: an uncommitted tail is cut",
    "quorum: elected with a tail of an earlier epoch",
    "quorum: logs part ways",
    "quorum: two lead, in two epochs",
    "quota: a request waits",
    "request: before it was ready",
    "request: heartbeat during a replay",
    "request: join during a replay",
    "restore: continued after a crash",
    "round: failed while others are synced",
    "round: synced before an earlier one",
    "snapshot: of the metadata",
    "start: a log offline",
    "start: a torn tail cut off",
    "start: after a clean stop",
    "start: from a snapshot alone",
    "start: from a snapshot and records after it",
    "start: from a snapshot beyond the log",
    "start: records that nobody acknowledged",
    "start: with producers",
    "stop: before it was ready",
    "stop: with appends under way",
    "throttle: a follower waits before it asks",
    "throttle: records wait at a leader",
];

/// How often each thing occurred.
pub type Counts<K> = BTreeMap<K, u64>;

#[derive(Default)]
struct Seen {
    probes: Counts<&'static str>,
    crossings: Counts<(&'static str, &'static str)>,
}

thread_local! {
    static SEEN: RefCell<Seen> = RefCell::default();
}

/// Counts a rare situation.
///
/// # Panics
/// Panics if the name is not in [`NAMES`].
pub fn sometimes(name: &'static str) {
    assert!(NAMES.binary_search(&name).is_ok(), "{name} is not in the list of probes");
    SEEN.with_borrow_mut(|seen| *seen.probes.entry(name).or_insert(0) += 1);
}

/// Counts a fault that struck during an operation.
pub fn crossed(fault: &'static str, under_way: &'static str) {
    SEEN.with_borrow_mut(|seen| *seen.crossings.entry((fault, under_way)).or_insert(0) += 1);
}

/// Returns and resets the counts of this thread: the situations, and the faults with the operations
/// they interrupted.
pub fn take() -> (Counts<&'static str>, Counts<(&'static str, &'static str)>) {
    let seen = SEEN.take();
    (seen.probes, seen.crossings)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn coverage_is_counted_until_taken() {
        take();
        sometimes(NAMES[0]);
        sometimes(NAMES[0]);
        crossed("kill", "append");
        let (probes, crossings) = take();
        assert_eq!((probes[NAMES[0]], crossings[&("kill", "append")]), (2, 1));
        assert!(take().0.is_empty());
    }

    #[test]
    fn probe_names_are_sorted() {
        assert!(NAMES.is_sorted());
    }
}
