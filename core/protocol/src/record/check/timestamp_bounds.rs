//! The range of timestamps that a topic accepts (`message.timestamp.before.max.ms` and
//! `message.timestamp.after.max.ms`).

use super::TopicRules;
use crate::time::Timestamp;

/// Returns true if a timestamp lies within the topic's bounds (Kafka:
/// `LogValidator.validateTimestamp`). -1 means no timestamp and is always allowed. Other negative
/// timestamps are times before 1970.
#[inline]
pub(super) fn in_bounds(timestamp: Timestamp, rules: &TopicRules, now: Timestamp) -> bool {
    let (from, to) = bounds(rules, now);
    timestamp.0 == -1 || from <= timestamp.0 && timestamp.0 <= to
}

/// Returns the error message for a timestamp out of bounds.
pub(super) fn out_of_bounds(timestamp: Timestamp, rules: &TopicRules, now: Timestamp) -> String {
    let (from, to) = bounds(rules, now);
    format!("timestamp {} is out of range: the topic allows {from} to {to} now", timestamp.0)
}

pub(super) fn bounds(rules: &TopicRules, now: Timestamp) -> (i64, i64) {
    (
        now.0.saturating_sub(rules.timestamp_before_max_ms),
        now.0.saturating_add(rules.timestamp_after_max_ms),
    )
}
