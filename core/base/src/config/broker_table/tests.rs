//! Tests that the tables of broker and topic configs are valid, and agree with each other.

use std::collections::BTreeSet;

use super::{broker_configs, broker_def};
use crate::config::definition::{ConfigDef, ConfigEffect};
use crate::config::topic_table::TOPIC_CONFIGS;
use crate::config::value_validation::validate;
use crate::config::{Settings, settings};

fn all() -> impl Iterator<Item = &'static ConfigDef> {
    broker_configs().chain(TOPIC_CONFIGS)
}

#[test]
fn every_default_is_valid() {
    for def in all() {
        let valid = def.default.map_or(Ok(()), |value| validate(def, value));
        assert_eq!(valid, Ok(()), "{}", def.name);
    }
}

#[test]
fn no_name_is_in_the_tables_twice() {
    let names: BTreeSet<_> = broker_configs().map(|def| def.name).collect();
    assert_eq!(names.len(), broker_configs().count());
    assert!(
        TOPIC_CONFIGS.windows(2).all(|two| two[0].name < two[1].name),
        "topic configs in order of name"
    );
}

#[test]
fn every_config_says_what_it_is() {
    assert!(all().all(|def| def.doc.ends_with('.') && def.doc.len() < 120));
}

#[test]
fn every_synonym_is_a_broker_config_with_the_same_default() {
    for def in TOPIC_CONFIGS.iter().filter(|def| !def.synonyms.is_empty()) {
        let of_broker = def.synonyms.iter().find_map(|synonym| {
            let row = broker_def(synonym.name)
                .unwrap_or_else(|| panic!("{} is in no table", synonym.name));
            Some(settings::scaled(row.default?, synonym.scale))
        });
        assert_eq!(of_broker.as_deref(), def.default, "{}", def.name);
        assert_eq!(Settings::new().effective(def).as_deref(), def.default);
    }
}

#[test]
fn a_topic_config_without_effect_has_no_broker_config_with_effect() {
    for def in TOPIC_CONFIGS.iter().filter(|def| def.effect == ConfigEffect::Ignored) {
        for synonym in def.synonyms {
            let row = broker_def(synonym.name).unwrap();
            assert_eq!(row.effect, ConfigEffect::Ignored, "{}", row.name);
        }
    }
}
