//! The only voter is restored from a backup, while other nodes may have what came after it.

use std::fs;
use std::time::Duration;

use quipu_end_to_end::kafka::until;
use quipu_end_to_end::manual_cluster::{ManualCluster, PATIENCE, copy_over};

use super::damaged_tail::TOPIC;
use super::forgetful_disks::health_says;
use super::set_aside::{listed, produce_again};
use super::{SHORT_RECOVERY, create, done, has, log_says, write};

const VOTER: i32 = 1;
const OBSERVER: i32 = 2;
const BOTH: [i32; 2] = [VOTER, OBSERVER];

const AWAITS_OBSERVER: &str = "these nodes may have newer metadata: 2. Start them";

#[test]
fn restored_voter_waits_for_the_observer_and_its_records() {
    let mut cluster = with_waiting_voter();

    start(&mut cluster, OBSERVER, &[]);

    cluster.in_sync(&BOTH);
    has(&cluster.bootstrap(&BOTH), TOPIC, 0..20);
}

#[test]
fn late_observer_sets_aside_the_records_that_were_given_up() {
    let mut cluster = with_waiting_voter();
    recover(&mut cluster);
    elect_unclean(&cluster);
    write(&cluster.bootstrap(&[VOTER]), TOPIC, 10..30);

    start(&mut cluster, OBSERVER, &[]);
    until("the voter has stopped", PATIENCE, || cluster.process(VOTER).ended().is_some());
    assert!(cluster.log(VOTER).contains("Do not empty it"), "{}", cluster.log(VOTER));
    cluster.process(VOTER).end();

    // Without the flag, the voter would elect itself before it hears the observer, and stop again.
    cluster.process(OBSERVER).pause();
    start(&mut cluster, VOTER, &["--restored"]);
    health_says(&cluster, &[VOTER], AWAITS_OBSERVER);
    cluster.process(OBSERVER).resume();

    log_says(&mut cluster, VOTER, "is now the only voter");
    cluster.in_sync(&BOTH);
    has(&cluster.bootstrap(&BOTH), TOPIC, 0..30);

    let files = listed(&cluster.home(OBSERVER));
    let given_up = files
        .iter()
        .find(|path| path.to_string_lossy().contains(TOPIC))
        .expect("records are set aside");
    create(&cluster, "rescued", &BOTH);
    produce_again(&cluster, OBSERVER, given_up, "rescued");
    has(&cluster.bootstrap(&BOTH), "rescued", 10..20);
}

#[test]
fn later_restore_of_a_backup_has_later_leader_epochs() {
    let mut cluster = ManualCluster::new(1, &[]);
    start(&mut cluster, VOTER, &[]);
    cluster.in_sync(&[VOTER]);
    create(&cluster, TOPIC, &[VOTER]);
    write(&cluster.bootstrap(&[VOTER]), TOPIC, 0..10);
    let backup = cluster.home(VOTER).with_extension("backup");
    cluster.stop(VOTER);
    copy_over(&cluster.home(VOTER), &backup);

    let [first, second] = [(); 2].map(|()| {
        fs::remove_dir_all(cluster.home(VOTER)).expect("a data directory can be removed");
        copy_over(&backup, &cluster.home(VOTER));
        start(&mut cluster, VOTER, &[]);
        write(&cluster.bootstrap(&[VOTER]), TOPIC, 10..20);
        let epoch = leader_epoch(&cluster);
        cluster.stop(VOTER);

        // The epochs depend on the time of the start.
        std::thread::sleep(Duration::from_secs(1));
        epoch
    });

    assert!(10_000 < first && first < second, "{first} and {second}");
}

/// Returns a cluster whose voter runs on a backup with 10 records. The observer is down with 20.
fn with_waiting_voter() -> ManualCluster {
    let mut cluster = ManualCluster::new(2, &[SHORT_RECOVERY]);
    BOTH.iter().for_each(|id| start(&mut cluster, *id, &[]));
    cluster.in_sync(&BOTH);
    create(&cluster, TOPIC, &BOTH);
    write(&cluster.bootstrap(&BOTH), TOPIC, 0..10);

    let backup = cluster.home(VOTER).with_extension("backup");
    cluster.stop(VOTER);
    copy_over(&cluster.home(VOTER), &backup);
    start(&mut cluster, VOTER, &[]);
    cluster.in_sync(&BOTH);
    write(&cluster.bootstrap(&BOTH), TOPIC, 10..20);

    BOTH.iter().for_each(|id| cluster.process(*id).kill());
    fs::remove_dir_all(cluster.home(VOTER)).expect("a data directory can be removed");
    fs::rename(backup, cluster.home(VOTER)).expect("a copy can be moved");

    start(&mut cluster, VOTER, &[]);
    health_says(&cluster, &[VOTER], AWAITS_OBSERVER);
    cluster
}

fn recover(cluster: &mut ManualCluster) {
    cluster.stop(VOTER);
    start(cluster, VOTER, &["--recover-quorum"]);
    log_says(cluster, VOTER, "is now the only voter");
}

fn leader_epoch(cluster: &ManualCluster) -> i32 {
    let told = cluster.quipu(&[VOTER], &["topic", "describe", TOPIC]);
    let mut rows = told.text.lines().skip_while(|line| !line.starts_with("PARTITION"));
    let epoch = rows.nth(1).and_then(|row| row.split_whitespace().nth(2)?.parse().ok());

    epoch.unwrap_or_else(|| panic!("no leader epoch: {told:?}"))
}

fn elect_unclean(cluster: &ManualCluster) {
    health_says(cluster, &[VOTER], "elect --unclean");
    done(cluster, &[VOTER], &["cluster", "elect", "--unclean", "--all"]);
}

fn start(cluster: &mut ManualCluster, id: i32, more: &[&str]) {
    let voters = cluster.voters(&[VOTER]);

    cluster.start(id, &[&["--voters", &voters], more].concat());
}
