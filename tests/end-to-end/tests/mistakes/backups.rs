//! The backups of all brokers are restored, by the steps in "Backups" of docs/operating.md.

use std::fs;

use quipu_end_to_end::kafka::{Admin, until};
use quipu_end_to_end::manual_cluster::{ManualCluster, PATIENCE, copy_over};

use super::{THREE, has, three, write};

const TOPIC: &str = "orders";

/// Starts a cluster whose topic prefers the broker with the oldest backup as its leader.
fn start_cluster() -> (ManualCluster, String) {
    let (mut cluster, voters) = three(&[]);
    let admin = Admin::new(&cluster.bootstrap(&THREE));
    admin.create_placed(TOPIC, &[&THREE], &[]).expect("a new topic is created");
    cluster.in_sync(&THREE);
    (cluster, voters)
}

fn back_up(cluster: &ManualCluster, id: i32) {
    copy_over(&cluster.home(id), &cluster.home(id).with_extension("backup"));
}

/// Kills all brokers, replaces their directories with the backups, and starts them.
fn restore(cluster: &mut ManualCluster, voters: &str) {
    for id in THREE {
        cluster.process(id).kill();
        fs::remove_dir_all(cluster.home(id)).expect("a data directory can be removed");
        copy_over(&cluster.home(id).with_extension("backup"), &cluster.home(id));
    }
    THREE.iter().for_each(|id| cluster.start(*id, &["--voters", voters]));
}

#[test]
fn backups_of_a_stopped_cluster_start_as_they_are() {
    let (mut cluster, voters) = start_cluster();
    let bootstrap = cluster.bootstrap(&THREE);
    write(&bootstrap, TOPIC, 0..30);

    THREE.iter().for_each(|id| cluster.stop(*id));
    THREE.iter().for_each(|id| back_up(&cluster, *id));
    THREE.iter().for_each(|id| cluster.start(*id, &["--voters", &voters]));
    cluster.in_sync(&THREE);
    write(&bootstrap, TOPIC, 1000..1010);

    restore(&mut cluster, &voters);
    cluster.in_sync(&THREE);
    write(&bootstrap, TOPIC, 30..40);
    has(&bootstrap, TOPIC, 0..40);
    cluster.healthy(&THREE);
}

#[test]
fn rolling_backups_name_a_way_out_that_keeps_the_newest_records() {
    let (mut cluster, voters) = start_cluster();
    let bootstrap = cluster.bootstrap(&THREE);
    let flags = ["--voters", voters.as_str()];
    for (turn, id) in THREE.into_iter().enumerate() {
        write(&bootstrap, TOPIC, turn * 10..turn * 10 + 10);
        cluster.in_sync(&THREE);
        cluster.stop(id);
        back_up(&cluster, id);
        cluster.start(id, &flags);
        cluster.in_sync(&THREE);
    }

    restore(&mut cluster, &voters);
    let way_out =
        "start broker 3 once with --recover-quorum, run `quipu cluster elect --unclean --all`";
    until("every log names the way out", PATIENCE, || {
        THREE.iter().all(|id| cluster.log(*id).contains(way_out))
    });
    let health = cluster.quipu(&THREE, &["cluster", "health", "--timeout", "1"]);
    assert!(health.code == 3 && health.text.contains(way_out), "{health:?}");

    THREE.iter().for_each(|id| cluster.stop(*id));
    cluster.start(3, &["--voters", &voters, "--recover-quorum"]);
    cluster.agree("broker 3 answers alone", &[3], |view| view.brokers == [3]);
    let elected = cluster.quipu(&[3], &["cluster", "elect", "--unclean", "--all"]);
    assert_eq!(elected.code, 0, "{elected:?}");
    [1, 2].iter().for_each(|id| cluster.start(*id, &flags));

    cluster.elected_by(&THREE, &THREE);
    cluster.in_sync(&THREE);
    cluster.healthy(&THREE);

    // The older backups have caught up: they serve everything without the newest one.
    cluster.stop(3);
    write(&cluster.bootstrap(&[1, 2]), TOPIC, 30..40);
    has(&cluster.bootstrap(&[1, 2]), TOPIC, 0..40);
}
