//! What the commands say while brokers are down.

use super::node::{Node, cluster, start_all};

#[test]
fn leaderless_partition_and_missing_quorum_are_named() {
    let mut nodes = cluster::<3>();
    start_all(&mut nodes);
    let create = "kafka kafka-topics --create --topic orders --replica-assignment 0,2 -b";
    nodes[0].run(&format!("{create} {}", nodes[0].host), "");

    nodes[2].kill();
    let text = |line: &str| String::from_utf8(nodes[0].output(line, "").stdout).unwrap();
    nodes[0].wait_for("none", || text("topic describe orders --timeout 1"));

    let stalled = || String::from_utf8(nodes[0].output("consume orders -e --timeout 1", "").stderr);
    let printed = nodes[0].wait_for("orders-1: not read to the end", || stalled().unwrap());
    assert!(printed.contains("orders-1: no leader"), "{printed}");

    nodes.iter_mut().for_each(|node| node.kill());
    nodes[0].start();
    for line in ["cluster health --timeout 1", "doctor --timeout 1"] {
        let printed = nodes[0].wait_for("waits for the metadata quorum", || nodes[0].fails(line));
        assert!(!printed.contains("--bootstrap"), "{printed}");
    }
}

#[test]
fn bootstrap_server_that_hangs_is_passed_over() {
    let mut nodes = [Node::new(1)];
    start_all(&mut nodes);
    let [node] = &nodes;
    let silent = std::net::TcpListener::bind((node.host.as_str(), 0)).unwrap();
    let servers = format!("-b {},{} --timeout 5", silent.local_addr().unwrap(), node.host);

    node.run(&format!("topic create orders {servers}"), "");
    node.run(&format!("produce orders {servers}"), "one\n");
    assert_eq!(node.run(&format!("consume orders -e {servers}"), ""), "one\n");
}

#[test]
fn topic_is_described_without_a_quorum() {
    let mut nodes = cluster::<3>();
    start_all(&mut nodes);
    let create = "kafka kafka-topics --create --topic orders --replica-assignment 0,1,2 -b";
    nodes[0].run(&format!("{create} {}", nodes[0].host), "");
    nodes[0].run("produce orders --round-robin", "a\nb\nc\n");

    // Whichever of them is the controller, it cannot fence both.
    nodes[1].kill();
    nodes[2].kill();

    let printed = nodes[0].fails("topic describe orders --timeout 1");
    assert!(printed.contains("PARTITION") && printed.contains("quipu cluster health"), "{printed}");
    assert!(!printed.contains("--bootstrap"), "{printed}");
}
