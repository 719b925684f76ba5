//! The disk of a voter is replaced, and the new directory has no vote yet.

use std::fs;
use std::time::{Duration, Instant};

use quipu_end_to_end::kafka::Admin;
use quipu_end_to_end::manual_cluster::ManualCluster;

use super::{THREE, three};

/// The number of attempts to pause the broker between losing the old vote and getting the new one.
/// Each attempt replaces the disk.
const TRIES: usize = 20;

/// The exit code of `quipu cluster health` when something is wrong.
const UNHEALTHY: i32 = 3;

#[test]
fn health_names_a_voter_without_a_vote() {
    let (mut cluster, voters) = three(&[]);
    // A partition with a replica on broker 3 would be unhealthy by itself.
    let made = Admin::new(&cluster.bootstrap(&[1, 2])).create_placed("orders", &[&[1, 2]], &[]);
    made.expect("a new topic is created");
    let is_caught = (0..TRIES).any(|_| {
        cluster.in_sync(&THREE);
        cluster.elected_by(&THREE, &THREE);
        lose_disk(&mut cluster);
        cluster.start(3, &["--voters", &voters]);
        is_caught_without_vote(&mut cluster)
    });
    if !is_caught {
        // The vote moves from the old directory to the new one at once. So only a broker that is
        // down has no vote.
        lose_disk(&mut cluster);
    }
    cluster.agree("broker 3 is fenced", &[1, 2], |view| view.brokers == [1, 2]);
    let told = cluster.quipu(&[1, 2], &["cluster", "health"]);
    assert_eq!(told.code, UNHEALTHY, "voter 3 has no vote: {told:?}");
    match is_caught {
        true => cluster.process(3).resume(),
        false => cluster.start(3, &["--voters", &voters]),
    }
    cluster.elected_by(&THREE, &THREE);
    cluster.healthy(&THREE);
}

fn lose_disk(cluster: &mut ManualCluster) {
    cluster.process(3).kill();
    fs::remove_dir_all(cluster.home(3)).expect("a data directory can be removed");
}

/// Pauses broker 3 after its old directory has lost the vote and before the new one gets it.
/// Returns `false` if that moment was missed.
fn is_caught_without_vote(cluster: &mut ManualCluster) -> bool {
    let started = Instant::now();
    while started.elapsed() < Duration::from_secs(5) {
        if cluster.electorate(&[1, 2]) == [1, 2] {
            cluster.process(3).pause();
            // The broker may have got the vote just before it was paused.
            std::thread::sleep(Duration::from_millis(500));
            if cluster.electorate(&[1, 2]) == [1, 2] {
                return true;
            }
            cluster.process(3).resume();
            return false;
        }
    }
    false
}
