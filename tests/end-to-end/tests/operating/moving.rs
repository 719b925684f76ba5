//! Moves replicas to other brokers, and removes a broker for good.

use quipu_end_to_end::kafka::{Record, send_all, until};
use quipu_end_to_end::manual_cluster::{ManualCluster, PATIENCE};

use super::{THREE, done};

/// Starts three voters and a fourth broker without a vote.
fn four() -> ManualCluster {
    let mut cluster =
        ManualCluster::new(4, &["default.replication.factor=2", "broker.session.timeout.ms=9000"]);
    let voters = cluster.voters(&THREE);
    THREE.iter().for_each(|id| cluster.start(*id, &["--voters", &voters]));
    cluster.start(4, &["--voters", &voters]);
    cluster.in_sync(&[1, 2, 3, 4]);
    cluster
}

/// Returns the replicas of each partition of a topic, as `topic describe` shows them.
fn replicas(cluster: &ManualCluster, topic: &str) -> Vec<String> {
    let told = done(cluster, &["topic", "describe", topic, "--format", "json"]);
    let part = told.split("\"replicas\":[").skip(1);
    part.map(|rest| rest.split(']').next().expect("a list ends").to_string()).collect()
}

#[test]
fn broker_is_emptied_stopped_and_unregistered() {
    let mut cluster = four();
    done(&cluster, &["topic", "create", "orders", "-p", "8"]);
    let records: Vec<Record> = (0..8).map(|p| Record::of(p, vec![b'x'; 100_000])).collect();
    assert!(send_all(&cluster.bootstrap(&[1]), "orders", &[], &records).iter().all(Result::is_ok));

    done(&cluster, &["cluster", "reassign", "--all", "--to", "1,2,4", "--wait"]);
    let before = replicas(&cluster, "orders");
    assert!(before.iter().all(|ids| !ids.contains('3')), "{before:?}");
    done(&cluster, &["cluster", "reassign", "--from", "2", "--to", "3", "--wait"]);
    let after = before.iter().map(|ids| ids.replace('2', "3")).collect::<Vec<_>>();
    assert_eq!(
        replicas(&cluster, "orders"),
        after,
        "broker 3 takes the place of 2, and nothing else moves"
    );

    let planned = done(&cluster, &["cluster", "reassign", "--from", "4", "--dry-run"]);
    assert!(planned.contains("this was a dry run"), "{planned}");
    assert!(
        replicas(&cluster, "orders").iter().any(|ids| ids.contains('4')),
        "a dry run moves nothing"
    );
    let moved = done(&cluster, &["cluster", "reassign", "--from", "4", "--wait"]);
    assert!(moved.contains("all replicas are in place"), "{moved}");
    assert!(!replicas(&cluster, "orders").iter().any(|ids| ids.contains('4')));

    cluster.stop(4);
    until("broker 4 is unregistered", PATIENCE, || {
        cluster.quipu(&[1, 2], &["cluster", "unregister", "4"]).code == 0
    });
    let again = cluster.quipu(&[1, 2], &["cluster", "unregister", "4"]);
    assert!(again.code == 1 && again.text.contains("BROKER_ID_NOT_REGISTERED"), "{again:?}");
    cluster.healthy(&THREE);
}

#[test]
fn replicas_are_added_and_a_stuck_reassignment_is_cancelled() {
    let mut cluster = four();
    done(&cluster, &["topic", "create", "orders", "-r", "1"]);
    let more = ["cluster", "reassign", "-t", "orders", "--replication-factor", "3", "--wait"];
    done(&cluster, &more);
    let [three] = &replicas(&cluster, "orders")[..] else { panic!("orders has one partition") };
    assert_eq!(three.split(',').count(), 3, "{three}");
    assert!(done(&cluster, &more).contains("nothing to move"));

    done(
        &cluster,
        &["cluster", "reassign", "-t", "orders", "-p", "0", "-r", "2", "--to", "2,1", "--wait"],
    );
    assert_eq!(
        replicas(&cluster, "orders"),
        ["2,1"],
        "the first that is named is the preferred leader"
    );
    cluster.process(4).pause();
    let told = cluster.quipu(
        &[1, 2],
        &["cluster", "reassign", "-t", "orders", "--to", "4,1", "--wait", "--timeout", "3"],
    );
    assert!(told.code == 1 && told.text.contains("nothing has moved for 3 s"), "{told:?}");
    let listed = done(&cluster, &["cluster", "reassign", "--list"]);
    assert!(listed.contains("ADDING") && listed.contains("orders"), "{listed}");
    let misspelt = cluster.quipu(&[1, 2], &["cluster", "reassign", "--cancel", "-t", "order"]);
    assert_eq!(misspelt.code, 1, "{misspelt:?}");
    let ended = done(&cluster, &["cluster", "reassign", "--cancel"]);
    assert!(ended.contains("cancelled: orders-0"), "{ended}");
    assert!(
        done(&cluster, &["cluster", "reassign", "--list"]).contains("nothing is being reassigned")
    );
    assert_eq!(
        replicas(&cluster, "orders"),
        ["1,2"],
        "the same brokers; the order is Kafka's after a call-off"
    );
    cluster.process(4).resume();
}

#[test]
fn impossible_reassignments_are_refused_with_a_remedy() {
    let cluster = four();
    done(&cluster, &["topic", "create", "orders"]);
    for words in [&["--to", "1,2"][..], &["-t", "orders"], &["-r", "2"], &["--list", "--from", "1"]]
    {
        let told = cluster.quipu(&THREE, &[&["cluster", "reassign"], words].concat());
        assert!(told.code == 2 && told.text.contains("Usage"), "{words:?}: {told:?}");
    }
    for (words, why) in [
        (&["--from", "1", "--to", "2,1"][..], "both name broker 1"),
        (&["-t", "orders", "--to", "9"], "broker 9 is not running"),
        (&["-t", "orders", "--to", "1"], "on these brokers"),
        (&["-t", "orders", "-p", "7", "--to", "1,2"], "no partition 7"),
        (&["-t", "nope", "--to", "1,2"], "topic nope does not exist"),
    ] {
        let told = cluster.quipu(&THREE, &[&["cluster", "reassign"], words].concat());
        assert!(told.code == 1 && told.text.contains(why), "{words:?}: {told:?}");
    }
}
