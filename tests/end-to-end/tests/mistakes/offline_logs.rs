//! Logs are damaged below the recovery point, and the operator follows the advice of the health
//! check.

use std::fs;

use quipu_end_to_end::kafka::{Admin, until};
use quipu_end_to_end::manual_cluster::{ManualCluster, PATIENCE};

use super::damaged_tail::{
    TOPIC, damage_second_record, first_segment, position_of, write_one_by_one,
};
use super::forgetful_disks::{forget_all_but_the_first_record, health_says};
use super::{THREE, has, three, write};

#[test]
fn single_broker_serves_a_salvaged_log() {
    let mut cluster = stopped_with_five_records();
    forget_all_but_the_first_record(&cluster.home(1));
    cluster.start(1, &[]);
    health_says(&cluster, &[1], "the log is offline");

    cluster.stop(1);
    cluster.start(1, &["--salvage", "orders-0"]);
    health_says(&cluster, &[1], "offsets 1 to 4 were synced");
    write(&cluster.bootstrap(&[1]), TOPIC, 1..3);

    cluster.stop(1);
    cluster.start(1, &[]);
    has(&cluster.bootstrap(&[1]), TOPIC, 0..3);
    health_says(&cluster, &[1], "in 1 partition: 4 offsets");

    cluster.acknowledge_losses(&[1]);
    cluster.healthy(&[1]);
}

#[test]
fn restart_does_not_hide_unreadable_records() {
    let mut cluster = stopped_with_five_records();
    damage_second_record(&cluster.home(1));
    cluster.start(1, &[]);
    until("a read meets the damage", PATIENCE, || {
        has(&cluster.bootstrap(&[1]), TOPIC, 0..1);
        cluster.log(1).contains("orders-0 is damaged")
    });

    cluster.stop(1);
    cluster.start(1, &[]);
    health_says(&cluster, &[1], "damaged records in orders-0");
}

#[test]
fn salvaged_replica_leads_by_an_unclean_election_and_the_intact_one_keeps_its_records() {
    let (mut cluster, voters) = three(&["broker.session.timeout.ms=3000"]);
    let flags = ["--voters", voters.as_str()];
    let all = cluster.bootstrap(&THREE);
    Admin::new(&all).create_placed(TOPIC, &[&[3, 1]], &[]).expect("a new topic is created");
    cluster.in_sync(&THREE);
    write_one_by_one(&all, 5);

    [1, 3].iter().for_each(|id| cluster.stop(*id));
    forget_all_but_the_first_record(&cluster.home(1));
    cluster.start(1, &flags);
    health_says(&cluster, &[1, 2], "restart this broker once with `--salvage");

    cluster.stop(1);
    cluster.start(1, &["--voters", &voters, "--salvage", "orders-0"]);
    health_says(&cluster, &[1, 2], "Start its brokers 3");
    until("the salvaged replica is elected", PATIENCE, || {
        cluster.quipu(&[1, 2], &["cluster", "elect", "--unclean", "-t", TOPIC]).code == 0
    });
    write(&cluster.bootstrap(&[1, 2]), TOPIC, 1..2);

    cluster.start(3, &flags);
    cluster.in_sync(&THREE);
    has(&all, TOPIC, 0..2);

    let kept = "00000000000000000001-00000000000000000005.diverged";
    let bytes = fs::read(first_segment(&cluster.home(3)).with_file_name(kept))
        .expect("the records are kept");
    assert!(position_of(&bytes, "record 4").is_some());
}

fn stopped_with_five_records() -> ManualCluster {
    let mut cluster = ManualCluster::new(1, &[]);
    cluster.start(1, &[]);

    let bootstrap = cluster.bootstrap(&[1]);
    Admin::new(&bootstrap).create_placed(TOPIC, &[&[1]], &[]).expect("a new topic is created");
    write_one_by_one(&bootstrap, 5);

    cluster.stop(1);
    cluster
}
