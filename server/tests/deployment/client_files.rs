//! The file of `--command-config`: the cluster that it names, and its logins.

use std::fs;

use super::authorization::broker_with_plain_users;
use super::node::{Node, start_all};

#[test]
fn file_never_leads_to_another_cluster() {
    let mut nodes = [Node::new(1), Node::new(1)];
    start_all(&mut nodes);
    let [local, staging] = &nodes;
    nodes.iter().for_each(|node| drop(node.run("topic create orders", "")));

    let file = staging.dir.join("staging.properties");
    fs::write(&file, format!("bootstrap.servers=PLAINTEXT://{}:9092\n", staging.host)).unwrap();
    let delete = format!("topic delete orders --command-config {}", file.display());

    let refused = local.output(&delete, "");
    let reason = String::from_utf8(refused.stderr).unwrap();
    assert!(refused.status.code() == Some(2) && reason.contains("QUIPU_BOOTSTRAP"), "{reason}");

    let mut without_variable = std::process::Command::new(env!("CARGO_BIN_EXE_quipu"));
    let deleted = without_variable.env_clear().args(delete.split(' ')).output().unwrap();
    assert!(deleted.status.success(), "{deleted:?}");
    assert!(!staging.run("topic list", "").contains("orders"));

    let list = format!("topic list -b {} --command-config {}", local.host, file.display());
    assert!(staging.run(&list, "").contains("orders"));
}

#[test]
fn login_errors_name_their_cause() {
    let node = broker_with_plain_users();
    let file = node.dir.join("client.properties");
    let write = |lines: &[&str]| fs::write(&file, lines.join("\n")).unwrap();
    let protocol = "security.protocol=sasl_plaintext";
    let mechanism = "sasl.mechanisms=PLAIN";
    let user = "sasl.username=root";

    write(&[protocol, mechanism, user, "sasl.password=root-secret"]);
    node.run("topic create orders", "");

    write(&[protocol, mechanism, user, "sasl.password=wrong"]);
    let script =
        format!("kafka kafka-topics --create --topic t -b {} -c {}", node.host, file.display());
    for line in ["produce orders", "doctor", &script] {
        let printed = node.fails(line);
        assert!(printed.contains("check the user and the password"), "{line}: {printed}");
        for blame in ["trying again", "--bootstrap", "Another service"] {
            assert!(!printed.contains(blame), "{line}: {printed}");
        }
    }

    write(&[protocol, "sasl.mechanisms=SCRAM-SHA-256", user, "sasl.password=root-secret"]);
    let printed = node.fails("topic list");
    assert!(printed.contains("sasl.mechanism is wrong") && !printed.contains("ssl."), "{printed}");

    write(&[protocol, user, "sasl.password=root-secret"]);
    let printed = String::from_utf8(node.output("topic list", "").stderr).unwrap();
    assert!(printed.contains("sasl.mechanism is not set"), "{printed}");

    write(&[mechanism, user, "sasl.password=root-secret"]);
    let printed = node.fails("topic list --timeout 0.2");
    assert!(printed.contains("has no effect: security.protocol is PLAINTEXT"), "{printed}");
}

#[test]
fn misspelt_servers_never_lead_to_the_default_cluster() {
    let node = Node::new(1);
    let file = node.dir.join("client.properties");
    let quipu = || std::process::Command::new(env!("CARGO_BIN_EXE_quipu"));
    let refusal = |command: &mut std::process::Command| {
        let output = command.output().unwrap();
        assert_eq!(output.status.code(), Some(2), "{output:?}");
        String::from_utf8(output.stderr).unwrap()
    };

    for name in ["bootstrap.server", "BOOTSTRAP_SERVERS", "spring.kafka.bootstrap-servers"] {
        fs::write(&file, format!("{name}={}:9092\n", node.host)).unwrap();
        let said =
            refusal(quipu().env_clear().args(["topic", "list", "--command-config"]).arg(&file));
        assert!(said.contains(&format!("has {name}, but not bootstrap.servers")), "{said}");
    }

    let said = refusal(
        quipu().env_clear().env("QUIPU_BOOTSTRAP_SERVERS", &node.host).args(["topic", "list"]),
    );
    assert!(said.contains("but not QUIPU_BOOTSTRAP"), "{said}");
}
