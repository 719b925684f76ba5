//! The topic and the partition of a file of a log, by the name of its directory.

use std::path::Path;

use quipu_protocol::ids::{LogId, TopicId};
use quipu_storage::names;

/// Returns the topic and the partition of a log's directory, or of a file in it.
pub(super) fn partition_of(path: &Path) -> Option<(&str, i32)> {
    let mut dirs = path.ancestors().take(2).filter_map(|dir| dir.file_name()?.to_str());

    dirs.find_map(names::partition_of)
}

/// Returns whether a path is of a topic. A directory has only the beginning of a very long name.
pub(super) fn belongs_to(path: &Path, topic: &str) -> bool {
    let dir = |topic| names::log_dir(LogId { topic: TopicId::default(), partition: 0 }, topic);

    partition_of(path).is_some_and(|(own, _)| dir(own) == dir(topic))
}

#[test]
fn topic_is_not_taken_for_one_that_it_begins_with() {
    let log = LogId { topic: TopicId([1; 16]), partition: 3 };
    let tail = |topic| Path::new("data").join(names::log_dir(log, topic)).join("0.damaged");
    let long = "x".repeat(240);

    assert!(belongs_to(&tail("orders"), "orders") && belongs_to(&tail(&long), &long));
    assert!(!belongs_to(&tail("orders-2024"), "orders"));
    assert!(!belongs_to(&tail("orders"), "orders-3"));
    assert!(!belongs_to(Path::new("data/append-journal.damaged"), "orders"));
}
