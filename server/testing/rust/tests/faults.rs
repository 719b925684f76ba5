//! Each fault reaches the cluster with all its parts.

use quipu_test::{Cluster, End, Fault, Requests};

#[test]
fn cluster_says_what_each_fault_has_done() {
    let cluster =
        Cluster::with_brokers(3).topic("t", 2).config("num.partitions", "2").start().unwrap();
    let requests =
        Requests { api: Some("fetch"), topic: Some("t"), client: Some("-a"), count: Some(2) };

    for (fault, words) in [
        (Fault::MoveLeader { topic: "t", partition: Some(1), to: Some(3) }, "broker 3 leads t-1"),
        (Fault::MoveGroupCoordinator("g"), "leads __consumer_offsets"),
        (Fault::MoveTransactionCoordinator("tx"), "leads __transaction_state"),
        (Fault::LoseAnswer(Requests::default()), "the next 1 successful request of Produce"),
        (
            Fault::Error("CORRUPT_MESSAGE", requests),
            r#"2 requests of Fetch about t from client "-a""#,
        ),
        (Fault::Cut(End::Client("a"), End::Broker(2)), r#"client "a" and broker 2 is cut"#),
        (
            Fault::Delay(End::Clients, End::Brokers, 7),
            "all clients and all brokers is delayed by 7 ms",
        ),
        (Fault::Rebalance("g"), r#"no consumer group "g" has members"#),
        (
            Fault::ExpireMember { group: "g", client: Some("a") },
            r#"no consumer group "g" has members"#,
        ),
        (Fault::ExpireTransaction(None), "no such transaction is open"),
        (Fault::FillDisk(Some(3)), "full on broker 3"),
        (Fault::Heal, "all faults have ended"),
        (Fault::Pause(2), "broker 2 was paused"),
        (Fault::Resume(2), "broker 2 was resumed"),
        (Fault::Stop(2), "broker 2 was stopped"),
        (Fault::Restart(2), "broker 2 was restarted"),
        (Fault::Kill(4), "there is no broker 4"),
        (Fault::Mix(Some(5)), "with seed 5"),
        (Fault::Heal, "all faults have ended"),
    ] {
        let said = cluster.fault(fault).unwrap_or_else(|refusal| refusal.to_string());
        assert!(said.contains(words), "{fault:?}: {said}");
    }

    assert!(cluster.report().unwrap().contains("broker 2 was paused"));
    assert!(
        cluster.audit("t", &["--id-key", "--allow=unjudged"]).unwrap().starts_with("t: 0 records")
    );
}

#[test]
fn failed_start_has_the_reason() {
    let failure = Cluster::with_brokers(1).config("num.partitions", "many").start().unwrap_err();
    assert!(failure.to_string().contains("num.partitions"), "{failure}");
}
