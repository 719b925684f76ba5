//! Parsing and checking the value of a config, with error messages in Kafka's words.

use super::definition::{ConfigDef, Kind, Valid};
use super::error::{ConfigError, ValueError};
pub use super::list::words;
use quipu_protocol::quoted::quoted;

use super::throttled_replicas::ThrottledReplicas;

/// Parses a boolean as Kafka does: `true` or `false` in any case.
pub fn boolean(value: &str) -> Option<bool> {
    value.trim().to_ascii_lowercase().parse().ok()
}

/// Checks a value. The error names the config, the value and the valid values.
pub fn validate(def: &ConfigDef, value: &str) -> Result<(), ConfigError> {
    let text = value.trim();
    check(def, text).map_err(|cause| {
        let shown = if def.is_sensitive() { "[hidden]".to_string() } else { quoted(text) };
        ConfigError::InvalidValue { name: def.name, shown, cause }
    })
}

fn check(def: &ConfigDef, text: &str) -> Result<(), ValueError> {
    if let Some((_, why)) =
        def.refused.iter().find(|(refused, _)| text.eq_ignore_ascii_case(refused))
    {
        return Err(ValueError::Unsupported(why));
    }

    match def.kind {
        Kind::Boolean => boolean(text).map(|_| ()).ok_or(ValueError::NotBoolean),
        Kind::Short => whole(text, i64::from(i16::MIN), i64::from(i16::MAX), "SHORT", def.valid),
        Kind::Int => whole(text, i64::from(i32::MIN), i64::from(i32::MAX), "INT", def.valid),
        Kind::Long => whole(text, i64::MIN, i64::MAX, "LONG", def.valid),
        Kind::Double => fraction(text, def.valid),
        Kind::String | Kind::Class | Kind::Password => string(text, def.valid),
        Kind::List => list(def, text),
    }
}

fn whole(
    text: &str,
    low: i64,
    high: i64,
    kind: &'static str,
    valid: Valid,
) -> Result<(), ValueError> {
    let number = text
        .parse::<i64>()
        .ok()
        .filter(|n| (low..=high).contains(n))
        .ok_or(ValueError::NotANumber { kind, valid })?;

    let inside = match valid {
        Valid::AtLeast(least) => number >= least,
        Valid::Between(from, to) => (from..=to).contains(&number),
        Valid::MinusOneOr(from, to) => number == -1 || (from..=to).contains(&number),
        _ => true,
    };

    if inside { Ok(()) } else { Err(ValueError::OutOfRange(valid)) }
}

fn fraction(text: &str, valid: Valid) -> Result<(), ValueError> {
    let number = text
        .parse::<f64>()
        .ok()
        .filter(|n| n.is_finite())
        .ok_or(ValueError::NotANumber { kind: "DOUBLE", valid: Valid::Any })?;
    let inside = valid != Valid::Fraction || (0.0..=1.0).contains(&number);
    if inside { Ok(()) } else { Err(ValueError::OutOfRange(valid)) }
}

fn string(text: &str, valid: Valid) -> Result<(), ValueError> {
    match valid {
        Valid::OneOf(words) if !words.contains(&text) => Err(ValueError::NotOneOf(words)),
        Valid::NonEmpty if text.is_empty() => Err(ValueError::EmptyString),
        _ => Ok(()),
    }
}

fn list(def: &ConfigDef, text: &str) -> Result<(), ValueError> {
    match def.valid {
        Valid::ListOf(allowed) => list_of(text, allowed),
        Valid::ThrottledReplicas if ThrottledReplicas::parse(text).is_none() => {
            Err(ValueError::NotReplicas(def.name))
        }
        Valid::NonEmpty if words(text).next().is_none() => Err(ValueError::EmptyList),
        _ => Ok(()),
    }
}

fn list_of(text: &str, allowed: &'static [&'static str]) -> Result<(), ValueError> {
    let mut seen: Vec<&str> = Vec::new();
    for word in words(text) {
        if !allowed.contains(&word) {
            return Err(ValueError::UnknownWord { word: word.to_owned(), allowed });
        }
        if seen.contains(&word) {
            return Err(ValueError::RepeatedWord(word.to_owned()));
        }
        seen.push(word);
    }

    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::topic_table::topic_def;
    use super::validate;

    fn check(name: &str, value: &str) -> String {
        validate(topic_def(name).unwrap(), value)
            .err()
            .map(|why| why.to_string())
            .unwrap_or_default()
    }

    #[test]
    fn a_value_out_of_range_is_told_with_the_range() {
        assert_eq!(
            check("retention.ms", "-5"),
            "Invalid value -5 for configuration retention.ms: Value must be at least -1"
        );
        assert_eq!(
            check("min.cleanable.dirty.ratio", "1.5"),
            "Invalid value 1.5 for configuration min.cleanable.dirty.ratio: Value must be between \
             0 and 1"
        );

        assert!(check("compression.gzip.level", "0").ends_with("must be -1 or between 1 and 9"));
        assert_eq!(check("compression.gzip.level", "-1"), "");
    }

    #[test]
    fn a_value_of_the_wrong_type_is_told_with_the_type() {
        assert!(
            check("retention.ms", "soon")
                .ends_with("Not a number of type LONG; it must be at least -1")
        );
        assert!(check("segment.bytes", "2147483648").contains("Not a number of type INT"));
        assert!(check("preallocate", "yes").contains("either true or false"));
        assert!(check("min.cleanable.dirty.ratio", "NaN").contains("DOUBLE"));
        assert_eq!(check("preallocate", "TRUE"), "");
    }

    #[test]
    fn words_that_are_not_allowed_are_named() {
        assert!(
            check("cleanup.policy", "delete,shred").contains("'shred' is none of: compact, delete")
        );
        assert!(check("cleanup.policy", "delete,delete").contains("twice"));
        assert_eq!(check("cleanup.policy", "compact, delete"), "");
        assert!(
            check("compression.type", "brotli")
                .contains("uncompressed, zstd, lz4, snappy, gzip, producer")
        );
        assert_eq!(check("leader.replication.throttled.replicas", "0:1,1:2"), "");
        assert_eq!(check("leader.replication.throttled.replicas", "*"), "");
        assert!(
            check("leader.replication.throttled.replicas", "0-1")
                .contains("[partitionId]:[brokerId]")
        );
    }

    #[test]
    fn unsupported_value_is_refused_with_the_reason() {
        let durability = crate::config::broker_table::broker_def("quipu.durability").unwrap();
        let refusal = validate(durability, "replicated").unwrap_err().to_string();

        assert!(refusal.contains("use synced"), "{refusal}");
        assert_eq!(validate(durability, "none"), Ok(()));
    }
}
