//! A member of a running cluster is started without `--voters`, or with a list that lacks a voter.

use super::{THREE, create, has, log_says, three, write};

const TOPIC: &str = "orders";

#[test]
fn broker_without_its_voters_flag_is_refused() {
    let (mut cluster, voters) = three(&["default.replication.factor=3", "min.insync.replicas=2"]);
    let all = cluster.bootstrap(&THREE);
    let made = cluster.quipu(&THREE, &["topic", "create", TOPIC]);
    assert_eq!(made.code, 0, "{made:?}");
    write(&all, TOPIC, 0..10);
    let told = cluster.quipu(&THREE, &["cluster", "info"]).text;
    let cluster_id =
        told.lines().find_map(|line| line.strip_prefix("cluster id")).expect("it has an id").trim();

    let leader = cluster.in_sync(&THREE).controller;
    let another = leader % 3 + 1;
    for id in [leader, another] {
        let lacking: Vec<i32> = THREE.into_iter().filter(|voter| *voter != id % 3 + 1).collect();
        let lacking = cluster.voters(&lacking);
        cluster.stop(id);
        for flags in [&[][..], &["--voters", &lacking]] {
            cluster.start(id, flags);
            let status = cluster.refusal(id);
            let log = cluster.log(id);
            let refused = status.is_some_and(|status| status.code().is_some_and(|code| code > 0));
            assert!(refused, "broker {id} started with {flags:?}, status {status:?}:\n{log}");
            let errors: Vec<&str> = log.lines().filter(|line| line.starts_with("error:")).collect();
            let [error] = errors[..] else { panic!("not one line begins with `error:`:\n{log}") };
            assert!(
                error.contains(cluster_id),
                "it does not name the cluster {cluster_id}: {error}"
            );
            for voter in THREE {
                let is_named = error
                    .split(|c: char| !c.is_ascii_digit())
                    .any(|word| word == voter.to_string());
                assert!(is_named, "it does not name voter {voter}: {error}");
            }
            assert!(error.contains("--voters"), "it does not say what to set: {error}");
            assert!(!log.contains("panicked"), "{log}");
        }
        cluster.start(id, &["--voters", &voters]);
        cluster.in_sync(&THREE);
        has(&all, TOPIC, 0..10);
    }
    cluster.healthy(&THREE);
}

#[test]
fn voter_at_a_new_address_names_the_entry_that_the_others_need() {
    let (mut cluster, _) = three(&[]);
    create(&cluster, TOPIC, &THREE);
    write(&cluster.bootstrap(&THREE), TOPIC, 0..10);

    cluster.stop(3);
    cluster.change_addresses(3);
    let voters = cluster.voters(&THREE);
    cluster.start(3, &["--voters", &voters]);

    let remedy = format!("one at a time, with 3@{}", cluster.peer_address(3));
    log_says(&mut cluster, 3, &remedy);

    for id in [1, 2] {
        cluster.stop(id);
        cluster.start(id, &["--voters", &voters]);
    }
    cluster.in_sync(&THREE);
    has(&cluster.bootstrap(&THREE), TOPIC, 0..10);
}
