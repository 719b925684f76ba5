//! Three brokers become six and then three others, under an exactly-once pipeline, and the
//! controller is killed while replicas move.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use quipu_end_to_end::kafka::{Record, send_all, until};
use quipu_end_to_end::manual_cluster::{ManualCluster, PATIENCE};
use quipu_end_to_end::pipelines::Pipelines;
use quipu_end_to_end::view::View;

use super::balancing::balance;
use super::{THREE, done};

const SIX: [i32; 6] = [1, 2, 3, 4, 5, 6];
const NEW: [i32; 3] = [4, 5, 6];
const PARTITIONS: i32 = 24;
const CONFIGS: [&str; 5] = [
    "quipu.balancer.tolerance.bytes=1000000",
    "quipu.balancer.interval.ms=3000",
    "quipu.balancer.moves.per.broker=2",
    "offsets.topic.num.partitions=6",
    "transaction.state.log.num.partitions=6",
];

#[test]
fn cluster_grows_and_shrinks_under_a_pipeline() {
    let mut cluster = ManualCluster::new(SIX.len(), &CONFIGS);
    let voters = cluster.start_voters(&THREE);
    fill(&cluster);

    let pipelines = Pipelines::start(&cluster.bootstrap(&SIX), &[]);
    let replicas = replicas_of(&cluster.in_sync(&THREE)).len();
    let addresses = SIX.map(|id| cluster.address(id));

    let copies = count_copies(&addresses, || grow(&mut cluster, &voters));
    check_even(&cluster, &SIX);
    check_few(copies, replicas / 2);

    let leaving =
        replicas_of(&cluster.in_sync(&SIX)).into_iter().filter(|(.., id)| THREE.contains(id));
    let fewest = leaving.count();
    let copies = count_copies(&addresses, || shrink(&mut cluster));
    check_even(&cluster, &NEW);
    check_few(copies, fewest);

    pipelines.finish();
    cluster.elected_by(&NEW, &NEW);
    cluster.healthy(&NEW);
}

/// Writes a topic whose largest partitions have twelve times the bytes of its smallest.
fn fill(cluster: &ManualCluster) {
    done(cluster, &["topic", "create", "archive", "-p", &PARTITIONS.to_string(), "-r", "3"]);

    let of_partition = |at: i32| (0..=at / 2).map(move |_| Record::of(at, vec![7; 200_000]));
    let records: Vec<Record> = (0..PARTITIONS).flat_map(of_partition).collect();
    assert!(
        send_all(&cluster.bootstrap(&THREE), "archive", &[], &records).iter().all(Result::is_ok)
    );
}

fn grow(cluster: &mut ManualCluster, voters: &str) {
    for (id, member) in NEW.into_iter().zip([1, 2, 4]) {
        let address = cluster.peer_address(member);
        cluster.start(id, &["--join", &address]);
    }

    let is_moving = |view: &View| view.partitions.values().any(|at| at.replicas.len() > 3);
    until("replicas move", PATIENCE, || cluster.view(1).is_some_and(|view| is_moving(&view)));

    let controller = cluster.view(1).expect("broker 1 answers").controller;
    cluster.process(controller).kill();
    cluster.start(controller, &["--voters", voters]);

    cluster.agree("the controller is back", &SIX, |view| view.brokers == SIX);
    balance(cluster, &SIX, &["--wait"]);
}

fn shrink(cluster: &mut ManualCluster) {
    let told = cluster.quipu(&SIX, &["cluster", "decommission", "1,2,3"]);
    assert_eq!(told.code, 0, "{told:?}");

    THREE.iter().for_each(|id| cluster.stop(*id));
    balance(cluster, &NEW, &["--wait"]);
}

/// Returns how many replicas appear in the metadata during some work.
fn count_copies(brokers: &[SocketAddr], work: impl FnOnce()) -> usize {
    let is_done = AtomicBool::new(false);
    let look = || brokers.iter().rev().find_map(|address| View::ask(*address));
    let mut seen = replicas_of(&look().expect("a broker answers"));
    let before = seen.len();

    std::thread::scope(|scope| {
        scope.spawn(|| {
            while !is_done.load(Ordering::SeqCst) {
                seen.extend(look().iter().flat_map(replicas_of));
                std::thread::sleep(Duration::from_millis(20));
            }
        });

        let outcome = std::panic::catch_unwind(std::panic::AssertUnwindSafe(work));
        is_done.store(true, Ordering::SeqCst);
        outcome.unwrap_or_else(|panic| std::panic::resume_unwind(panic));
    });

    seen.len() - before
}

fn replicas_of(view: &View) -> BTreeSet<(String, i32, i32)> {
    let all = view.partitions.iter().flat_map(|((topic, index), place)| {
        place.replicas.iter().map(move |id| (topic.clone(), *index, *id))
    });
    all.collect()
}

fn check_even(cluster: &ManualCluster, ids: &[i32]) {
    let status = balance(cluster, ids, &[]);
    let brokers = status["brokers"].as_array().expect("a list of brokers");
    assert_eq!(brokers.len(), ids.len(), "{status}");

    for measure in ["replicas", "leaders", "bytes"] {
        let values: Vec<f64> = brokers.iter().filter_map(|it| it[measure].as_f64()).collect();
        let average = values.iter().sum::<f64>() / ids.len() as f64;

        println!("{measure}: {values:?}");
        assert!(values.iter().all(|value| (value - average).abs() <= average / 10.0), "{status}");
    }
}

fn check_few(copies: usize, fewest: usize) {
    println!("{copies} replicas were copied; the fewest possible are {fewest}");
    assert!(copies * 10 <= fewest * 12, "{copies} copies instead of {fewest}");
}
