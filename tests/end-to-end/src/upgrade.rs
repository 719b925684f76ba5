//! Rolling upgrade test: replaces the brokers of a cluster under load by another build, one after
//! the other.

use std::fs;
use std::path::Path;
use std::time::Duration;

use quipu_metadata::cluster::features::FeatureLevel;
use rdkafka::Offset;

use crate::cluster::BROKERS;
use crate::kafka::{Admin, Record, read, send_all, unique, until};
use crate::loaded_cluster::LoadedCluster;
use crate::process::quipu;
use crate::view::View;

/// The number of records in each topic that is created while versions are mixed.
const RECORDS: usize = 100;

/// How long the cluster may take to raise its feature level after the last broker is replaced.
const RAISING: Duration = Duration::from_secs(60);

/// Starts a cluster of the `old` binary and replaces it by the binary under test. Panics if a
/// record is lost, duplicated or reordered, if the group does not resume where it committed, or if
/// the feature level does not become the newest.
pub fn run(old: &Path, seed: u64) {
    let new = Path::new(quipu().get_program()).to_path_buf();
    let is_same =
        fs::read(old).expect("the old server") == fs::read(new).expect("the server under test");
    assert!(
        !is_same,
        "{} is the server under test: start from a build of another commit",
        old.display()
    );

    let mut loaded = LoadedCluster::start_from(Some(old), "upgrade", seed);
    loaded.calm();
    let old_level = View::feature_level(loaded.cluster.address(BROKERS[0]));

    let mut longest = Duration::ZERO;
    let mut created = Vec::new();
    let mut left = BROKERS.to_vec();
    while !left.is_empty() {
        let view = loaded.calm();
        let id = next(&mut left, view.controller);
        loaded.load.ack_tracker.mark();
        loaded.cluster.replace(id, None);
        let outages = loaded.over("after an upgrade");
        let silent = outages.iter().map(|outage| outage.longest).max().unwrap_or_default();
        let was = if view.controller == id { ", the active controller," } else { "" };
        println!(
            "upgrade: broker {id}{was} is replaced; silent for {:.2} s at most",
            silent.as_secs_f64()
        );
        longest = longest.max(silent);
        created.push(create(&loaded.test_topic.bootstrap));
    }

    await_newest_level(&mut loaded);
    crash_each_broker(&mut loaded);
    if old_level == Some(FeatureLevel::NEWEST) {
        roll_back_and_forward(&mut loaded, old);
    }

    created.iter().for_each(|topic| check(&loaded.test_topic.bootstrap, topic));
    loaded.finish("upgrade");
    println!("upgrade: the longest silence was {:.2} s", longest.as_secs_f64());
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

/// Lets the old binary read the files of the new one, as it must while the feature level is the
/// same.
fn roll_back_and_forward(loaded: &mut LoadedCluster, old: &Path) {
    for binary in [Some(old), None] {
        loaded.calm();
        loaded.load.ack_tracker.mark();

        loaded.cluster.replace(BROKERS[0], binary);
        loaded.over("after a change of version at the same feature level");
    }
    println!("upgrade: broker {} went back to the old version and forward again", BROKERS[0]);
}

/// Chooses the broker to replace next. The active controller is the second one, so that each
/// version leads the other once.
fn next(left: &mut Vec<i32>, controller: i32) -> i32 {
    let is_first = left.len() == BROKERS.len();
    let place = left.iter().position(|id| (*id == controller) != is_first);
    left.remove(place.unwrap_or(0))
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
