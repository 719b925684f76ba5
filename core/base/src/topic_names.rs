//! Rules for topic names: which are valid, and which would collide in metrics (Kafka: `Topic`).

use std::collections::BTreeMap;

use quipu_protocol::quoted::quoted;

/// The longest topic name.
pub const MAX_NAME: usize = 249;
/// The topic that stores consumer groups and their offsets.
pub const GROUP_OFFSETS: &str = "__consumer_offsets";
/// The topic that stores transactional ids.
pub const TRANSACTION_STATE: &str = "__transaction_state";
/// The topic that stores how far share groups are.
pub const SHARE_STATE: &str = "__share_group_state";
/// The name of the metadata log.
pub const CLUSTER_METADATA: &str = "__cluster_metadata";

/// The configs with which brokers create [`SHARE_STATE`].
pub const SHARE_STATE_CONFIGS: [(&str, &str); 2] =
    [("cleanup.policy", "compact"), ("compression.type", "producer")];

/// Returns whether a topic with these configs of its own stores the state of a coordinator.
///
/// Before share groups, [`SHARE_STATE`] was a name like any other. Such a topic stays its user's.
/// It is told apart by its configs: it is not compacted, or does not set `compression.type`.
pub fn stores_state(name: &str, configs: &BTreeMap<String, String>) -> bool {
    let has_configs = || {
        configs.get("cleanup.policy").is_some_and(|policy| policy.contains("compact"))
            && configs.contains_key("compression.type")
    };

    is_internal(name) && (name != SHARE_STATE || has_configs())
}

/// Returns whether a name is that of an internal topic. See also [`stores_state`].
pub fn is_internal(name: &str) -> bool {
    matches!(name, GROUP_OFFSETS | TRANSACTION_STATE | SHARE_STATE)
}

/// Returns why a topic name is invalid, or `None` if it is valid.
pub fn refuse(name: &str) -> Option<String> {
    if name.is_empty() {
        return Some("Topic name is invalid: the empty string is not allowed".into());
    }
    if name == "." || name == ".." {
        return Some("Topic name is invalid: '.' or '..' is not allowed".into());
    }

    if name.len() > MAX_NAME {
        return Some(format!(
            "Topic name is invalid: the length of '{}' is longer than the max allowed length \
             {MAX_NAME}",
            quoted(name)
        ));
    }

    if name.bytes().any(|b| !(b.is_ascii_alphanumeric() || matches!(b, b'.' | b'_' | b'-'))) {
        return Some(format!(
            "Topic name is invalid: '{}' contains one or more characters other than ASCII \
             alphanumerics, '.', '_' and '-'",
            quoted(name)
        ));
    }

    (name == CLUSTER_METADATA)
        .then(|| format!("Topic name is invalid: '{name}' is reserved for the metadata log"))
}

/// Returns the name as metrics show it, with `_` for `.`, or `None` if it cannot be confused with
/// another.
pub fn shown_ambiguously(name: &str) -> Option<String> {
    name.contains(['.', '_']).then(|| name.replace('.', "_"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_that_are_paths_or_empty_or_too_long_are_refused() {
        for bad in
            ["", ".", "..", "a/../../b", "a b", "a\0b", "ä", CLUSTER_METADATA, &"x".repeat(250)]
        {
            assert!(refuse(bad).is_some(), "{bad:?}");
        }

        for good in ["a", "a.b_c-D9", "__consumer_offsets", &"x".repeat(249)] {
            assert_eq!(refuse(good), None, "{good:?}");
        }
    }

    #[test]
    fn a_dot_and_an_underscore_collide() {
        assert_eq!(shown_ambiguously("a.b"), shown_ambiguously("a_b"));
        assert_eq!(shown_ambiguously("a-b"), None);
    }
}
