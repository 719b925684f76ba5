//! `--recover-quorum` on a voter whose metadata is outdated, and beside a quorum that works.

use std::fs;

use quipu_end_to_end::kafka::until;
use quipu_end_to_end::manual_cluster::{ManualCluster, PATIENCE};

use super::damaged_tail::{TOPIC, first_segment_of, position_of};
use super::forgetful_disks::{METADATA, health_says};
use super::set_aside::{listed, produce_again};
use super::{SHORT_RECOVERY, THREE, create, done, has, log_says, three, write};

/// The brokers beside the three dedicated controllers.
const BROKERS: [i32; 2] = [4, 5];
const RECOVER: &str = "--recover-quorum";

#[test]
fn recovery_takes_newer_metadata_from_running_brokers() {
    let mut cluster = with_outdated_controller(&[4]);
    move_to_broker_5(&cluster);

    recover(&mut cluster);

    cluster.healthy(&BROKERS);
    write(&cluster.bootstrap(&BROKERS), TOPIC, 20..30);
    has(&cluster.bootstrap(&BROKERS), TOPIC, 0..30);
}

#[test]
fn log_of_a_forgotten_move_is_set_aside() {
    let mut cluster = with_outdated_controller(&[4]);
    move_to_broker_5(&cluster);

    BROKERS.iter().for_each(|id| cluster.stop(*id));
    recover(&mut cluster);
    BROKERS.iter().for_each(|id| start(&mut cluster, *id, &[]));

    health_says(&cluster, &BROKERS, "broker 5 has set aside logs that may be the only copy");
    create(&cluster, "rescued", &[5]);
    produce_again(&cluster, 5, &listed(&cluster.home(5))[0], "rescued");
    has(&cluster.bootstrap(&BROKERS), "rescued", 0..20);
}

#[test]
fn logs_with_forgotten_leader_epochs_are_served() {
    let mut cluster = with_outdated_controller(&BROKERS);
    let bootstrap = cluster.bootstrap(&BROKERS);
    for id in BROKERS.repeat(3) {
        cluster.stop(id);
        start(&mut cluster, id, &[]);
        await_brokers(&cluster);
    }
    write(&bootstrap, TOPIC, 20..30);

    BROKERS.iter().for_each(|id| cluster.stop(*id));
    recover(&mut cluster);
    BROKERS.iter().for_each(|id| start(&mut cluster, *id, &[]));

    write(&bootstrap, TOPIC, 30..40);
    has(&bootstrap, TOPIC, 0..40);
    cluster.healthy(&BROKERS);
}

#[test]
fn forgotten_flag_leaves_a_working_quorum_alone() {
    let (mut cluster, voters) = three(&[SHORT_RECOVERY]);
    THREE.iter().for_each(|id| cluster.process(*id).kill());
    cluster.start(1, &["--voters", &voters, RECOVER]);
    cluster.elected_by(&[1], &[1]);
    [2, 3].iter().for_each(|id| cluster.start(*id, &["--voters", &voters]));
    cluster.elected_by(&THREE, &THREE);
    cluster.healthy(&THREE);

    restart_with_flag(&mut cluster, "--recover-quorum is ignored");
}

#[test]
fn needless_flag_leaves_a_working_quorum_alone() {
    let (mut cluster, _) = three(&[]);

    restart_with_flag(&mut cluster, "--recover-quorum has no effect");
}

/// Restarts broker 1 with the flag. A topic that is created in its absence must survive.
fn restart_with_flag(cluster: &mut ManualCluster, warning: &str) {
    cluster.stop(1);
    create(cluster, TOPIC, &[2, 3]);
    write(&cluster.bootstrap(&[2, 3]), TOPIC, 0..20);

    cluster.start(1, &["--voters", &cluster.voters(&THREE), RECOVER]);
    cluster.in_sync(&THREE);
    log_says(cluster, 1, warning);

    cluster.elected_by(&THREE, &THREE);
    has(&cluster.bootstrap(&THREE), TOPIC, 0..20);
}

/// Returns a cluster with 20 records on these replicas, whose controller 3 has just stopped.
fn with_outdated_controller(replicas: &[i32]) -> ManualCluster {
    let mut cluster = ManualCluster::new(5, &[SHORT_RECOVERY]);
    (1..=5).for_each(|id| start(&mut cluster, id, &[]));
    await_brokers(&cluster);
    cluster.healthy(&BROKERS);

    create(&cluster, TOPIC, replicas);
    write(&cluster.bootstrap(&BROKERS), TOPIC, 0..20);
    until("controller 3 has stored the topic", PATIENCE, || {
        let metadata = fs::read(first_segment_of(&cluster.home(3), METADATA));
        metadata.is_ok_and(|bytes| position_of(&bytes, TOPIC).is_some())
    });

    cluster.stop(3);
    cluster
}

fn move_to_broker_5(cluster: &ManualCluster) {
    let old_segment = first_segment_of(&cluster.home(4), TOPIC);

    done(cluster, &BROKERS, &["cluster", "reassign", "--topic", TOPIC, "--to", "5", "--wait"]);
    until("broker 4 has deleted its replica", PATIENCE, || !old_segment.exists());
}

/// Destroys controllers 1 and 2, recovers the quorum on controller 3, and starts the two empty.
fn recover(cluster: &mut ManualCluster) {
    for id in [1, 2] {
        cluster.process(id).kill();
        fs::remove_dir_all(cluster.home(id)).expect("a data directory can be removed");
    }

    start(cluster, 3, &[RECOVER]);
    log_says(cluster, 3, "is now the only voter");
    [1, 2].iter().for_each(|id| start(cluster, *id, &[]));
}

fn start(cluster: &mut ManualCluster, id: i32, more: &[&str]) {
    let voters = cluster.voters(&THREE);
    let role =
        if THREE.contains(&id) { "process.roles=controller" } else { "process.roles=broker" };

    cluster.start(id, &[&["--voters", &voters, "--set", role], more].concat());
}

/// Waits until both brokers are in sync. They need not name the same broker as the controller.
fn await_brokers(cluster: &ManualCluster) {
    until("both brokers are in sync", PATIENCE, || {
        BROKERS.iter().all(|id| cluster.view(*id).is_some_and(|view| view.is_whole(&BROKERS)))
    });
}
