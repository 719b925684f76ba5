//! The exceptions from the rules, each with its reason, and with a limit where it has one.

/// The name, the most lines that it may have, and the reason. The number may only shrink.
pub(crate) type Ratchet = (&'static str, usize, &'static str);

/// Files over 450 lines.
pub(crate) const LONG_FILES: &[Ratchet] = &[];

/// Imports between modules of the same floor: from, to, reason.
pub(crate) const IMPORTS_ON_ONE_FLOOR: &[(&str, &str, &str)] = &[
    (
        "producer_state",
        "record",
        "the producer state is judged from a batch header; record knows nothing of it",
    ),
    (
        "config",
        "record",
        "compression.type is one of record's codecs; record takes its rules as values",
    ),
    (
        "wire",
        "storage",
        "the records of an answer may still lie on disk, as a range that storage names",
    ),
];

/// Imports that close a cycle between files of one module, from and to. Most are of a struct whose
/// file imports the types of its fields. Without them, there is no cycle: a new one fails, and so
/// does an entry that is no longer needed.
pub(crate) const CYCLIC_IMPORTS: &[(&str, &str)] = &[
    ("core/src/broker/api/fetch_sessions.rs", "core/src/broker/waiting/delayed_fetches.rs"),
    ("core/src/broker/cluster.rs", "core/src/broker/membership/active_controller.rs"),
    ("core/src/broker/cluster.rs", "core/src/broker/membership/broker_lifecycle.rs"),
    ("core/src/broker/cluster.rs", "core/src/broker/membership/forwarding.rs"),
    ("core/src/broker/cluster.rs", "core/src/broker/membership/greetings.rs"),
    ("core/src/broker/cluster.rs", "core/src/broker/membership/incarnations.rs"),
    ("core/src/broker/cluster.rs", "core/src/broker/metadata/snapshots.rs"),
    ("core/src/broker/cluster.rs", "core/src/broker/startup_checks.rs"),
    ("core/src/broker/logs.rs", "core/src/broker/partitions/damaged_logs.rs"),
    ("core/src/broker/logs.rs", "core/src/broker/partitions/disk_errors.rs"),
    ("core/src/broker/logs.rs", "core/src/broker/partitions/truncate_retry.rs"),
    ("core/src/broker/logs.rs", "core/src/broker/periodic_tasks.rs"),
    ("core/src/broker/logs.rs", "core/src/broker/start.rs"),
    ("core/src/broker/mod.rs", "core/src/broker/api/leader_hints.rs"),
    ("core/src/broker/mod.rs", "core/src/broker/audit_log.rs"),
    ("core/src/broker/mod.rs", "core/src/broker/coordinators/mod.rs"),
    ("core/src/broker/mod.rs", "core/src/broker/replication/state.rs"),
    ("core/src/broker/start.rs", "core/src/broker/coordinators/shards.rs"),
    ("core/src/broker/start.rs", "core/src/broker/metadata/metadata_log.rs"),
    ("core/src/broker/start.rs", "core/src/broker/mod.rs"),
    ("core/src/broker/start.rs", "core/src/broker/partitions/roles.rs"),
    ("core/src/broker/waiting/mod.rs", "core/src/broker/waiting/delayed_metadata.rs"),
    ("core/src/storage/high_watermark_file.rs", "core/src/storage/recover.rs"),
    ("core/src/storage/log_restart.rs", "core/src/storage/recover_log.rs"),
    ("core/src/storage/log_restart.rs", "core/src/storage/scan.rs"),
    ("core/src/storage/log_restart.rs", "core/src/storage/store.rs"),
    ("core/src/storage/recover_log.rs", "core/src/storage/preallocation.rs"),
    ("core/src/storage/recover_log.rs", "core/src/storage/recover_producers.rs"),
    ("core/src/storage/recover_log.rs", "core/src/storage/scan.rs"),
    ("core/src/storage/store.rs", "core/src/storage/append.rs"),
    ("core/src/storage/store.rs", "core/src/storage/recover.rs"),
];

/// Files that contain unsafe code, with the reason. It may only make calls that std does not offer.
pub(crate) const UNSAFE_FILES: &[(&str, &str)] = &[(
    "tests/tests/wire_memory.rs",
    "a counting allocator measures what decoding allocates, and GlobalAlloc is an unsafe trait",
)];

/// Type and file names with a word that we avoid elsewhere, because Kafka's users know them by that
/// name.
pub(crate) const FIELD_TERMS: &[&str] = &[];

/// The directory in which Kafka gave the names: its message structures are spelt as in Kafka's
/// protocol guide.
pub(crate) const KAFKAS_NAMES: &str = "core/protocol/src/wire/messages/";
