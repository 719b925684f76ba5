//! `quipu doctor --production` on real brokers.

use serde_json::Value;

use super::node::{Node, cluster, start_all};

/// Returns the checks that have failed, and their commands.
fn failures(node: &Node) -> (Vec<String>, Vec<String>) {
    let output = node.output("doctor --production --format json", "");
    let report: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(report["ok"], output.status.success());

    let failed =
        || report["checks"].as_array().unwrap().iter().filter(|it| it["status"] == "failed");
    let commands = failed().filter_map(|it| it["commands"].as_array()).flatten();
    let text = |value: &Value| value.as_str().unwrap().to_owned();

    (failed().map(|it| text(&it["check"])).collect(), commands.map(text).collect())
}

#[test]
fn printed_commands_mend_what_has_failed() {
    let mut nodes = cluster::<3>();
    start_all(&mut nodes);
    nodes[0].run("topic create orders --replication-factor 1 --config min.insync.replicas=1", "");
    nodes[0].run("produce orders", "one\n");

    let (checks, commands) = failures(&nodes[0]);
    assert_eq!(checks, ["factors", "min_insync"]);
    for command in commands {
        nodes[0].run(command.strip_prefix("quipu ").unwrap(), "");
    }

    nodes[0].wait_for("[]", || format!("{:?}", failures(&nodes[0]).0));
    assert_eq!(nodes[0].run("consume orders --exit-at-end", ""), "one\n");
}

#[test]
fn broker_that_is_down_fails_the_check() {
    let mut nodes = cluster::<3>();
    start_all(&mut nodes);
    nodes[2].kill();

    assert!(nodes[0].fails("doctor --production").contains("broker 2 was not checked"));
}
