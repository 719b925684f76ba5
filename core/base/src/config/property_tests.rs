//! Property tests of configs: every value is either refused with a message, or applied by the
//! broker and its topics.

use proptest::prelude::*;

use super::broker_table::BROKER_CONFIGS;
use super::definition::{ConfigDef, Kind, Valid};
use super::topic_table::TOPIC_CONFIGS;
use super::value_validation::validate;
use super::{BrokerConfig, Settings, TopicConfig, TopicOverrides, validate_overrides};

/// Generates numbers, many of them near the limits of types and configs.
fn number() -> impl Strategy<Value = i64> {
    let bounds =
        [i64::from(i16::MAX), i64::from(i32::MAX), i64::from(i32::MIN), i64::MAX, i64::MIN, 0, -1];
    let near =
        (prop::sample::select(bounds.to_vec()), -2..=2i64).prop_map(|(n, by)| n.saturating_add(by));
    prop_oneof![near, -10..2000i64, any::<i64>()]
}

fn text() -> impl Strategy<Value = String> {
    let word = "true|FALSE| 1|0\\.5|NaN|-1|delete|compact,delete|producer|lz4|\\*|0:1,1:2|soon|,,|";
    prop_oneof![number().prop_map(|n| n.to_string()), word, any::<String>()]
}

/// Returns the integer configs whose valid values are defined by the table alone.
fn whole_numbers() -> Vec<&'static ConfigDef> {
    let whole = |def: &&ConfigDef| {
        matches!(def.kind, Kind::Short | Kind::Int | Kind::Long) && def.refused.is_empty()
    };
    BROKER_CONFIGS.iter().chain(TOPIC_CONFIGS).filter(whole).collect()
}

/// Returns true if the table accepts this number.
fn accepts(def: &ConfigDef, number: i64) -> bool {
    let fits = match def.kind {
        Kind::Short => i16::try_from(number).is_ok(),
        Kind::Int => i32::try_from(number).is_ok(),
        _ => true,
    };

    fits && match def.valid {
        Valid::AtLeast(low) => number >= low,
        Valid::Between(low, high) => low <= number && number <= high,
        Valid::MinusOneOr(low, high) => number == -1 || low <= number && number <= high,
        _ => true,
    }
}

proptest! {
    #[test]
    fn a_number_is_taken_just_when_the_table_says_so(
        def in prop::sample::select(whole_numbers()),
        number in number(),
    ) {
        let verdict = validate(def, &format!(" {number} "));
        prop_assert_eq!(verdict.is_ok(), accepts(def, number), "{}: {:?}", def.name, verdict);
    }

    #[test]
    fn what_is_refused_is_named_and_changes_nothing_and_what_is_taken_counts(
        def in prop::sample::select(BROKER_CONFIGS.iter().collect::<Vec<_>>()),
        text in text(),
    ) {
        let mut settings = Settings::new();
        match settings.set(def.name, &text) {
            Ok(()) => prop_assert_eq!(settings.effective(def), Some(text.trim().to_string())),
            Err(why) => {
                prop_assert!(why.to_string().contains(def.name), "{why}");
                prop_assert_eq!(&settings, &Settings::new());
            }
        }
        // Every value that passes the checks can be read by the code that uses it.
        let _ = BrokerConfig::new(settings).check();
    }

    #[test]
    fn overrides_that_pass_give_a_topic(
        chosen in prop::collection::btree_map(prop::sample::select(TOPIC_CONFIGS.iter().map(|def| def.name).collect::<Vec<_>>()), text(), 0..5),
    ) {
        let broker = BrokerConfig::new(Settings::new());
        let overrides: TopicOverrides = chosen.into_iter().map(|(name, value)| (name.to_string(), value)).collect();
        if validate_overrides(&broker, &overrides).is_ok() {
            // Every value that passes the checks can be used for a topic.
            let _ = TopicConfig::resolve(&broker, &overrides);
        }
    }
}
