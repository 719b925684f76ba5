//! The backups of all brokers are restored, by the steps in docs/guides/backups.md.

use std::fs;
use std::time::Duration;

use quipu_end_to_end::kafka::Admin;
use quipu_end_to_end::manual_cluster::{ManualCluster, copy_over};

use super::forgetful_disks::health_says;
use super::{SHORT_RECOVERY, THREE, create, done, has, log_says, three, write};

const TOPIC: &str = "orders";
/// A topic whose only replica is on the broker with the oldest backup.
const SOLE: &str = "sole";

/// Starts a cluster whose topic prefers the broker with the oldest backup as its leader.
fn start_cluster() -> (ManualCluster, String) {
    let (mut cluster, voters) = three(&[SHORT_RECOVERY]);
    let admin = Admin::new(&cluster.bootstrap(&THREE));
    admin.create_placed(TOPIC, &[&THREE], &[]).expect("a new topic is created");
    cluster.in_sync(&THREE);
    (cluster, voters)
}

pub(super) fn back_up(cluster: &ManualCluster, id: i32) {
    copy_over(&cluster.home(id), &cluster.home(id).with_extension("backup"));
}

fn kill_and_replace(cluster: &mut ManualCluster, id: i32) {
    cluster.process(id).kill();
    fs::remove_dir_all(cluster.home(id)).expect("a data directory can be removed");
    copy_over(&cluster.home(id).with_extension("backup"), &cluster.home(id));
}

/// Kills all brokers, replaces their directories with the backups, and starts them.
pub(super) fn restore(cluster: &mut ManualCluster, voters: &str) {
    THREE.iter().for_each(|id| kill_and_replace(cluster, *id));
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
fn rolling_backups_go_on_with_the_newest_records() {
    let (mut cluster, voters) = with_rolling_backups();

    restore(&mut cluster, &voters);

    has(&cluster.bootstrap(&THREE), SOLE, 0..5);
    assert_older_backups_catch_up(&mut cluster);
}

#[test]
fn undeclared_rolling_snapshots_name_a_way_out_that_keeps_the_newest_records() {
    let (mut cluster, voters) = with_rolling_backups();
    for id in THREE {
        // Without this file, a copy counts as an original, as a snapshot of a volume does.
        let origin = cluster.home(id).with_extension("backup").join("origin");
        fs::remove_file(origin).expect("the file can be removed");
    }

    restore(&mut cluster, &voters);
    let way_out = "start broker 3 once with --recover-quorum, while the others run";
    THREE.iter().for_each(|id| log_says(&mut cluster, *id, way_out));
    let health = cluster.quipu(&THREE, &["cluster", "health", "--timeout", "1"]);
    assert!(health.code == 3 && health.text.contains(way_out), "{health:?}");

    cluster.stop(3);
    cluster.start(3, &["--voters", &voters, "--recover-quorum"]);
    cluster.elected_by(&THREE, &THREE);

    // The newest snapshot was taken while its broker was out of sync.
    health_says(&cluster, &THREE, "elect --unclean");
    done(&cluster, &THREE, &["cluster", "elect", "--unclean", "--all"]);
    cluster.in_sync(&THREE);
    cluster.acknowledge_losses(&THREE);

    assert_older_backups_catch_up(&mut cluster);
}

/// Returns a cluster and its voters. The backups of its brokers have 10, 20 and 30 records.
fn with_rolling_backups() -> (ManualCluster, String) {
    let (mut cluster, voters) = start_cluster();
    let bootstrap = cluster.bootstrap(&THREE);
    let flags = ["--voters", voters.as_str()];

    create(&cluster, SOLE, &[1]);
    write(&bootstrap, SOLE, 0..5);

    for (turn, id) in THREE.into_iter().enumerate() {
        write(&bootstrap, TOPIC, turn * 10..turn * 10 + 10);
        cluster.in_sync(&THREE);
        cluster.stop(id);
        back_up(&cluster, id);
        cluster.start(id, &flags);
        cluster.in_sync(&THREE);
    }
    (cluster, voters)
}

fn assert_older_backups_catch_up(cluster: &mut ManualCluster) {
    cluster.elected_by(&THREE, &THREE);
    cluster.in_sync(&THREE);
    cluster.healthy(&THREE);

    // The older backups have caught up: they serve everything without the newest one.
    cluster.stop(3);
    write(&cluster.bootstrap(&[1, 2]), TOPIC, 30..40);
    has(&cluster.bootstrap(&[1, 2]), TOPIC, 0..40);
}

#[test]
fn maintenance_keeps_replicas_in_place_during_a_rolling_backup() {
    let all = [1, 2, 3, 4];
    let mut cluster = ManualCluster::new(4, &[SHORT_RECOVERY]);
    let (voters, bootstrap) = (cluster.voters(&THREE), cluster.bootstrap(&all));
    let healing = [
        "--voters",
        &voters,
        "--set=quipu.balancer.heal.after.ms=1000",
        "--set=quipu.balancer.interval.ms=500",
    ];
    all.iter().for_each(|id| cluster.start(*id, &healing));
    cluster.in_sync(&all);
    cluster.elected_by(&THREE, &THREE);

    let topics = ["a", "b", "c", "d", "e", "f"];
    for topic in topics {
        done(&cluster, &all, &["topic", "create", topic, "--replication-factor=2"]);
        write(&bootstrap, topic, 0..10);
    }

    for id in all.into_iter().rev() {
        done(&cluster, &all, &["cluster", "maintenance", &id.to_string()]);
        cluster.stop(id);
        back_up(&cluster, id);
        // The copy takes so long that the balancer would replace the broker's replicas.
        std::thread::sleep(Duration::from_secs(3));

        cluster.start(id, &healing);
        let view = cluster.in_sync(&all);
        assert!(view.partitions.values().any(|at| at.replicas.contains(&id)), "{view:?}");
        done(&cluster, &all, &["cluster", "maintenance", &id.to_string(), "--end"]);
        cluster.healthy(&all);
    }

    all.iter().for_each(|id| kill_and_replace(&mut cluster, *id));
    all.iter().for_each(|id| cluster.start(*id, &["--voters", &voters]));
    cluster.in_sync(&all);
    topics.iter().for_each(|topic| has(&bootstrap, topic, 0..10));
    cluster.healthy(&all);
}

#[test]
fn added_voters_start_at_other_addresses() {
    let mut cluster = ManualCluster::new(3, &[]);
    cluster.start(1, &["--voters", &cluster.voters(&[1])]);
    [2, 3].iter().for_each(|id| cluster.start(*id, &["--join", &cluster.peer_address(1)]));
    cluster.in_sync(&THREE);
    ["2", "3"].iter().for_each(|id| done(&cluster, &THREE, &["cluster", "add-voter", id]));
    cluster.elected_by(&THREE, &THREE);
    create(&cluster, TOPIC, &THREE);
    write(&cluster.bootstrap(&THREE), TOPIC, 0..10);

    THREE.iter().for_each(|id| cluster.stop(*id));
    THREE.iter().for_each(|id| cluster.change_addresses(*id));
    THREE.iter().for_each(|id| cluster.start(*id, &["--voters", &cluster.voters(&THREE)]));

    cluster.in_sync(&THREE);
    write(&cluster.bootstrap(&THREE), TOPIC, 10..20);
    has(&cluster.bootstrap(&THREE), TOPIC, 0..20);
}
