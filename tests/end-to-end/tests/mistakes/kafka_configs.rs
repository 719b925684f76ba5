//! Kafka's settings for a cluster of several brokers must not give several clusters.

use std::fs;

use quipu_end_to_end::kafka::until;
use quipu_end_to_end::manual_cluster::{ManualCluster, PATIENCE};
use quipu_launcher::addresses;

use super::damaged_tail::TOPIC;
use super::{create, has, write};

#[test]
fn brokers_join_their_only_controller() {
    let mut cluster = ManualCluster::new(3, &[]);
    let controller = cluster.peer_address(1);
    for id in 1..=3 {
        let (role, listener) = match id {
            1 => ("controller", format!("CONTROLLER://{controller}")),
            _ => ("broker", format!("PLAINTEXT://{}", cluster.address(id))),
        };
        let properties = format!(
            "process.roles={role}\nlisteners={listener}\nadvertised.listeners={listener}\n\
             controller.listener.names=CONTROLLER\n\
             controller.quorum.bootstrap.servers={controller}\n"
        );
        let file = cluster.home(id).with_extension("properties");
        fs::write(&file, properties).expect("a file can be written");

        // The default port for peers may belong to another test.
        let peers = cluster.peer_address(id);
        cluster.start(id, &["--config", &file.to_string_lossy(), "--peer-listen", &peers]);
    }

    until("the brokers know each other", PATIENCE, || {
        [2, 3].iter().all(|id| cluster.view(*id).is_some_and(|view| view.brokers == [2, 3]))
    });
    create(&cluster, TOPIC, &[2, 3]);
    write(&cluster.bootstrap(&[2]), TOPIC, 0..10);
    has(&cluster.bootstrap(&[3]), TOPIC, 0..10);
}

#[test]
fn second_broker_of_a_zookeeper_cluster_is_refused() {
    let mut cluster = ManualCluster::new(2, &[]);
    let environment = [
        ("KAFKA_ZOOKEEPER_CONNECT".into(), addresses::free(1)[0].to_string()),
        ("KAFKA_ADVERTISED_LISTENERS".into(), format!("PLAINTEXT://{}", cluster.address(2))),
    ];

    cluster.start_in(2, &[], &environment);
    let is_refused = cluster.refusal(2).is_some_and(|status| !status.success());
    let log = cluster.log(2);
    assert!(is_refused && log.contains("KAFKA_CONTROLLER_QUORUM_VOTERS"), "{log}");

    // The factor declares a single broker. Only a first start needs that.
    for flags in [&["--set", "offsets.topic.replication.factor=1"][..], &[]] {
        cluster.start_in(2, flags, &environment);
        cluster.in_sync(&[2]);
        cluster.stop(2);
    }
}
