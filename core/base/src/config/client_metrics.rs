//! The configs of a subscription to client metrics (KIP-714; Kafka: `ClientMetricsConfigs`).

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use quipu_protocol::quoted::quoted;

use super::alter::AlterOp;
use super::definition::Kind;
use super::list::words;
use crate::pattern::Pattern;

/// The configs that are set for each subscription, by its name.
pub type SubscriptionConfigs = BTreeMap<String, BTreeMap<String, String>>;

const INTERVAL: &str = "interval.ms";
const MATCH: &str = "match";
const METRICS: &str = "metrics";

/// The name, the type, the default and the documentation of each config.
pub const CONFIGS: [(&str, Kind, &str, &str); 3] = [
    (INTERVAL, Kind::Int, "300000", "How often a client sends its metrics."),
    (MATCH, Kind::List, "", "The clients that are asked, as pairs such as client_id=PATTERN."),
    (METRICS, Kind::List, "", "The prefixes of the metrics that they are asked for, or * for all."),
];

/// The default of `interval.ms`. Clients without a subscription ask again after this time.
pub const DEFAULT_INTERVAL_MS: i32 = 300_000;
/// The most subscriptions. Every request about client metrics is matched with all of them.
pub const MAX_SUBSCRIPTIONS: usize = 100;
/// The prefix that stands for all metrics.
pub const ALL_METRICS: &str = "*";

/// What `match` can name.
pub const SELECTORS: [&str; 6] = [
    "client_instance_id",
    "client_id",
    "client_software_name",
    "client_software_version",
    "client_source_address",
    "client_source_port",
];

const INTERVALS_MS: RangeInclusive<i32> = 100..=3_600_000;
/// The longest value of a config.
const MAX_VALUE_BYTES: usize = 8 << 10;
/// The most comparisons of a pattern for each byte that it is matched with.
const MAX_STEPS_PER_BYTE: usize = 500;
/// A longer client id or software name matches no pattern.
const MAX_MATCHED_BYTES: usize = 512;

/// A subscription whose configs are valid.
#[derive(Debug)]
pub struct Subscription {
    /// The prefixes of the metrics that it asks for.
    pub metrics: Vec<String>,
    /// How often clients send them.
    pub interval_ms: i32,
    /// The pattern for each of [`SELECTORS`], if it has one.
    patterns: [Option<Pattern>; SELECTORS.len()],
}

/// The reason why the configs of a subscription are refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SubscriptionError {
    /// There is no config with this name.
    #[error("Unknown client metrics configuration: {}; use metrics, interval.ms or match", quoted(.0))]
    UnknownConfig(String),
    /// This config is set without a value.
    #[error("Null value not supported for {0}")]
    NullValue(&'static str),
    /// This config cannot be appended to or subtracted from.
    #[error("{0} is not a list: it can only be set or deleted")]
    NotAList(&'static str),
    /// The value of this config is too long.
    #[error("The value of {0} has more than {MAX_VALUE_BYTES} bytes")]
    TooLong(&'static str),
    /// This is the value of `interval.ms`.
    #[error("Invalid value {} for interval.ms, interval must be between 100 and 3600000 (1 hour)", quoted(.0))]
    Interval(String),
    /// This entry of `match` names no selector.
    #[error("Illegal client matching pattern: {}; write SELECTOR=PATTERN, with one of {}", quoted(.0), SELECTORS.join(", "))]
    Selector(String),
    /// This entry of `match` has an invalid pattern, for this reason.
    #[error("Illegal client matching pattern: {entry}: {1}", entry = quoted(.0))]
    Pattern(String, String),
}

impl Subscription {
    /// Reads the configs that are set for a subscription.
    pub fn parse(configs: &BTreeMap<String, String>) -> Result<Subscription, SubscriptionError> {
        let list = |name| words(configs.get(name).map_or("", String::as_str));

        let interval_ms = match configs.get(INTERVAL) {
            None => DEFAULT_INTERVAL_MS,
            Some(text) => {
                let valid = text.parse().ok().filter(|ms| INTERVALS_MS.contains(ms));
                valid.ok_or_else(|| SubscriptionError::Interval(text.clone()))?
            }
        };

        let mut patterns = [const { None }; SELECTORS.len()];
        for entry in list(MATCH) {
            let (selector, pattern) = parse_match(entry)?;
            patterns[selector] = Some(pattern);
        }

        let metrics = list(METRICS).map(str::to_owned).collect();
        Ok(Subscription { metrics, interval_ms, patterns })
    }

    /// Returns whether all patterns match a client that has these values for [`SELECTORS`].
    pub fn matches(&self, client: &[&str; SELECTORS.len()]) -> bool {
        self.patterns.iter().zip(client).all(|(pattern, value)| {
            pattern
                .as_ref()
                .is_none_or(|pattern| value.len() <= MAX_MATCHED_BYTES && pattern.matches(value))
        })
    }
}

/// Alters one config of a subscription. After all operations, check the result with
/// [`Subscription::parse`].
pub fn alter_subscription(
    configs: &mut BTreeMap<String, String>,
    name: &str,
    op: AlterOp,
    value: Option<&str>,
) -> Result<(), SubscriptionError> {
    let known = CONFIGS.into_iter().find(|(known, ..)| *known == name);
    let (name, kind, ..) = known.ok_or_else(|| SubscriptionError::UnknownConfig(name.into()))?;
    let current = configs.remove(name).unwrap_or_default();

    let new = match (op, value) {
        (AlterOp::Delete, _) => return Ok(()),
        (_, None) => return Err(SubscriptionError::NullValue(name)),
        (_, Some(value)) if value.len() > MAX_VALUE_BYTES => {
            return Err(SubscriptionError::TooLong(name));
        }
        (AlterOp::Set, Some(value)) => value.trim().to_owned(),
        _ if kind != Kind::List => return Err(SubscriptionError::NotAList(name)),
        (AlterOp::Append, Some(value)) => super::alter::appended(&current, value),
        (AlterOp::Subtract, Some(value)) => super::alter::subtracted(&current, value),
    };
    if new.len() > MAX_VALUE_BYTES {
        return Err(SubscriptionError::TooLong(name));
    }

    configs.insert(name.to_owned(), new);
    Ok(())
}

/// Returns the index of an entry's selector, and its pattern, which must match a whole value.
fn parse_match(entry: &str) -> Result<(usize, Pattern), SubscriptionError> {
    let unknown = || SubscriptionError::Selector(entry.to_owned());
    let (name, pattern) =
        entry.split_once('=').filter(|(_, pattern)| !pattern.is_empty()).ok_or_else(unknown)?;
    let selector = SELECTORS.iter().position(|known| *known == name.trim()).ok_or_else(unknown)?;

    let why = match Pattern::new(pattern.trim()) {
        Ok(pattern) if pattern.steps_per_byte() <= MAX_STEPS_PER_BYTE => {
            return Ok((selector, pattern));
        }
        Ok(_) => "it is too long; divide it among several subscriptions".to_owned(),
        Err(why) => why.to_string(),
    };

    Err(SubscriptionError::Pattern(entry.to_owned(), why))
}
