//! What the headers of a dead letter say about the record that it stands for.

use quipu_protocol::record::{Record, RecordHeader};

use crate::formats::numbers;

/// How the headers of share groups, Connect, Streams and Spring begin, and how those with the topic,
/// the partition and the offset go on.
const WRITERS: [(&str, &str); 4] = [
    (OF_SHARE_GROUPS, ""),
    ("__connect.errors.", ""),
    ("__streams.errors.", ""),
    (OF_SPRING, "original-"),
];
const OF_SHARE_GROUPS: &str = "__dlq.errors.";
/// Spring's numbers are binary.
const OF_SPRING: &str = "kafka_dlt-";

/// Where a dead letter is from.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Origin {
    pub(crate) topic: String,
    pub(crate) partition: Option<i32>,
    pub(crate) offset: Option<i64>,
    /// Whether the letter lacks the headers of its record, and perhaps its key and value.
    pub(crate) is_reference: bool,
}

/// Returns the origin of a record, if it is a dead letter of a known kind.
pub(crate) fn origin(record: &Record) -> Option<Origin> {
    WRITERS.into_iter().find_map(|(prefix, infix)| {
        let header = |name: &str| {
            let name = [prefix, infix, name].concat();
            record.headers.iter().rfind(|it| it.key == name.as_bytes())?.value.as_deref()
        };
        let number = |name| match header(name)? {
            bytes if prefix == OF_SPRING => numbers::signed(bytes),
            text => std::str::from_utf8(text).ok()?.parse().ok(),
        };

        Some(Origin {
            topic: String::from_utf8_lossy(header("topic")?).into_owned(),
            partition: number("partition").and_then(|it| it.try_into().ok()),
            offset: number("offset"),
            is_reference: prefix == OF_SHARE_GROUPS,
        })
    })
}

/// Returns whether a header was added when its record became a dead letter.
pub(crate) fn is_added(header: &RecordHeader) -> bool {
    WRITERS.iter().any(|(prefix, _)| header.key.starts_with(prefix.as_bytes()))
}
