//! Users, ACLs and quotas through the command line, on brokers that are killed.

use std::fs;

use super::node::{Node, cluster, start_all};

/// Requires SCRAM and ACLs. All commands of a node read the file that [`log_in`] writes.
fn secure(node: &mut Node) {
    node.set("QUIPU_COMMAND_CONFIG", &node.dir.join("client.properties").display().to_string())
        .set(
            "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP",
            "PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
        )
        .set("QUIPU_PEER_TLS", "off")
        .set("KAFKA_SASL_ENABLED_MECHANISMS", "SCRAM-SHA-512")
        .set(
            "KAFKA_AUTHORIZER_CLASS_NAME",
            "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        )
        .set("KAFKA_SUPER_USERS", "User:root");
}

/// Returns a running broker with ACLs, and the users `root` and `ann` of PLAIN. Unlike SCRAM, that
/// takes no time in a debug build.
pub(crate) fn broker_with_plain_users() -> Node {
    let users = "PlainLoginModule required user_root=root-secret user_ann=ann-secret;";
    let mut node = Node::new(1);
    secure(&mut node);
    node.set("KAFKA_SASL_ENABLED_MECHANISMS", "PLAIN").set("KAFKA_SASL_JAAS_CONFIG", users);

    node.start();
    node.wait_until_ready();
    node
}

fn log_in(node: &Node, user: &str) {
    let jaas = format!("ScramLoginModule required username={user} password={user}-secret;");
    let text = format!(
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-512\nsasl.jaas.config={jaas}"
    );
    fs::write(node.dir.join("client.properties"), text).unwrap();
}

#[test]
fn users_acls_and_quotas_survive_the_death_of_all_brokers() {
    let mut nodes = cluster::<3>();
    for node in &mut nodes {
        secure(node);
        node.set(
            "QUIPU_SCRAM_INITIAL_USERS",
            "SCRAM-SHA-512=[name=root,password=root-secret];SCRAM-SHA-512=[name=old,password=x]",
        );
        node.set("KAFKA_METADATA_LOG_MAX_RECORD_BYTES_BETWEEN_SNAPSHOTS", "500");
        log_in(node, "root");
    }
    start_all(&mut nodes);
    nodes[0].run("user set ann", "ann-secret\n");
    for (at, line) in [
        "user delete old",
        "topic create ann-1",
        "topic create hidden",
        "acl add --allow ann --allow-host 127.0.0.0/8 --producer --consumer --topic ann- --group \
         ann- --pattern prefixed",
        "quota set --user ann producer_byte_rate=9000000",
    ]
    .into_iter()
    .enumerate()
    {
        nodes[at % 3].run(line, "");
    }
    let before: String = nodes.iter().map(Node::log).collect();
    assert!(
        before.contains(
            "ACL [Allow 'User:ann' at '127.0.0.0/8' to Read Group 'ann-' (Prefixed)] created by"
        ),
        "{before}"
    );
    nodes.iter_mut().for_each(Node::kill);
    start_all(&mut nodes);
    let [root, ann, _] = &nodes;
    log_in(ann, "ann");
    ann.run("produce ann-1", "hello\n");
    assert_eq!(
        ann.run("consume ann-1 --group ann-g --from-beginning --exit-at-end", ""),
        "hello\n"
    );
    assert!(
        !ann.run("topic list", "").contains("hidden") && !root.run("user list", "").contains("old")
    );
    assert!(root.run("quota list --format json", "").contains("9000000"));
    for (line, why) in [
        ("consume hidden", "TOPIC_AUTHORIZATION_FAILED"),
        ("acl add --allow ann --cluster", "allows Alter on the Cluster"),
    ] {
        assert!(ann.fails(line).contains(why), "{}", ann.fails(line));
    }
    root.run("acl remove --topic ann-1 --pattern match", "");
    ann.wait_for("false", || ann.run("topic list", "").contains("ann-1").to_string());
    assert!(
        !before.contains("-secret") && nodes.iter().all(|node| !node.log().contains("-secret"))
    );
}

#[test]
fn kafkas_scripts_set_up_users_acls_and_quotas() {
    let mut nodes = [Node::new(1)];
    secure(&mut nodes[0]);
    let dir = nodes[0].dir.display().to_string();
    fs::write(format!("{dir}/server.properties"), format!("log.dirs={dir}/data")).unwrap();
    nodes[0].run(
        &format!(
            "kafka kafka-storage format -c {dir}/server.properties -S \
             SCRAM-SHA-512=[name=root,password=root-secret]"
        ),
        "",
    );
    assert!(!fs::read_to_string(format!("{dir}/data/initial-users")).unwrap().contains("-secret"));
    start_all(&mut nodes);
    let [node] = &nodes;
    log_in(node, "root");
    let script = |line: &str| {
        node.run(&format!("kafka kafka-{line} -b {} -c {dir}/client.properties", node.host), "")
    };
    script(
        "configs --alter --user ann --add-config \
         SCRAM-SHA-512=[iterations=5000,password=ann-secret]",
    );
    assert_eq!(
        script("configs --describe --user ann"),
        "SCRAM credential configs for user-principal 'ann' are SCRAM-SHA-512=iterations=5000\n"
    );
    script(
        "configs --alter --entity-type users --entity-default --entity-type clients --entity-name \
         c --add-config consumer_byte_rate=5",
    );
    let described = script("configs --describe --entity-type users --entity-type clients");
    assert_eq!(
        described,
        "Quota configs for the default user-principal, client-id 'c' are consumer_byte_rate=5.0\n"
    );
    script(
        "acls --add --allow-principal User:ann --operation Create --operation DescribeConfigs \
         --cluster",
    );
    script(
        "acls --remove --force --allow-principal User:ann --operation DescribeConfigs --cluster",
    );
    assert!(script("acls --list").ends_with(
        ":\n\t(principal=User:ann, host=*, operation=CREATE, permissionType=ALLOW)\n\n"
    ));
    for (line, why) in [
        ("acl add --topic t", "name a user"),
        ("acl add --allow a --group g --operation write", "has only the operations"),
        ("acl add --allow a --topic t --allow-host 10.0.0.0/40", "is no network"),
        ("acl remove --allow ann", "name a resource"),
        ("quota set --ip ::1 producer_byte_rate=1", "it can have connection_creation_rate"),
        ("quota set --user a producer_byte_rate=0", "greater than 0"),
        ("user set bob", "the password is empty"),
    ] {
        assert!(node.fails(line).contains(why), "{}", node.fails(line));
    }
    log_in(node, "ann");
    script("topics --create --topic t");
}
