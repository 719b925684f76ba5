//! Each slip in a cluster that passes gives one finding, with its command.

use quipu_base::config::balancer::BalancerMode;
use quipu_base::health::problem::Problem;
use quipu_base::health::status::BrokerStatus;

use super::facts::{Broker, Facts, Topic};
use super::{Level, Remedy, judge};

const WEEK_MS: i64 = 604_800_000;
const CONFIGS: [(&str, &str); 10] = [
    ("default.replication.factor", "3"),
    ("min.insync.replicas", "2"),
    ("listeners", "CLIENTS://:9092,LOCAL://127.0.0.1:9093"),
    ("listener.security.protocol.map", "CLIENTS:SASL_SSL,LOCAL:PLAINTEXT"),
    ("authorizer.class.name", "StandardAuthorizer"),
    ("quipu.peer.listen", ":9192"),
    ("quipu.peer.tls", "require"),
    ("quipu.scrub.interval.ms", "604800000"),
    ("quipu.remote.storage.url", "s3://copies"),
    ("quipu.remote.upload.interval.ms", "60000"),
];

/// Returns four brokers in three racks.
fn cluster() -> Facts {
    let status = BrokerStatus {
        scrub_age_ms: Some(WEEK_MS),
        restore_point_age_ms: Some(40_000),
        ..BrokerStatus::default()
    };
    let broker = |id| Broker {
        id,
        rack: Some(format!("zone-{}", id % 3)),
        configs: CONFIGS.map(|(name, value)| (name.into(), value.into())).into(),
        own: Default::default(),
        status: Some(status.clone()),
        log_bytes: 500,
        disk_bytes: 1_000,
        free_bytes: 500,
    };
    let topic = Topic {
        name: "orders".into(),
        replicas: vec![vec![1, 2, 3]],
        min_insync: Some(2),
        ..Topic::default()
    };

    Facts {
        brokers: (1..=4).map(broker).collect(),
        unseen: Vec::new(),
        topics: vec![topic],
        voters: Some(vec![1, 2, 3]),
        balancer: Some(BalancerMode::On),
    }
}

fn set(facts: &mut Facts, name: &str, value: &str) {
    for broker in &mut facts.brokers {
        broker.configs.insert(name.into(), value.into());
    }
}

fn status(facts: &mut Facts) -> &mut BrokerStatus {
    facts.brokers[1].status.as_mut().unwrap()
}

#[track_caller]
fn check(slip: impl FnOnce(&mut Facts), expected: (&str, Level), command: &str) {
    let mut facts = cluster();
    slip(&mut facts);

    let mut found = judge(&facts);
    found.retain(|(_, finding)| finding.level != Level::Passed);
    let [(name, finding)] = &found[..] else { panic!("{found:#?}") };
    let (Remedy::Run(given) | Remedy::Start { command: given, .. }) = &finding.remedies[0];

    assert_eq!((*name, finding.level), expected, "{finding:?}");
    assert!(given.contains(command), "{finding:?}");
}

#[test]
fn careful_cluster_passes_each_check() {
    let levels = Vec::from_iter(judge(&cluster()).into_iter().map(|(_, finding)| finding.level));

    assert_eq!(levels, [Level::Passed; 11]);
}

#[test]
fn what_cannot_be_seen_does_not_pass() {
    let failed = ("visibility", Level::Failed);

    check(|it| it.topics[0].min_insync = None, failed, "doctor");
    check(|it| it.unseen.push((5, "denied".into())), failed, "doctor");

    let blind = Facts { brokers: Vec::new(), unseen: vec![(1, "denied".into())], ..cluster() };
    assert_eq!(judge(&blind).len(), 1);
}

#[test]
fn too_few_copies_fail() {
    let factors = ("factors", Level::Failed);
    let min_insync = ("min_insync", Level::Failed);
    let lower_own = |it: &mut Facts| {
        it.topics[0].min_insync = Some(1);
        it.topics[0].own.insert("min.insync.replicas".into(), "1".into());
    };

    check(|it| it.voters = Some(vec![1, 2]), ("voters", Level::Failed), "add-voter 3");
    check(|it| set(it, "default.replication.factor", "1"), factors, "replication.factor=3");
    check(
        |it| it.topics[0].replicas.push(vec![1]),
        factors,
        "--topic orders --replication-factor 3",
    );
    check(
        |it| set(it, "min.insync.replicas", "1"),
        min_insync,
        "--add-config min.insync.replicas=2",
    );
    check(lower_own, min_insync, "topic alter orders --config min.insync.replicas=2");
    check(|it| it.topics[0].min_insync = Some(3), ("min_insync", Level::Warning), "topic alter");
}

#[test]
fn internal_topic_with_too_few_copies_fails_before_it_exists() {
    for (name, setting, remedy) in [
        ("factors", "offsets.topic.replication.factor", "factor=3"),
        ("factors", "transaction.state.log.replication.factor", "factor=3"),
        ("min_insync", "transaction.state.log.min.isr", "min.isr=2"),
    ] {
        check(|it| set(it, setting, "1"), (name, Level::Failed), remedy);
    }
}

