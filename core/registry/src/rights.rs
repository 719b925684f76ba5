//! What a user who has logged in may do. The ACLs of a topic govern its subjects, and the brokers
//! say what they allow (KIP-430).

use std::collections::BTreeMap;

/// The longest name of a topic.
const TOPIC_CHARS: usize = 249;

/// The operations that a user may do with some topics.
#[derive(Clone, Debug, Default)]
pub struct Rights {
    /// For each topic that the brokers were asked about, a bit for each operation.
    operations: BTreeMap<String, i32>,
}

/// An operation of Kafka's ACLs, with its code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Operation {
    Write = 4,
    Delete = 6,
    Describe = 8,
    AlterConfigs = 11,
}

impl Rights {
    /// Notes `topic_authorized_operations` of a topic in a Metadata response.
    pub fn insert(&mut self, topic: String, operations: i32) {
        self.operations.insert(topic, operations);
    }

    /// Returns the number of topics that it knows.
    pub fn topics(&self) -> usize {
        self.operations.len()
    }

    pub(crate) fn knows(&self, topic: &str) -> bool {
        self.operations.contains_key(topic)
    }

    pub(crate) fn allows(&self, operation: Operation, topic: &str) -> bool {
        self.operations.get(topic).is_some_and(|bits| bits & (1 << operation as i32) != 0)
    }
}

/// Returns the topic whose ACLs govern a subject. It need not exist.
pub(crate) fn topic_of(subject: &str) -> String {
    let named = ["-key", "-value"].iter().find_map(|suffix| subject.strip_suffix(suffix));
    let name = named.filter(|name| !name.is_empty()).unwrap_or(subject);
    let legal = |it: char| if it.is_ascii_alphanumeric() || ".-".contains(it) { it } else { '_' };

    name.chars().map(legal).take(TOPIC_CHARS).collect()
}

#[test]
fn subject_belongs_to_the_topic_in_its_name() {
    let all = [
        ("orders-value", "orders"),
        ("orders-key-value", "orders-key"),
        ("com.acme.Order", "com.acme.Order"),
        ("acme/money.proto", "acme_money.proto"),
        ("-key", "-key"),
    ];

    for (subject, topic) in all {
        assert_eq!(topic_of(subject), topic);
    }
}
