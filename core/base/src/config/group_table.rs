//! The configs that one group can set, with their defaults and allowed values.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use super::broker_table::broker_def;
use super::definition::Kind;
use super::error::ExpectedGroupValue;
use super::settings::Settings;
use super::value_validation::words;

/// The configs whose default and bounds are broker configs: `group.share.X`, `group.share.min.X`
/// and `group.share.max.X`.
const BOUNDED: [&str; 9] = [
    "consumer.session.timeout.ms",
    "consumer.heartbeat.interval.ms",
    "share.session.timeout.ms",
    "share.heartbeat.interval.ms",
    "share.record.lock.duration.ms",
    "share.delivery.count.limit",
    "share.partition.max.record.locks",
    "streams.session.timeout.ms",
    "streams.heartbeat.interval.ms",
];

/// The dead-letter topic of a share group (KIP-1191).
pub const DEAD_LETTER_TOPIC: &str = "errors.deadletterqueue.topic.name";
/// Whether dead letters have the key and the value of their record.
pub const DEAD_LETTER_COPIES: &str = "errors.deadletterqueue.copy.record.enable";
/// The broker config for how the names of dead-letter topics begin.
pub const DEAD_LETTER_PREFIX: &str = "errors.deadletterqueue.topic.name.prefix";

/// The assignor of streams groups.
const STICKY: &str = "sticky";
/// The longest list of names, in bytes.
const MAX_LIST_BYTES: usize = 1_000;

/// The values that a config may have.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Allowed {
    Numbers(RangeInclusive<i32>),
    /// Numbers of 64 bits that are not negative.
    Longs,
    Words([&'static str; 2]),
    /// The only assignor that Quipu has.
    Assignor,
    /// Different names, separated by commas.
    Names,
    /// The name of a topic with this prefix, or nothing.
    DeadLetterTopic(String),
    Resets,
}

/// A config of groups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupDef {
    /// The value of groups that do not set it.
    pub default: String,
    allowed: Allowed,
}

/// Where a share group begins in a partition that is new to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OffsetReset {
    /// At the first record.
    Earliest,
    /// After the last one.
    Latest,
    /// So many milliseconds ago.
    Ago(i64),
}

/// Returns all configs of groups by name.
pub fn group_defs(s: &Settings) -> BTreeMap<&'static str, GroupDef> {
    let numbers = |default: i32, range| GroupDef {
        default: default.to_string(),
        allowed: Allowed::Numbers(range),
    };
    let either = |words: [&'static str; 2]| GroupDef {
        default: words[0].into(),
        allowed: Allowed::Words(words),
    };
    let of_broker = |name: &str, bound| {
        s.number::<i32>(&format!("group.{}", name.replacen('.', bound, 1))).max(0)
    };
    let bounded = |name| {
        (
            name,
            numbers(
                of_broker(name, ".").max(1),
                of_broker(name, ".min.").max(1)..=of_broker(name, ".max."),
            ),
        )
    };

    let interval = |name| {
        let allowed = of_broker(name, ".min.")..=of_broker(name, ".max.");
        (name, numbers(of_broker(name, "."), allowed))
    };
    let up_to = |name, most| (name, numbers(of_broker(name, "."), 0..=most));
    let text = |default: &str, allowed| GroupDef { default: default.into(), allowed };
    let offset_interval = "streams.task.offset.interval.ms";

    let others = [
        interval("consumer.assignment.interval.ms"),
        interval("share.assignment.interval.ms"),
        interval("streams.assignment.interval.ms"),
        (
            "share.auto.offset.reset",
            GroupDef { default: "latest".into(), allowed: Allowed::Resets },
        ),
        ("share.isolation.level", either(["read_uncommitted", "read_committed"])),
        ("share.renew.acknowledge.enable", either(["true", "false"])),
        up_to("streams.num.standby.replicas", s.number("group.streams.max.standby.replicas")),
        up_to("streams.initial.rebalance.delay.ms", i32::MAX),
        up_to("streams.num.warmup.replicas", s.number("group.streams.max.warmup.replicas")),
        (
            offset_interval,
            numbers(
                of_broker(offset_interval, ".").max(1),
                of_broker(offset_interval, ".min.").max(1)..=i32::MAX,
            ),
        ),
        (
            "streams.acceptable.recovery.lag",
            text(&s.text("group.streams.acceptable.recovery.lag"), Allowed::Longs),
        ),
        (
            "streams.rack.aware.assignment.tags",
            text(&s.text("group.streams.rack.aware.assignment.tags"), Allowed::Names),
        ),
        ("streams.assignor.name", text(STICKY, Allowed::Assignor)),
        ("consumer.assignor.offload.enable", either(["true", "false"])),
        ("share.assignor.offload.enable", either(["true", "false"])),
        ("streams.assignor.offload.enable", either(["true", "false"])),
        (DEAD_LETTER_TOPIC, text("", Allowed::DeadLetterTopic(s.text(DEAD_LETTER_PREFIX)))),
        (DEAD_LETTER_COPIES, either(["false", "true"])),
    ];

    BOUNDED.map(bounded).into_iter().chain(others).collect()
}

/// Returns the broker's config that is the `min` or the `max` of a config of groups.
fn bound(name: &str, end: &str) -> Option<&'static str> {
    let (protocol, rest) = name.split_once('.')?;
    let rest = rest.strip_prefix("num.").unwrap_or(rest);

    broker_def(&format!("group.{protocol}.{end}.{rest}")).map(|def| def.name)
}

