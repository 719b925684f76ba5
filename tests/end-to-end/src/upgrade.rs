//! Rolling upgrade test: replaces the last release by the build under test, one broker after the
//! other and under load. One broker goes back on the way.

use std::path::Path;
use std::time::Duration;

use quipu_metadata::cluster::features::FeatureLevel;
use rdkafka::Offset;

use crate::cluster::BROKERS;
use crate::kafka::{Admin, Record, read, send_all, unique, until};
use crate::loaded_cluster::LoadedCluster;
use crate::view::View;

/// The number of records in each topic that is created while versions are mixed.
const RECORDS: usize = 100;

/// How long the cluster may take to raise its feature level after the last broker is replaced.
const RAISING: Duration = Duration::from_secs(60);

/// The words with which a cluster refuses the last release once its feature level has risen.
const REFUSAL: &str = "with the release that the others run";

/// Starts a cluster of the `old` binary and replaces it by the binary under test. Panics if a
/// record is lost, duplicated or reordered, if the group does not resume where it committed, if the
/// feature level rises too early or not at all, or if the old binary is not refused afterwards.
pub fn run(old: &Path, seed: u64) {
    let loaded = LoadedCluster::start_from(Some(old), "upgrade", seed);
    let mut upgrade = Upgrade { loaded, created: Vec::new(), longest: Duration::ZERO };

    // The active controller is replaced second, so that each release leads the other.
    let first = upgrade.choose(&BROKERS, |id, controller| id != controller);
    upgrade.replace(first, None);
    let left: Vec<i32> = BROKERS.into_iter().filter(|id| *id != first).collect();
    let second = upgrade.choose(&left, |id, controller| id == controller);
    upgrade.replace(second, None);

    // An active controller has written the most that the old release must read.
    let returning = upgrade.choose(&[first, second], |id, controller| id == controller);
    upgrade.replace(returning, Some(old));
    upgrade.replace(returning, None);

    let last = left.into_iter().find(|id| *id != second).expect("a third broker");
    upgrade.replace(last, None);

    let Upgrade { mut loaded, created, longest } = upgrade;
    await_newest_level(&mut loaded);
    crash_each_broker(&mut loaded);
    expect_refusal(&mut loaded, old);

    created.iter().for_each(|topic| check(&loaded.test_topic.bootstrap, topic));
    loaded.finish("upgrade");
    println!("upgrade: the longest silence was {:.2} s", longest.as_secs_f64());
}

/// A cluster in which at least one broker still runs the old release.
struct Upgrade {
    loaded: LoadedCluster,
    /// The topics that were created after each replacement.
    created: Vec<String>,
    /// The longest time for which a partition has acknowledged nothing.
    longest: Duration,
}

impl Upgrade {
    /// Returns the first of these brokers that `is_preferred`, given the active controller, or else
    /// the first of them.
    fn choose(&mut self, among: &[i32], is_preferred: impl Fn(i32, i32) -> bool) -> i32 {
        let controller = self.loaded.cluster.whole().controller;
        among.iter().copied().find(|id| is_preferred(*id, controller)).unwrap_or(among[0])
    }

    /// Restarts a broker with this binary, and creates a topic. `None` is the binary under test.
    fn replace(&mut self, id: i32, binary: Option<&Path>) {
        let loaded = &mut self.loaded;
        let controller = loaded.calm().controller;
        for broker in BROKERS {
            assert_eq!(
                View::feature_level(loaded.cluster.address(broker)),
                Some(FeatureLevel::OLDEST),
                "the level of broker {broker}, while a broker should run the last release"
            );
        }

        loaded.load.ack_tracker.mark();
        loaded.cluster.replace(id, binary);
        let outages = loaded.over("after a change of release");
        let silent = outages.iter().map(|outage| outage.longest).max().unwrap_or_default();

        let was = if controller == id { ", the active controller," } else { "" };
        let change = if binary.is_some() { "went back" } else { "is upgraded" };
        let seconds = silent.as_secs_f64();
        println!("upgrade: broker {id}{was} {change}; silent for {seconds:.2} s at most");

        self.longest = self.longest.max(silent);
        self.created.push(create(&loaded.test_topic.bootstrap));
    }
}

/// Waits until every broker reports the newest feature level.
fn await_newest_level(loaded: &mut LoadedCluster) {
    for id in BROKERS {
        let address = loaded.cluster.address(id);
        until("the newest feature level", RAISING, || {
            View::feature_level(address) == Some(FeatureLevel::NEWEST)
        });
    }
    println!("upgrade: the feature level is {}", FeatureLevel::NEWEST);
}

/// Kills and starts one broker after the other, so that each recovers from files that both versions
/// have written.
fn crash_each_broker(loaded: &mut LoadedCluster) {
    for id in BROKERS {
        loaded.calm();
        loaded.load.ack_tracker.mark();

        let broker = loaded.cluster.broker(id);
        broker.kill();
        broker.spawn();
        loaded.over("after a crash at the new feature level");
    }
}

/// Starts the old binary in place of a broker, and waits until its log has the refusal. Its data
/// directory is empty, so that only the other brokers can refuse it.
fn expect_refusal(loaded: &mut LoadedCluster, old: &Path) {
    let id = BROKERS[0];
    loaded.calm();
    loaded.load.ack_tracker.mark();

    let cluster = &mut loaded.cluster;
    cluster.broker(id).kill();
    cluster.empty(id);
    cluster.start_with(id, Some(old));
    cluster.broker(id).wait_until("a refusal", |broker| broker.log().contains(REFUSAL));

    cluster.broker(id).kill();
    cluster.empty(id);
    cluster.start_with(id, None);
    loaded.over("after the old release was refused");
    println!("upgrade: the old release is refused at the new feature level");
}

/// Creates a topic and writes to it, whichever versions the brokers have at the moment.
fn create(bootstrap: &str) -> String {
    let topic = unique("mixed");
    Admin::new(bootstrap).create_replicated(&topic, (1, 3), &[]).expect("a new topic is created");
    let idempotent = [("enable.idempotence", "true")];
    for delivery in send_all(bootstrap, &topic, &idempotent, &records()) {
        delivery.expect("every record is acknowledged");
    }
    topic
}

fn check(bootstrap: &str, topic: &str) {
    let found = read(bootstrap, topic, 0, Offset::Beginning, RECORDS);
    let found: Vec<Record> = found.into_iter().map(|(_, record)| record).collect();
    assert!(
        found == records(),
        "{topic}: {} of {RECORDS} records are read, or others",
        found.len()
    );
}

fn records() -> Vec<Record> {
    (0..RECORDS).map(|number| Record::of(0, number.to_string())).collect()
}
