//! A broker comes back with a copy of its data directory that is older than what it has
//! acknowledged.

use std::fs;
use std::time::{Duration, Instant};

use quipu_end_to_end::kafka::Admin;
use quipu_end_to_end::manual_cluster::copy_over;

use super::{THREE, has, three, write, writes_nothing};

const TOPIC: &str = "orders";

/// How long brokers 1 and 3 must leave the partition without a leader.
const WITHOUT_LEADER: Duration = Duration::from_secs(10);

#[test]
fn old_copy_is_not_elected_before_the_newer_replica_returns() {
    come_back_with_copy(&["min.insync.replicas=2"]);
}

#[test]
fn old_copy_is_not_elected_if_one_replica_is_enough() {
    come_back_with_copy(&["min.insync.replicas=1"]);
}

fn come_back_with_copy(configs: &[&str]) {
    let (mut cluster, voters) = three(configs);
    let flags = ["--voters", voters.as_str()];
    let all = cluster.bootstrap(&THREE);
    Admin::new(&all).create_placed(TOPIC, &[&[2, 1, 3]], &[]).expect("a new topic is created");
    cluster.in_sync(&THREE);

    cluster.stop(1);
    let copy = cluster.home(1).with_extension("copy");
    copy_over(&cluster.home(1), &copy);
    cluster.start(1, &flags);
    cluster.in_sync(&THREE);

    cluster.stop(3);
    cluster.agree("broker 3 is out of sync", &[1, 2], |view| {
        view.brokers == [1, 2]
            && view.partitions.values().all(|at| at.leader == 2 && at.isr == [1, 2])
    });
    write(&all, TOPIC, 0..100);
    [1, 2].iter().for_each(|id| cluster.process(*id).kill());

    fs::remove_dir_all(cluster.home(1)).expect("a data directory can be removed");
    fs::rename(&copy, cluster.home(1)).expect("a copy can be moved");
    // Without this file, only the marks that the other brokers know reveal the copy.
    fs::remove_file(cluster.home(1).join("origin")).expect("the file can be removed");
    [1, 3].iter().for_each(|id| cluster.start(*id, &flags));
    writes_nothing(&cluster.bootstrap(&[1, 3]), TOPIC);
    let started = Instant::now();
    while started.elapsed() < WITHOUT_LEADER {
        for id in [1, 3] {
            let view = cluster.view(id).unwrap_or_default();
            let led: Vec<i32> = view.partitions.values().map(|at| at.leader).collect();
            assert!(!led.contains(&1) && !led.contains(&3), "broker {id} tells of leaders {led:?}");
        }
        std::thread::sleep(Duration::from_millis(100));
    }

    cluster.start(2, &flags);
    cluster.in_sync(&THREE);
    has(&all, TOPIC, 0..100);
}
