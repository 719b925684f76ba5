//! Takes brokers out of a cluster with `quipu cluster decommission`.

use quipu_end_to_end::kafka::{Record, read, send_all, until};
use quipu_end_to_end::manual_cluster::{ManualCluster, PATIENCE, Told};
use rdkafka::Offset;

use super::done;

const FOUR: [i32; 4] = [1, 2, 3, 4];
const PARTITIONS: i32 = 4;

/// Starts four voters, with one record in each partition of `orders`.
fn four() -> ManualCluster {
    let mut cluster = ManualCluster::new(4, &["broker.session.timeout.ms=9000"]);
    cluster.start_voters(&FOUR);

    done(&cluster, &["topic", "create", "orders", "-p", &PARTITIONS.to_string(), "-r", "3"]);
    let records: Vec<Record> = (0..PARTITIONS).map(|at| Record::of(at, "kept")).collect();
    assert!(send_all(&cluster.bootstrap(&[1]), "orders", &[], &records).iter().all(Result::is_ok));
    cluster
}

fn decommission(cluster: &ManualCluster, through: i32, words: &[&str]) -> Told {
    cluster.quipu(&[through], &[&["cluster", "decommission"], words].concat())
}

fn check_left_with(cluster: &mut ManualCluster, ids: &[i32]) {
    let view = cluster.in_sync(ids);
    assert!(view.partitions.values().all(|at| at.replicas.len() == 3), "{view:?}");
    cluster.elected_by(ids, ids);

    cluster.healthy(ids);

    // The list of voters needs no change.
    let voters = cluster.voters(&FOUR);
    cluster.stop(ids[0]);
    cluster.start(ids[0], &["--voters", &voters]);
    cluster.in_sync(ids);
    cluster.healthy(ids);

    for partition in 0..PARTITIONS {
        let found = read(&cluster.bootstrap(ids), "orders", partition, Offset::Beginning, 1);
        assert_eq!(found[0].1.value.as_deref(), Some(&b"kept"[..]));
    }
}

#[test]
fn active_controller_leaves_through_its_own_address() {
    let mut cluster = four();
    let info = done(&cluster, &["cluster", "info", "--format", "json"]);
    let is_active = |id: &i32| info.contains(&format!("\"active_controller\":{id}"));
    let (leaving, others): (Vec<i32>, Vec<i32>) = FOUR.into_iter().partition(is_active);
    let id = leaving[0].to_string();

    let planned = decommission(&cluster, others[0], &[&id, "--dry-run"]);
    assert!(planned.text.contains("would lose its vote"), "{planned:?}");

    let told = decommission(&cluster, leaving[0], &[&id]);
    assert!(told.code == 0 && told.text.contains("can be stopped"), "{told:?}");
    cluster.stop(leaving[0]);
    check_left_with(&mut cluster, &others);

    let again = decommission(&cluster, others[0], &[&id]);
    assert!(again.code == 1 && again.text.contains("has no broker"), "{again:?}");
    let too_many = decommission(&cluster, others[0], &[&others[1].to_string()]);
    assert!(too_many.code == 1 && too_many.text.contains("-0 has 3 replicas"), "{too_many:?}");
}

#[test]
fn last_copy_is_kept_and_a_dead_broker_leaves_without_it() {
    let mut cluster = four();
    done(&cluster, &["topic", "create", "single", "-r", "1"]);
    done(&cluster, &["cluster", "reassign", "-t", "single", "--to", "4", "--wait"]);
    cluster.stop(4);

    until("the refusal names the partition", PATIENCE, || {
        decommission(&cluster, 1, &["4", "--dry-run"]).text.contains("single-0 has no leader")
    });
    assert_eq!(decommission(&cluster, 1, &["4"]).code, 1);

    done(&cluster, &["topic", "delete", "single"]);
    cluster.agree("it is deleted", &[1, 2, 3], |view| view.partitions.len() == PARTITIONS as usize);
    done(&cluster, &["cluster", "decommission", "4"]);
    check_left_with(&mut cluster, &[1, 2, 3]);
}

#[test]
fn drain_that_stalls_is_cancelled_or_continued() {
    let mut cluster = four();
    let voters = cluster.voters(&FOUR);

    // A move ends only when all replicas that stay are in sync.
    let stall = |cluster: &ManualCluster| {
        let told = decommission(cluster, 1, &["4", "--timeout", "5"]);
        assert!(told.code == 1 && told.text.contains("nothing has moved"), "{told:?}");
    };
    done(&cluster, &["topic", "create", "pair", "-r", "2"]);
    done(&cluster, &["cluster", "reassign", "-t", "pair", "--to", "4,2", "--wait"]);
    done(&cluster, &["cluster", "reassign", "-t", "orders", "--to", "1,2,3", "--wait"]);
    cluster.stop(2);
    stall(&cluster);

    assert!(decommission(&cluster, 1, &["4", "--cancel"]).text.contains("may get replicas again"));
    let onto = ["cluster", "reassign", "-t", "orders", "--to", "1,3,4", "--dry-run"];
    until("the cordon is lifted", PATIENCE, || cluster.quipu(&[1], &onto).code == 0);
    stall(&cluster);

    cluster.start(2, &["--voters", &voters]);
    cluster.agree("broker 2 is back", &FOUR, |view| view.brokers == FOUR);
    done(&cluster, &["cluster", "decommission", "4"]);

    let view = cluster.in_sync(&[1, 2, 3]);
    assert!(view.partitions.values().all(|at| at.replicas.len() > 1), "{view:?}");
}
