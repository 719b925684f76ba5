//! The backups of all brokers are restored, by the steps in "Backups" of docs/operating.md.

use std::fs;

use quipu_end_to_end::fleet::{Fleet, PATIENCE, copy_over};
use quipu_end_to_end::kafka::{Admin, until};

use crate::{THREE, has, three, write};

const TOPIC: &str = "orders";

/// Starts a cluster whose topic prefers the broker with the oldest backup as its leader.
fn cluster() -> (Fleet, String) {
    let (mut fleet, voters) = three(&[]);
    let admin = Admin::new(&fleet.bootstrap(&THREE));
    admin.create_placed(TOPIC, &[&THREE], &[]).expect("a new topic is created");
    fleet.in_sync(&THREE);
    (fleet, voters)
}

fn back_up(fleet: &Fleet, id: i32) {
    copy_over(&fleet.home(id), &fleet.home(id).with_extension("backup"));
}

/// Kills all brokers, replaces their directories with the backups, and starts them.
fn restore(fleet: &mut Fleet, voters: &str) {
    for id in THREE {
        fleet.process(id).kill();
        fs::remove_dir_all(fleet.home(id)).expect("a data directory can be removed");
        copy_over(&fleet.home(id).with_extension("backup"), &fleet.home(id));
    }
    THREE.iter().for_each(|id| fleet.start(*id, &["--voters", voters]));
}

#[test]
fn backups_of_a_stopped_cluster_start_as_they_are() {
    let (mut fleet, voters) = cluster();
    let bootstrap = fleet.bootstrap(&THREE);
    write(&bootstrap, TOPIC, 0..30);

    THREE.iter().for_each(|id| fleet.stop(*id));
    THREE.iter().for_each(|id| back_up(&fleet, *id));
    THREE.iter().for_each(|id| fleet.start(*id, &["--voters", &voters]));
    fleet.in_sync(&THREE);
    write(&bootstrap, TOPIC, 1000..1010);

    restore(&mut fleet, &voters);
    fleet.in_sync(&THREE);
    write(&bootstrap, TOPIC, 30..40);
    has(&bootstrap, TOPIC, 0..40);
    fleet.healthy(&THREE);
}

#[test]
fn rolling_backups_name_a_way_out_that_keeps_the_newest_records() {
    let (mut fleet, voters) = cluster();
    let (bootstrap, flags) = (fleet.bootstrap(&THREE), ["--voters", voters.as_str()]);
    for (turn, id) in THREE.into_iter().enumerate() {
        write(&bootstrap, TOPIC, turn * 10..turn * 10 + 10);
        fleet.in_sync(&THREE);
        fleet.stop(id);
        back_up(&fleet, id);
        fleet.start(id, &flags);
        fleet.in_sync(&THREE);
    }

    restore(&mut fleet, &voters);
    let way_out =
        "start broker 3 once with --recover-quorum, run `quipu cluster elect --unclean --all`";
    until("every log names the way out", PATIENCE, || {
        THREE.iter().all(|id| fleet.log(*id).contains(way_out))
    });
    let health = fleet.quipu(&THREE, &["cluster", "health", "--timeout", "1"]);
    assert!(health.code == 3 && health.text.contains(way_out), "{health:?}");

    THREE.iter().for_each(|id| fleet.stop(*id));
    fleet.start(3, &["--voters", &voters, "--recover-quorum"]);
    fleet.agree("broker 3 answers alone", &[3], |view| view.brokers == [3]);
    let elected = fleet.quipu(&[3], &["cluster", "elect", "--unclean", "--all"]);
    assert_eq!(elected.code, 0, "{elected:?}");
    [1, 2].iter().for_each(|id| fleet.start(*id, &flags));

    fleet.elected_by(&THREE, &THREE);
    fleet.in_sync(&THREE);
    fleet.healthy(&THREE);

    // The older backups have caught up: they serve everything without the newest one.
    fleet.stop(3);
    write(&fleet.bootstrap(&[1, 2]), TOPIC, 30..40);
    has(&fleet.bootstrap(&[1, 2]), TOPIC, 0..40);
}
