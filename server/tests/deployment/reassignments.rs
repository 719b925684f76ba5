//! `quipu cluster reassign` with plans from files, and between log directories.

use serde_json::{Value, json};

use super::node::{Node, cluster, start_all};

fn disk(node: &Node, name: &str) -> String {
    node.dir.join(name).to_str().unwrap().into()
}

/// Returns running brokers with the directories `a` and `b`, and a topic `t` on broker 0.
fn with_two_disks<const N: usize>() -> [Node; N] {
    let mut nodes = cluster::<N>();
    for node in &mut nodes {
        node.set("KAFKA_LOG_DIRS", &[disk(node, "a"), disk(node, "b")].join(","));
    }

    start_all(&mut nodes);
    nodes[0].run("topic create t --partitions 2 --replication-factor 1", "");
    nodes[0].run("produce t -p 0", &format!("{}\n", "x".repeat(999)).repeat(3_000));
    nodes[0].run("cluster reassign -t t --to 0 --wait", "");
    nodes
}

fn listed(node: &Node, broker: usize, field: &str) -> Vec<Value> {
    let list =
        node.run(&format!("cluster reassign --list --broker {broker} -t t --format json"), "");
    let list: Vec<Value> = serde_json::from_str(&list).unwrap();

    list.iter().map(|replica| replica[field].clone()).collect()
}

#[test]
fn disk_is_emptied_and_a_slow_move_is_cancelled() {
    let [node] = &with_two_disks();
    let [a, b] = ["a", "b"].map(|name| disk(node, name));

    node.run(&format!("cluster reassign --broker 0 --from-dir {a} --to-dir {b}/ --wait"), "");
    assert_eq!(listed(node, 0, "directory"), [b.as_str(); 2]);
    assert!(
        node.fails("cluster reassign --broker 0 --all --to-dir /c")
            .contains(&format!("it has {a}, {b}"))
    );

    let throttle = "replica.alter.log.dirs.io.max.bytes.per.second=1000";
    node.run(
        &format!("kafka kafka-configs -b {} --broker 0 --alter --add-config {throttle}", node.host),
        "",
    );
    node.run(&format!("cluster reassign --broker 0 -t t -p 0 --to-dir {a}"), "");
    assert_eq!(listed(node, 0, "moving_to"), [json!(a), Value::Null]);

    assert_eq!(node.run("cluster reassign --broker 0 --cancel", ""), "cancelled: t-0\n");
    node.wait_for("[Null, Null]", || format!("{:?}", listed(node, 0, "moving_to")));
    assert_eq!(listed(node, 0, "directory"), [b.as_str(); 2]);
    assert_eq!(node.run("consume t --exit-at-end", "").lines().count(), 3_000);
}

#[test]
fn plan_moves_replicas_to_brokers_and_directories_or_changes_nothing() {
    let [node, other] = &with_two_disks();
    let plan = |last: Value| {
        let first =
            json!({"topic": "t", "partition": 0, "replicas": [1], "log_dirs": [disk(other, "b")]});
        json!({"version": 1, "partitions": [first, last]}).to_string()
    };

    for (last, words) in [
        (json!({"topic": "t", "partition": 2, "replicas": [1]}), "partition 2"),
        (json!({"topic": "t", "partition": 1, "replicas": [7]}), "broker 7 is not running"),
        (
            json!({"topic": "t", "partition": 1, "replicas": [1], "log_dirs": ["/c"]}),
            "no log directory /c",
        ),
    ] {
        let output = node.output("cluster reassign --plan -", &plan(last));
        assert!(String::from_utf8_lossy(&output.stderr).contains(words), "{output:?}");
        assert_eq!(listed(node, 0, "partition"), [0, 1]);
    }

    let last = json!({"topic": "t", "partition": 1, "replicas": [0, 1], "log_dirs": ["any", disk(other, "b")]});
    node.run("cluster reassign --plan - --wait", &plan(last));
    assert_eq!(listed(node, 1, "directory"), [disk(other, "b").as_str(); 2]);

    let back = node.run("cluster reassign -t t -p 0 --to 0 --dry-run --format json", "");
    node.run("cluster reassign --plan - --wait", &back);
    assert_eq!(node.run("consume t --exit-at-end", "").lines().count(), 3_000);
}
