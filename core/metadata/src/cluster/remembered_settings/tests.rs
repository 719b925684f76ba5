//! Brokers report their settings one after the other, and start again with fewer.

use quipu_base::config::BrokerConfig;
use quipu_base::config::remote::DELETE_DELAY;
use quipu_protocol::time::Timestamp;

use super::*;
use crate::cluster::image::Configs;
use crate::cluster::records::MetadataRecord;

const RETENTION: &str = "log.retention.ms";
const POLICY: &str = "log.cleanup.policy";
const MIN_ISR: &str = "min.insync.replicas";
const STORE: (&str, &str) = (REMOTE_URL, "s3://bucket");

fn config(id: i32, given: &[(&str, &str)]) -> BrokerConfig {
    let mut settings = Settings::new();

    settings.set("node.id", &id.to_string()).unwrap();
    given.iter().for_each(|(name, value)| settings.set(name, value).unwrap());
    BrokerConfig::new(settings)
}

fn applying(image: &MetadataImage, id: i32, given: &[(&str, &str)]) -> BrokerConfig {
    BrokerConfig::new(image.effective_settings(&config(id, given), &Configs::new()).0)
}

/// Records the report of a broker, and returns the configs that apply on it.
fn start(image: &mut MetadataImage, id: i32, given: &[(&str, &str)]) -> BrokerConfig {
    let reported = BrokerSettings::new(&config(id, given), &[]);
    let settings = image.settings_to_record(BrokerId(id), reported);

    image.apply(&MetadataRecord::SettingsReported(BrokerId(id), Some(settings.into())));
    applying(image, id, given)
}

fn interval(image: &MetadataImage) -> Option<i64> {
    image.safeguards.settings.of_copies(UPLOAD_INTERVAL)
}

#[test]
fn safer_of_the_last_value_and_the_default_applies() {
    for (name, last, applies) in [
        (RETENTION, "-1", Some("-1")),
        (RETENTION, "1000", None),
        (POLICY, "compact", Some("compact")),
        (POLICY, "compact,delete", None),
        (MIN_ISR, "3", Some("3")),
        (MIN_ISR, "1", None),
        ("default.replication.factor", "5", Some("5")),
        ("default.replication.factor", "1", None),
        ("unclean.leader.election.enable", "true", None),
    ] {
        let image = &mut MetadataImage::default();
        start(image, 1, &[(name, last)]);
        start(image, 1, &[]);
        let config = start(image, 1, &[]);

        let said = image.describe_remembered(BrokerId(1), config.settings());
        assert_eq!(config.settings().get(name), applies, "{name}={last}");
        assert_eq!(said.len(), applies.iter().len(), "{said:?}");
    }
}

#[test]
fn given_value_replaces_the_remembered_one() {
    let image = &mut MetadataImage::default();
    start(image, 1, &[(RETENTION, "-1"), (AUTHORIZER, AUTHORIZERS[0])]);
    start(image, 1, &[]);

    let weakened = start(image, 1, &[("log.retention.hours", "1"), (AUTHORIZER, "")]);
    assert_eq!(weakened.topic_defaults().retention_ms, Some(3_600_000));
    assert!(!weakened.security.has_authorizer);
    assert!(!start(image, 1, &[]).security.has_authorizer);
}

#[test]
fn grants_are_not_remembered() {
    let image = &mut MetadataImage::default();
    let grants = [("super.users", "User:admin"), ("allow.everyone.if.no.acl.found", "true")];
    start(image, 1, &[(AUTHORIZER, AUTHORIZERS[0]), grants[0], grants[1]]);

    let security = start(image, 1, &[]).security;
    assert!(security.restricts("admin") && !security.allows_without_acl);
}

#[test]
fn minimum_of_one_needs_all_brokers() {
    let image = &mut MetadataImage::default();
    let minimum = |config: BrokerConfig| config.topic_defaults().min_insync_replicas;
    start(image, 2, &[]);

    assert_eq!(minimum(start(image, 1, &[(MIN_ISR, "1")])), None);
    assert_eq!(minimum(start(image, 2, &[(MIN_ISR, "1")])), Some(1));

    start(image, 1, &[(MIN_ISR, "2")]);
    assert_eq!(minimum(start(image, 2, &[])), Some(2));
}

#[test]
fn restore_keeps_only_what_protects() {
    let old = &mut MetadataImage::default();
    let authorizer = (AUTHORIZER, AUTHORIZERS[0]);
    start(old, 1, &[(POLICY, "compact"), (RETENTION, "1000"), (MIN_ISR, "1"), authorizer]);

    let restored = &mut old.restored(&[], BrokerId(7), 0, Timestamp(1));
    let config = start(restored, 7, &[]);

    let values = [POLICY, RETENTION, MIN_ISR].map(|name| config.settings().get(name));
    assert_eq!(values, [Some("compact"), None, None]);
    assert!(config.security.has_authorizer);
}

#[test]
fn first_bucket_gets_copies_until_they_are_switched_off() {
    let image = &mut MetadataImage::default();
    let mut interval_with = |given: &[(&str, &str)]| {
        start(image, 1, given);
        interval(image)
    };

    assert_eq!(interval_with(&[STORE]), Some(60_000));
    assert_eq!(interval_with(&[STORE, (UPLOAD_INTERVAL, "5000")]), Some(5_000));
    assert_eq!(interval_with(&[STORE]), Some(5_000));
    assert_eq!(interval_with(&[STORE, (UPLOAD_INTERVAL, "-1")]), None);
    assert_eq!(interval_with(&[STORE]), None);
}

#[test]
fn cluster_with_only_tiering_begins_no_copies() {
    let image = &mut MetadataImage::default();
    let of_last_release = BrokerSettings::new(&config(1, &[STORE]), &[]);
    image.apply(&MetadataRecord::SettingsReported(BrokerId(1), Some(of_last_release.into())));

    start(image, 1, &[STORE]);
    start(image, 2, &[STORE]);

    assert_eq!(interval(image), None);
    assert_eq!(image.setting_differences(), [""; 0]);
}

#[test]
fn only_a_long_delete_delay_is_remembered() {
    for (last, applies) in [("172800000", Some(172_800_000)), ("0", None)] {
        let image = &mut MetadataImage::default();
        start(image, 1, &[STORE, (DELETE_DELAY, last)]);
        start(image, 1, &[STORE]);

        assert_eq!(image.safeguards.settings.of_copies(DELETE_DELAY), applies);
    }
}

#[test]
fn last_url_cannot_be_left_out_while_there_are_copies() {
    let may_start = |image: &MetadataImage, given: &[(&str, &str)]| {
        image.check_copies_go_on(BrokerId(1), &BrokerSettings::new(&config(1, given), &[])).is_ok()
    };
    let image = &mut MetadataImage::default();
    start(image, 1, &[STORE]);
    start(image, 2, &[STORE]);
    assert!(may_start(image, &[]));

    start(image, 2, &[]);
    assert!(!may_start(image, &[]));
    assert!(may_start(image, &[(UPLOAD_INTERVAL, "-1")]));
}
