//! Retires brokers without losing records: cordons, and brokers that alone have a partition.

use quipu_end_to_end::kafka::until;
use quipu_end_to_end::manual_cluster::{ManualCluster, PATIENCE, Told};

use super::{THREE, done};

const FOUR: [i32; 4] = [1, 2, 3, 4];

/// Starts three voters, and a fourth broker with these flags.
fn four(flags: &[&str]) -> ManualCluster {
    let mut cluster = ManualCluster::new(4, &[]);
    let voters = cluster.voters(&THREE);
    THREE.iter().for_each(|id| cluster.start(*id, &["--voters", &voters]));
    cluster.start(4, &[&["--voters", &voters], flags].concat());
    cluster.in_sync(&FOUR);
    cluster
}

/// Runs a command that must fail, and returns its output.
fn refused(cluster: &ManualCluster, words: &[&str]) -> String {
    let Told { code, text } = cluster.quipu(&[1, 2], words);
    assert_eq!(code, 1, "{words:?}: {text}");
    text
}

fn cordon(cluster: &ManualCluster, id: i32, value: &str) -> Told {
    let broker = id.to_string();
    let config = format!("cordoned.log.dirs={value}");
    let words = ["kafka", "kafka-configs", "--broker", &broker, "--alter", "--add-config", &config];
    let output = quipu_end_to_end::process::quipu()
        .args(words)
        .args(["--bootstrap-server", &cluster.bootstrap(&[1])])
        .output();

    let output = output.expect("the command line starts");
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    Told { code: output.status.code().unwrap_or(-1), text }
}

fn has_replicas(cluster: &mut ManualCluster, id: i32) -> bool {
    cluster.in_sync(&FOUR).partitions.values().any(|partition| partition.replicas.contains(&id))
}

#[test]
fn cordoned_brokers_get_no_replicas() {
    let mut cluster = four(&["--set", "cordoned.log.dirs=*"]);
    let wrong = cordon(&cluster, 3, "/elsewhere");
    assert!(wrong.code != 0 && wrong.text.contains("not in log.dirs"), "{wrong:?}");
    assert_eq!(cordon(&cluster, 3, &cluster.home(3).to_string_lossy()).code, 0);

    done(&cluster, &["topic", "create", "orders", "-p", "8", "-r", "1"]);
    done(&cluster, &["cluster", "reassign", "--from", "2", "--wait"]);
    assert!(refused(&cluster, &["topic", "create", "wide", "-r", "3"]).contains("cordoned"));
    let onto = refused(&cluster, &["cluster", "reassign", "--all", "--to", "1,2,4"]);
    assert!(onto.contains("broker 4 is cordoned"), "{onto}");
    assert!(!has_replicas(&mut cluster, 3) && !has_replicas(&mut cluster, 4));

    // A start without the config lifts the cordon.
    let voters = cluster.voters(&THREE);
    cluster.stop(4);
    cluster.start(4, &["--voters", &voters]);
    cluster.in_sync(&FOUR);
    done(&cluster, &["cluster", "reassign", "--from", "1", "--wait"]);
    assert!(!has_replicas(&mut cluster, 3) && has_replicas(&mut cluster, 4));
}

#[test]
fn only_holder_is_unregistered_once_its_records_are_given_up() {
    let mut cluster = four(&[]);
    done(&cluster, &["topic", "create", "orders", "-r", "1"]);
    done(&cluster, &["cluster", "reassign", "-t", "orders", "--to", "4", "--wait"]);
    cluster.stop(4);

    until("the refusal names the way out", PATIENCE, || {
        refused(&cluster, &["cluster", "unregister", "4"])
            .contains("quipu cluster elect --unclean -t orders")
    });
    let stuck =
        refused(&cluster, &["cluster", "reassign", "--from", "4", "--wait", "--timeout", "2"]);
    assert!(
        stuck.contains("no source to copy from for orders-0") && !stuck.contains("all copied"),
        "{stuck}"
    );
    assert!(done(&cluster, &["cluster", "reassign", "--list"]).contains("no source"));

    done(&cluster, &["cluster", "elect", "--unclean", "-t", "orders"]);
    done(&cluster, &["cluster", "unregister", "4"]);
    cluster.in_sync(&THREE);
    cluster.acknowledge_losses(&THREE);
    cluster.healthy(&THREE);
}
