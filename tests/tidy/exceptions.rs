//! The exceptions from the rules, each with its reason.

/// Files that contain unsafe code, with the reason. It may only make calls that std does not offer.
pub(crate) const UNSAFE_FILES: &[(&str, &str)] = &[
    ("server/src/free_memory.rs", "it declares a function of mimalloc, which is written in C"),
    ("server/src/main.rs", "it exports the symbol from which jemalloc reads its options"),
    (
        "tests/tests/wire_memory.rs",
        "a counting allocator measures what decoding allocates, and GlobalAlloc is an unsafe trait",
    ),
];

/// The directory in which Kafka gave the names: its message structures are spelt as in Kafka's
/// protocol guide.
pub(crate) const KAFKAS_NAMES: &str = "core/protocol/src/wire/messages/";
