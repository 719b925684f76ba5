//! Clusters with dedicated controllers, bootstrap servers and a given cluster id.

use super::node::{Node, cluster, start_all};

#[test]
fn controllers_are_found_by_address_and_hold_no_partitions() {
    let mut nodes: [Node; 5] = std::array::from_fn(Node::new);
    let servers: Vec<String> =
        nodes[..3].iter().map(|node| format!("{}:9093", node.host)).collect();
    for (id, node) in nodes.iter_mut().enumerate() {
        let (role, name, port) =
            if id < 3 { ("controller", "CONTROLLER", 9093) } else { ("broker", "PLAINTEXT", 9092) };
        node.set("KAFKA_LISTENERS", &format!("{name}://{}:{port}", node.host))
            .set("KAFKA_PROCESS_ROLES", role);
        node.set("KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS", &servers.join(","))
            .set("CLUSTER_ID", "shop");
    }
    nodes[0].start();
    nodes[0].wait_for(&format!("waiting for {}", servers[1]), || nodes[0].log());
    assert!(nodes[0].get("/health/live").contains("200 OK"));
    start_all(&mut nodes[1..3]);
    start_all(&mut nodes[3..]);
    assert!(nodes[3].fails("topic create t --replication-factor 3").contains("only 2 broker(s)"));
    nodes[3].run("topic create t --replication-factor 2", "");
    nodes[3].run("produce t", "one\n");
    assert!(nodes[4].run("doctor", "").contains("cluster id shop"));

    // Later starts need only a majority of the voters.
    nodes.iter_mut().for_each(Node::kill);
    start_all(&mut nodes[1..]);
    assert_eq!(nodes[4].run("consume t -g g --count 1", ""), "one\n");
}

#[test]
fn broker_that_is_the_only_controller_takes_another_broker() {
    for (list, id) in [("VOTERS", "0@"), ("BOOTSTRAP_SERVERS", "")] {
        let mut nodes: [Node; 2] = std::array::from_fn(Node::new);
        let [first, second] = &mut nodes;
        let list = format!("KAFKA_CONTROLLER_QUORUM_{list}");
        let controller = format!("{id}{}:9093", first.host);

        first.set(&list, &controller).set("KAFKA_PROCESS_ROLES", "broker,controller");
        second.set(&list, &controller).set("KAFKA_PROCESS_ROLES", "broker");
        second.set("KAFKA_LISTENERS", &format!("PLAINTEXT://{}:9092", second.host));

        // The second node comes after a restart of the first.
        start_all(&mut nodes[..1]);
        nodes[0].kill();
        start_all(&mut nodes);

        nodes[1].run("topic create t --replication-factor 2", "");
    }
}

#[test]
fn node_with_another_cluster_id_neither_joins_nor_starts() {
    let mut nodes = cluster::<3>();
    start_all(&mut nodes);
    let node = &mut nodes[2];
    node.kill();
    assert!(
        node.set("CLUSTER_ID", "other").fails("serve").contains("KAFKA_KRAFT_CLUSTER_ID) is other")
    );
    std::fs::remove_dir_all(node.dir.join("data")).unwrap();
    node.start();
    node.wait_for("belongs to cluster 'other'", || node.get("/health/ready"));
}
