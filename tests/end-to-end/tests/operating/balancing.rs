//! The balancer, `--join` and `quipu cluster maintenance`.

use quipu_end_to_end::kafka::{Record, read, send_all, until};
use quipu_end_to_end::manual_cluster::{ManualCluster, PATIENCE, Told};
use quipu_end_to_end::process::quipu;
use quipu_end_to_end::view::View;
use rdkafka::Offset;
use serde_json::Value;

use super::{THREE, done};

const FOUR: [i32; 4] = [1, 2, 3, 4];
const PARTITIONS: i32 = 12;

/// Runs `quipu cluster balance` with these flags, and returns the status that it prints.
pub(crate) fn balance(cluster: &ManualCluster, ids: &[i32], flags: &[&str]) -> Value {
    let told = cluster.quipu(ids, &[&["cluster", "balance", "--format", "json"], flags].concat());
    assert_eq!(told.code, 0, "{told:?}");

    serde_json::from_str(told.text.lines().next().unwrap_or_default()).expect("a line of JSON")
}

/// Starts three voters with one record in each partition of `orders`. Then a fourth broker joins.
fn grown(config: &str) -> ManualCluster {
    let mut cluster = ManualCluster::new(5, &["quipu.balancer.interval.ms=600", config]);
    cluster.start_voters(&THREE);

    done(&cluster, &["topic", "create", "orders", "-p", &PARTITIONS.to_string(), "-r", "3"]);
    let records: Vec<Record> = (0..PARTITIONS).map(|at| Record::of(at, "kept")).collect();
    assert!(send_all(&cluster.bootstrap(&[1]), "orders", &[], &records).iter().all(Result::is_ok));

    join(&mut cluster);
    cluster.agree("broker 4 has joined", &FOUR, |view| view.brokers == FOUR);
    cluster
}

fn join(cluster: &mut ManualCluster) {
    let member = cluster.peer_address(2);
    cluster.start(4, &["--join", &member]);
}

fn replicas_on(view: &View, broker: i32) -> usize {
    view.partitions.values().filter(|at| at.replicas.contains(&broker)).count()
}

fn check_records(cluster: &ManualCluster) {
    for partition in 0..PARTITIONS {
        let found = read(&cluster.bootstrap(&[1]), "orders", partition, Offset::Beginning, 1);
        assert_eq!(found[0].1.value.as_deref(), Some(&b"kept"[..]));
    }
}

#[test]
fn advice_is_carried_out_only_when_asked() {
    let mut cluster = grown("quipu.balancer=advise");

    let advice = balance(&cluster, &FOUR, &["--dry-run"]);
    let moves = advice["partitions"].as_array().expect("a list of moves");
    assert_eq!(moves.iter().filter(|it| it["reason"] == "topic_replicas").count(), 9, "{advice}");
    assert!(balance(&cluster, &FOUR, &["--wait"])["text"].to_string().contains("--apply"));
    assert_eq!(replicas_on(&cluster.in_sync(&FOUR), 4), 0);

    balance(&cluster, &FOUR, &["--apply"]);
    let view = cluster.in_sync(&FOUR);
    assert_eq!(FOUR.map(|id| replicas_on(&view, id)), [9; 4]);
    assert_eq!(view.partitions.values().filter(|at| at.leader == 4).count(), 3);
    check_records(&cluster);
}

#[test]
fn replicas_of_a_lost_broker_are_made_again() {
    let mut cluster = grown("quipu.balancer.heal.after.ms=3000");
    balance(&cluster, &FOUR, &["--wait"]);
    assert_eq!(replicas_on(&cluster.in_sync(&FOUR), 4), 9);

    cluster.process(4).kill();
    let view = cluster.in_sync(&THREE);
    assert!(view.partitions.values().all(|at| at.replicas == THREE), "{view:?}");
    check_records(&cluster);
}

#[test]
fn broker_in_maintenance_leads_nothing_and_keeps_its_replicas() {
    let mut cluster = grown("quipu.balancer.heal.after.ms=1000");
    balance(&cluster, &FOUR, &["--wait"]);

    assert!(done(&cluster, &["cluster", "maintenance", "4"]).contains("safe to stop"));
    assert!(cluster.in_sync(&FOUR).partitions.values().all(|at| at.leader != 4));
    done(&cluster, &["topic", "alter", "orders", "-c", "min.insync.replicas=2"]);
    let Told { code, text } =
        cluster.quipu(&[1], &["cluster", "maintenance", "3", "--timeout", "3"]);
    assert!(code == 1 && text.contains("needs 2 in-sync replicas"), "{text}");
    done(&cluster, &["cluster", "maintenance", "3", "--end"]);

    cluster.stop(4);
    until("broker 4 could have been healed", PATIENCE, || {
        balance(&cluster, &THREE, &["--wait"])["waits_for"].is_null()
    });
    assert_eq!(replicas_on(&cluster.view(1).expect("broker 1 answers"), 4), 9);

    join(&mut cluster);
    done(&cluster, &["cluster", "maintenance", "4", "--end"]);
    let leads = |view: View| view.partitions.values().any(|at| at.leader == 4);
    until("broker 4 leads again", PATIENCE, || cluster.view(1).is_some_and(leads));
}

#[test]
fn emptied_broker_stays_empty_until_it_is_included() {
    let mut cluster = grown("quipu.balancer=on");
    balance(&cluster, &FOUR, &["--wait"]);

    done(&cluster, &["cluster", "reassign", "--all", "--from", "4", "--wait"]);
    balance(&cluster, &FOUR, &["--release"]);
    balance(&cluster, &FOUR, &["--wait"]);
    assert_eq!(replicas_on(&cluster.in_sync(&FOUR), 4), 0);

    balance(&cluster, &FOUR, &["--include", "4"]);
    balance(&cluster, &FOUR, &["--wait"]);
    assert_eq!(replicas_on(&cluster.in_sync(&FOUR), 4), 9);
}

#[test]
fn id_of_a_running_broker_is_refused() {
    let cluster = grown("quipu.balancer=off");

    for id in ["3", "4"] {
        let output = quipu()
            .args(["serve", "--node-id", id, "--listen", "127.0.0.1:0", "--peer-listen"])
            .args([cluster.peer_address(5), "--join".into(), cluster.peer_address(2)])
            .arg("--data-dir")
            .arg(cluster.home(5))
            .output()
            .expect("the broker starts");

        let text = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success() && text.contains("another --node-id"), "{text}");
    }
}