impl GroupDef {
    /// Returns the type of the value.
    pub fn kind(&self) -> Kind {
        match self.allowed {
            Allowed::Numbers(_) => Kind::Int,
            Allowed::Longs => Kind::Long,
            Allowed::Words(["true" | "false", _]) => Kind::Boolean,
            Allowed::Names => Kind::List,
            Allowed::Words(_)
            | Allowed::Assignor
            | Allowed::DeadLetterTopic(_)
            | Allowed::Resets => Kind::String,
        }
    }

    /// Returns a value in its shortest form, or what is allowed instead.
    pub(super) fn check(&self, name: &str, value: &str) -> Result<String, ExpectedGroupValue> {
        match &self.allowed {
            Allowed::Numbers(range) => match value.parse::<i32>() {
                Ok(number) if range.contains(&number) => Ok(number.to_string()),
                Ok(number)
                    if number < *range.start()
                        && let Some(min) = bound(name, "min") =>
                {
                    Err(ExpectedGroupValue::AtLeast(min, *range.start()))
                }
                Ok(number)
                    if number > *range.end()
                        && let Some(max) = bound(name, "max") =>
                {
                    Err(ExpectedGroupValue::AtMost(max, *range.end()))
                }
                _ => Err(ExpectedGroupValue::Between(*range.start(), *range.end())),
            },
            Allowed::Words(words) if words.contains(&&*value.to_lowercase()) => {
                Ok(value.to_lowercase())
            }
            Allowed::Words([one, other]) => Err(ExpectedGroupValue::Either(one, other)),
            Allowed::Longs => match value.parse::<i64>() {
                Ok(number @ 0..) => Ok(number.to_string()),
                _ => Err(ExpectedGroupValue::NotNegative),
            },
            Allowed::Assignor if value == STICKY => Ok(value.into()),
            Allowed::Assignor => Err(ExpectedGroupValue::Only(STICKY)),
            Allowed::Names if are_different_names(value) => Ok(value.into()),
            Allowed::Names => Err(ExpectedGroupValue::Names(MAX_LIST_BYTES)),
            Allowed::DeadLetterTopic(prefix) if names_dead_letter_topic(value, prefix) => {
                Ok(value.into())
            }
            Allowed::DeadLetterTopic(prefix) => {
                Err(ExpectedGroupValue::DeadLetterTopic(prefix.clone()))
            }
            Allowed::Resets if OffsetReset::parse(value).is_some() => Ok(value.into()),
            Allowed::Resets => Err(ExpectedGroupValue::OffsetReset),
        }
    }
}

fn are_different_names(list: &str) -> bool {
    let different: BTreeSet<&str> = words(list).collect();
    list.len() <= MAX_LIST_BYTES && different.len() == words(list).count()
}

/// Returns whether a value is empty, or begins as the name of a dead-letter topic must.
fn names_dead_letter_topic(value: &str, prefix: &str) -> bool {
    value.is_empty() || value.starts_with(prefix) && !value.starts_with("__")
}

impl OffsetReset {
    /// Parses a value of `share.auto.offset.reset`.
    pub(super) fn parse(value: &str) -> Option<OffsetReset> {
        match value {
            "earliest" => Some(OffsetReset::Earliest),
            "latest" => Some(OffsetReset::Latest),
            _ => duration_ms(&value.strip_prefix("by_duration:")?.to_uppercase())
                .map(OffsetReset::Ago),
        }
    }
}

/// Parses a duration of ISO 8601 with days, hours, minutes and seconds.
fn duration_ms(text: &str) -> Option<i64> {
    let text = text
        .strip_prefix('P')
        .filter(|rest| (2..64).contains(&rest.len()) && !rest.ends_with('T'))?;
    let (date, time) = text.split_once('T').unwrap_or((text, ""));
    let mut parts = [date, time];
    let mut seconds = 0.0;

    for (at, letter, unit) in [(0, 'D', 86_400.0), (1, 'H', 3_600.0), (1, 'M', 60.0), (1, 'S', 1.0)]
    {
        if let Some((number, rest)) = parts[at].split_once(letter) {
            seconds += unit * number.parse::<f64>().ok().filter(|n| n.is_finite() && *n >= 0.0)?;
            parts[at] = rest;
        }
    }

    (parts == ["", ""]).then_some((seconds * 1_000.0) as i64)
}

#[test]
fn durations_are_those_of_iso_8601() {
    assert_eq!(
        ["P1D", "PT1M0.5S", "P1DT1H"].map(duration_ms),
        [86_400_000, 60_500, 90_000_000].map(Some)
    );
    assert_eq!(
        ["P", "PT", "P1M", "PT-1S", "PT1S1M", "1D", "P1DT", "PTINFS"].map(duration_ms),
        [None; 8]
    );
}

#[test]
fn values_of_kafka_4_4_are_checked() {
    let defs = group_defs(&Settings::new());
    let accepts = |name, value| defs[name].check(name, value).is_ok();

    for (name, def) in &defs {
        assert_eq!(def.check(name, &def.default).as_ref(), Ok(&def.default), "{name}");
    }

    assert!(accepts(DEAD_LETTER_TOPIC, "dlq.jobs") && !accepts(DEAD_LETTER_TOPIC, "jobs"));
    assert!(!names_dead_letter_topic("__consumer_offsets", ""));
    assert!(!accepts("streams.assignor.name", "com.example.Assignor"));
    assert!(accepts("streams.rack.aware.assignment.tags", "zone,rack"));
    assert!(!accepts("streams.rack.aware.assignment.tags", "zone, zone"));
    assert!(accepts("streams.acceptable.recovery.lag", "9223372036854775807"));
    assert!(!accepts("streams.acceptable.recovery.lag", "-1"));
}