#[test]
fn settings_that_allow_a_loss_fail() {
    let failed = ("durability", Level::Failed);

    check(|it| set(it, "quipu.durability", "none"), failed, "quipu.durability=synced");
    check(|it| set(it, "unclean.leader.election.enable", "true"), failed, "enable=false");
}

#[test]
fn rack_with_most_replicas_is_found() {
    let warning = ("racks", Level::Warning);

    check(|it| it.brokers[0].rack = None, warning, "broker.rack=");
    check(|it| it.brokers[1].rack = Some("zone-0".into()), warning, "--join");
    check(|it| it.topics[0].replicas.push(vec![1, 2, 4]), warning, "balance --apply");
    check(|it| it.voters = Some(vec![1, 2, 4]), warning, "add-voter");
}

#[test]
fn open_ports_are_found() {
    let failed = ("open_ports", Level::Failed);
    let warning = ("open_ports", Level::Warning);
    let map = "listener.security.protocol.map";
    let open_console = |it: &mut Facts| {
        set(it, "quipu.console.listen", "0.0.0.0:9080");
        set(it, "quipu.console.allow.anonymous", "true");
    };

    check(
        |it| set(it, map, "CLIENTS:SASL_PLAINTEXT,LOCAL:SSL"),
        failed,
        "CLIENTS:SASL_SSL,LOCAL:SSL",
    );
    check(|it| set(it, map, "CLIENTS:SSL"), warning, "CLIENTS:SASL_SSL");
    check(|it| set(it, "authorizer.class.name", ""), warning, "StandardAuthorizer");
    check(|it| set(it, "quipu.peer.tls", "off"), failed, "quipu.peer.tls=require");
    check(open_console, failed, "quipu.console.allow.anonymous=false");
}

#[test]
fn listener_without_any_protection_fails() {
    let mut facts = cluster();
    set(&mut facts, "listeners", "PLAINTEXT://:9092");
    set(&mut facts, "authorizer.class.name", "");

    let found = super::ports::check(&facts);
    assert_eq!(Vec::from_iter(found.iter().map(|it| it.level)), [Level::Failed, Level::Warning]);
}

#[test]
fn differing_setting_is_left_to_the_operator() {
    let differ = |it: &mut Facts| {
        it.brokers[2].configs.insert("log.retention.ms".into(), "-1".into());
        it.brokers[2].configs.insert("node.id".into(), "3".into());
    };

    check(differ, ("settings", Level::Warning), "log.retention.ms=VALUE");
}

#[test]
fn dynamic_value_of_one_broker_is_replaced() {
    let mut facts = cluster();
    facts.brokers[1].configs.insert("message.max.bytes".into(), "500000".into());
    facts.brokers[1].own.insert("message.max.bytes".into());

    let found = format!("{:?}", judge(&facts));
    assert!(
        found.contains("--entity-name 2 --alter --add-config message.max.bytes=VALUE"),
        "{found}"
    );
}

#[test]
fn topic_without_copies_is_found() {
    let disable = |it: &mut Facts| {
        it.topics[0].own.insert("remote.log.copy.disable".into(), "true".into());
    };

    check(disable, ("restore_point", Level::Warning), "remote.log.copy.disable=false");
}

#[test]
fn cluster_that_cannot_heal_is_found() {
    let warning = ("room_to_heal", Level::Warning);

    check(|it| it.balancer = Some(BalancerMode::Advise), warning, "quipu.balancer=on");
    check(|it| it.brokers.truncate(3), warning, "--join");
    check(|it| it.brokers[0].log_bytes = 901, warning, "--join");
}

#[test]
fn old_scrubs_and_restore_points_are_found() {
    let late = Problem::RestorePointOld { age_ms: Some(900_000), interval_ms: 60_000 };
    let without_copies = |it: &mut Facts| {
        set(it, "quipu.remote.upload.interval.ms", "-1");
        it.brokers
            .iter_mut()
            .flat_map(|it| &mut it.status)
            .for_each(|it| it.restore_point_age_ms = None);
    };

    check(|it| set(it, "quipu.scrub.interval.ms", "0"), ("scrub", Level::Failed), "interval.ms=");
    check(|it| status(it).scrub_age_ms = None, ("scrub", Level::Warning), "per.second");
    check(|it| status(it).scrub_age_ms = Some(3 * WEEK_MS), ("scrub", Level::Failed), "per.second");
    check(|it| status(it).problems.push(late), ("restore_point", Level::Failed), "health");
    check(without_copies, ("restore_point", Level::Warning), "upload.interval.ms=60000");
    check(
        |it| status(it).delete_delay_ms = Some(0),
        ("restore_point", Level::Warning),
        "delete.delay.ms=",
    );
}
