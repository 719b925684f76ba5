//! Where secrets may come from, who can read the data, and how names from clients are printed.

use std::fs;
use std::process::Command;

use super::node::{Node, start_all};
use super::security::{broker, client};

#[test]
#[ignore = "needs openssl; run `cargo test -- --ignored`"]
fn command_line_reads_config_providers_and_the_jaas_file() {
    let (mut nodes, dir) = broker("SASL_PLAINTEXT");
    nodes[0]
        .set("PASSWORD", "bobs-secret")
        .set("KAFKA_OPTS", &format!("-Djava.security.auth.login.config={dir}/jaas"));
    start_all(&mut nodes);

    let [node] = &nodes;
    let sasl = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN";
    let entry = "PlainLoginModule required username=bob password";

    client(
        &dir,
        &format!("{sasl}\nconfig.providers=env\nsasl.jaas.config={entry}=${{env:PASSWORD}};"),
    );
    node.run("topic list", "");
    node.run(&format!("kafka kafka-topics --list -b {} -c {dir}/client.properties", node.host), "");

    fs::write(format!("{dir}/jaas"), format!("KafkaClient {{ {entry}=bobs-secret; }};")).unwrap();
    client(&dir, sasl);
    node.run("topic list", "");
}

#[test]
fn data_is_closed_to_other_users() {
    let mut nodes = [Node::new(1)];
    start_all(&mut nodes);
    nodes[0].run("produce t", "x\n");
    nodes[0].kill();

    let open = Command::new("find")
        .arg(nodes[0].dir.join("data"))
        .args(["-perm", "/007"])
        .output()
        .unwrap();
    assert!(open.status.success() && open.stdout.is_empty(), "{open:?}");
}

#[test]
fn open_metadata_log_is_closed_at_the_start() {
    let mut nodes = [Node::new(1)];
    start_all(&mut nodes);
    nodes[0].kill();

    let data = nodes[0].dir.join("data");
    assert!(Command::new("chmod").args(["-R", "o=rX"]).arg(&data).status().unwrap().success());
    start_all(&mut nodes);

    let open = Command::new("find").arg(&data).args(["-perm", "/007"]).output().unwrap();
    let open = String::from_utf8(open.stdout).unwrap();
    assert!(!open.is_empty() && !open.contains("__cluster_metadata"), "{open}");
}

#[test]
fn control_characters_in_names_are_escaped() {
    const NAME: &str = "a\nrow\x1b[2J\u{9b}";

    let mut nodes = [Node::new(1)];
    start_all(&mut nodes);
    let [node] = &nodes;
    node.run("produce t", "x\n");
    node.run(&format!("consume t --group {NAME} --exit-at-end"), "");

    let script = format!("kafka kafka-consumer-groups -b {}", node.host);
    let mut outputs = Vec::new();
    for command in [
        "group list".to_owned(),
        "group list --format json".to_owned(),
        format!("group describe {NAME}"),
        format!("{script} --list"),
        format!("{script} --describe --all-groups"),
        format!("{script} --describe --group no{NAME}"),
        format!("{script} --delete --group {NAME}"),
        format!(
            "kafka kafka-configs -b {} --alter --user {NAME} --add-config producer_byte_rate=5",
            node.host
        ),
    ] {
        outputs.push((node.run(&command, ""), command));
    }
    for command in [format!("group describe no{NAME}"), format!("topic describe {NAME}")] {
        outputs.push((node.fails(&command), command));
    }

    for (shown, command) in outputs {
        assert!(
            shown.contains("a\\nrow") && !shown.contains(['\x1b', '\u{9b}']),
            "{command}: {shown:?}"
        );
    }
}
