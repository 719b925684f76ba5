//! What the commands tell a user who lacks an ACL.

use serde_json::Value;

use super::authorization::broker_with_plain_users;
use super::node::Node;

fn log_in(node: &Node, user: &str) {
    let text = format!(
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.username={user}\n\
         sasl.password={user}-secret"
    );
    std::fs::write(node.dir.join("client.properties"), text).unwrap();
}

/// Returns a broker with the topics `orders` and `hidden`, whose commands run as a user with these
/// ACLs.
fn broker_for_user_with(acls: &[&str]) -> Node {
    let node = broker_with_plain_users();
    log_in(&node, "root");
    node.run("topic create orders -c retention.ms=60000", "");
    node.run("topic create hidden", "");
    for acl in acls {
        node.run(&format!("acl add --allow ann {acl}"), "");
    }

    log_in(&node, "ann");
    node
}

#[test]
fn denied_topics_and_configs_are_named() {
    let node = broker_for_user_with(&["--consumer --topic orders --group g", "--cluster"]);

    let described = node.fails("topic describe orders");
    assert!(
        described.contains("PARTITION") && described.contains("DescribeConfigs"),
        "{described}"
    );

    let output = node.output("topic describe orders --format json", "");
    let described: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(described[0]["configs"], Value::Null, "{described}");

    for line in [
        "topic describe hidden",
        "consume hidden -g g -e",
        "cluster elect -t hidden",
        "cluster reassign -t hidden -r 1",
    ] {
        let printed = node.fails(line);
        assert!(printed.contains("TOPIC_AUTHORIZATION_FAILED"), "{line}: {printed}");
    }

    let health = node.run("cluster health", "");
    assert_eq!(health, "healthy: 1 broker, 2 partitions\n");
}

#[test]
fn health_counts_the_problems_of_hidden_topics_without_their_names() {
    let node =
        broker_for_user_with(&["--cluster --operation Describe --operation DescribeConfigs"]);
    assert!(node.run("cluster health", "").starts_with("healthy"));
    assert!(node.run("cluster acknowledge-losses", "").contains("no broker reports a loss"));

    log_in(&node, "root");
    node.run("topic alter hidden -c min.insync.replicas=2", "");
    log_in(&node, "ann");

    let output = node.output("cluster health --format json", "");
    let printed = String::from_utf8(output.stdout).unwrap();
    assert_eq!(output.status.code(), Some(3), "{printed}");
    assert!(printed.contains("under_min_isr") && !printed.contains("hidden"), "{printed}");
}

#[test]
fn health_is_unknown_without_the_statuses_of_brokers() {
    let node = broker_for_user_with(&["--cluster --operation Describe"]);

    let output = node.output("cluster health --format json", "");
    let health: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!((output.status.code(), &health["healthy"]), (Some(1), &false.into()), "{health}");

    assert!(node.run("doctor", "").contains("the health of the cluster is unknown"));
    assert!(node.fails("cluster acknowledge-losses").contains("have not told their losses: 1"));
}

#[test]
fn missing_acls_are_neither_health_nor_a_lost_quorum() {
    let node = broker_for_user_with(&[]);

    for printed in [node.run("doctor", ""), node.fails("cluster health")] {
        assert!(printed.contains("needs an ACL for Describe on the cluster"), "{printed}");
        assert!(printed.contains("not authorized to check disks"), "{printed}");
        assert!(!printed.contains("no leader") && !printed.contains("healthy"), "{printed}");
    }

    let printed = String::from_utf8(node.output("produce orders", "a\n").stderr).unwrap();
    assert!(printed.contains("needs an ACL for Write on topic orders"), "{printed}");

    for line in ["topic list", "topic describe", "group list", "txn list"] {
        let notes = String::from_utf8(node.output(line, "").stderr).unwrap();
        assert!(notes.contains("not authorized to describe"), "{line}: {notes}");
    }
}
