//! Finding the name that a person probably meant: the nearest one by edit distance.

use strsim::levenshtein;

/// A unit with which the names of configs end.
#[derive(Debug, PartialEq, Eq)]
struct Unit {
    /// The last word of such a name.
    suffix: &'static str,
    /// Other words that people write for it.
    spellings: &'static [&'static str],
    /// The suffix that Kafka usually has for the same quantity.
    usual: &'static str,
}

const UNITS: [Unit; 7] = [
    Unit { suffix: "ms", spellings: &["millis", "milliseconds", "msec"], usual: "ms" },
    Unit { suffix: "seconds", spellings: &["second", "secs", "sec", "s"], usual: "ms" },
    Unit { suffix: "minutes", spellings: &["minute", "mins"], usual: "ms" },
    Unit { suffix: "hours", spellings: &["hour", "hrs", "h"], usual: "ms" },
    Unit { suffix: "days", spellings: &["day", "d", "weeks", "time", "period"], usual: "ms" },
    Unit { suffix: "bytes", spellings: &["byte"], usual: "bytes" },
    Unit { suffix: "mb", spellings: &["kb", "gb", "kib", "mib", "gib", "size"], usual: "bytes" },
];

/// Returns the name nearest to `wrong`, or `None` if more than a third of its letters would have to
/// change. A time is never taken for a size, nor a size for a time: following such advice would
/// delete records.
pub fn nearest<'a>(wrong: &str, names: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    // A name that is longer than any config is not a typing error, and comparing it would waste
    // time.
    if wrong.is_empty() || wrong.len() > 128 {
        return None;
    }

    let names: Vec<&str> = names.into_iter().collect();
    let readings = readings(wrong);
    let pairs = readings.iter().flat_map(|reading| names.iter().map(move |name| (reading, *name)));

    pairs
        .filter(|(reading, name)| has_unit_of(reading, name))
        .map(|(reading, name)| (levenshtein(reading, name), reading, name))
        .filter(|(distance, reading, _)| *distance <= reading.chars().count().div_ceil(3))
        .min_by_key(|(distance, reading, name)| (*distance, !reading.ends_with(name)))
        .map(|(_, _, name)| name)
}

/// Returns what a name may stand for, the likeliest first: itself, the same with Kafka's units, and
/// these with and without the `log.` by which a broker's config differs from a topic's.
fn readings(wrong: &str) -> Vec<String> {
    let mut readings = vec![wrong.to_owned()];
    if let Some((stem, _)) = wrong.rsplit_once('.')
        && let Some(unit) = unit_of(wrong)
    {
        readings.extend([unit.suffix, unit.usual].map(|suffix| format!("{stem}.{suffix}")));
    }

    let of_other_resource = |reading: &String| match reading.strip_prefix("log.") {
        Some(rest) => rest.to_owned(),
        None => format!("log.{reading}"),
    };
    let others: Vec<String> = readings.iter().map(of_other_resource).collect();
    [readings, others].concat()
}

fn last_word(name: &str) -> &str {
    name.rsplit_once('.').map_or(name, |(_, word)| word)
}

fn unit_of(name: &str) -> Option<&'static Unit> {
    let word = last_word(name);
    UNITS.iter().find(|unit| unit.suffix == word || unit.spellings.contains(&word))
}

/// Returns whether `wrong` ends with the unit of `name`, apart from a typing error.
fn has_unit_of(wrong: &str, name: &str) -> bool {
    let suffix = last_word(name);
    let Some(unit) = UNITS.iter().find(|unit| unit.suffix == suffix) else { return true };

    match unit_of(wrong) {
        Some(written) => written == unit,
        None => {
            wrong.ends_with(suffix) || levenshtein(last_word(wrong), suffix) <= suffix.len() / 2
        }
    }
}

/// A name that is in no table, with the name that was probably meant.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("Unknown {what} '{name}'{}", hint(.name, .nearest.as_deref()))]
pub struct UnknownName {
    what: String,
    name: String,
    nearest: Option<String>,
}

impl UnknownName {
    /// Looks for the nearest of `names`. `what` is the sort of name, such as "topic config".
    pub fn new<'a>(what: &str, wrong: &str, names: impl IntoIterator<Item = &'a str>) -> Self {
        UnknownName {
            what: what.to_owned(),
            name: wrong.chars().take(128).collect(),
            nearest: nearest(wrong, names).map(str::to_owned),
        }
    }
}

/// Suggests a name. If it has another unit, the value must change too, so the hint says so.
fn hint(wrong: &str, nearest: Option<&str>) -> String {
    let Some(name) = nearest else { return String::new() };
    let other_unit = unit_of(name).filter(|unit| unit_of(wrong).is_some_and(|own| own != *unit));

    match other_unit.map(|unit| unit.suffix) {
        Some("ms") => format!("; did you mean '{name}'? Its value is in milliseconds"),
        Some("bytes") => format!("; did you mean '{name}'? Its value is in bytes"),
        _ => format!("; did you mean '{name}'?"),
    }
}

/// Returns the error message for an unknown name. `what` is the sort of name: "topic config",
/// "setting".
pub fn unknown<'a>(what: &str, wrong: &str, names: impl IntoIterator<Item = &'a str>) -> String {
    UnknownName::new(what, wrong, names).to_string()
}

#[cfg(test)]
mod tests {
    use super::{nearest, unknown};

    #[test]
    fn suggestion_keeps_the_quantity_and_names_another_unit() {
        let names = ["local.retention.ms", "retention.bytes", "retention.ms"];
        for (wrong, meant) in [
            ("retention.hours", Some("retention.ms")),
            ("retention.days", Some("retention.ms")),
            ("log.retention.minutes", Some("retention.ms")),
            ("log.retention.ms", Some("retention.ms")),
            ("retention.mb", Some("retention.bytes")),
            ("retention.btyes", Some("retention.bytes")),
            ("retention.huors", None),
            ("retention", None),
        ] {
            assert_eq!(nearest(wrong, names), meant, "{wrong}");
        }

        assert!(unknown("config", "retention.hours", names).ends_with("is in milliseconds"));
        assert!(unknown("config", "log.retention.ms", names).ends_with("'retention.ms'?"));

        let of_broker = ["log.retention.bytes", "log.retention.ms", "log.retention.hours"];
        assert_eq!(nearest("retention.hour", of_broker), Some("log.retention.hours"));
    }

    #[test]
    fn misspelt_name_gets_a_suggestion() {
        let names = ["retention.ms", "retention.bytes", "segment.ms"];
        assert_eq!(nearest("retentoin.ms", names), Some("retention.ms"));
        assert_eq!(nearest("xyzzy", names), None);
        assert_eq!(nearest(&"x".repeat(5000), names), None);
        assert_eq!(
            unknown("topic config", "segmentms", names),
            "Unknown topic config 'segmentms'; did you mean 'segment.ms'?"
        );
    }

    #[test]
    fn of_two_near_names_the_one_without_a_prefix_is_meant() {
        let names = ["local.retention.ms", "retention.ms"];

        assert_eq!(nearest("max.retention.ms", names), Some("retention.ms"));
    }
}
