//! Keystores and truststores that are changed with `kafka-configs`.

use super::certificates::{issue, sh};
use super::node::{Node, cluster, start_all};
use super::security::{broker, certify, client, refused};

const TRUSTSTORE: &str = "listener.name.ssl.ssl.truststore.location";
const KEYSTORE: &str = "listener.name.ssl.ssl.keystore.location";

/// Returns the command that runs `kafka-configs` against a node.
fn configs(node: &Node, dir: &str, arguments: &str) -> String {
    format!("kafka kafka-configs -b {} -c {dir}/client.properties {arguments}", node.host)
}

fn set(node: &Node, dir: &str, id: usize, config: &str, file: &str) -> String {
    configs(node, dir, &format!("--broker {id} --alter --add-config {config}={dir}/{file}"))
}

/// Returns a broker that requires certificates, with alice as its client.
fn mutual() -> (Node, String) {
    let ([mut node], dir) = broker("SSL");
    node.set("KAFKA_SSL_CLIENT_AUTH", "required");
    client(&dir, "ssl.keystore.location=@/alice.pem");

    (node, dir)
}

fn restart(node: &mut Node) {
    node.kill();
    node.start();
}

#[test]
#[ignore = "needs openssl; run `cargo test -- --ignored`"]
fn new_truststore_applies_at_once_and_after_a_crash() {
    let (mut node, dir) = mutual();
    node.start();
    node.wait_until_ready();

    sh(
        &dir,
        "openssl pkcs12 -export -nokeys -in other-ca.crt -passout pass:new-secret -out other.p12",
    );
    let change = set(&node, &dir, 1, TRUSTSTORE, "other.p12");
    assert!(node.fails(&change).contains("cannot be read as PKCS#12 with ssl.truststore.password"));
    node.run(&format!("{change},listener.name.ssl.ssl.truststore.password=new-secret"), "");
    refused(&node, "UnknownCA");

    restart(&mut node);
    node.wait_until_ready();
    refused(&node, "UnknownCA");

    client(&dir, "ssl.keystore.location=@/foreign.pem");
    let shown = node.run(&configs(&node, &dir, "--broker 1 --describe"), "") + &node.log();
    assert!(shown.contains("other.p12") && !shown.contains("new-secret"), "{shown}");

    let delete = format!(
        "--broker 1 --alter --delete-config {TRUSTSTORE},listener.name.ssl.ssl.truststore.password"
    );
    node.run(&configs(&node, &dir, &delete), "");
    refused(&node, "UnknownCA");
}

#[test]
#[ignore = "needs openssl; run `cargo test -- --ignored`"]
fn missing_truststore_closes_the_listener_until_it_is_back() {
    let (mut node, dir) = mutual();
    node.start();
    node.wait_until_ready();

    sh(&dir, "cp ca.crt copy.crt");
    node.run(&set(&node, &dir, 1, TRUSTSTORE, "copy.crt"), "");
    sh(&dir, "rm copy.crt");

    restart(&mut node);
    node.wait_for("listener SSL refuses all connections", || node.get("/health/ready"));
    node.fails("topic list --timeout 0.5");

    sh(&dir, "cp ca.crt copy.crt");
    node.wait_until_ready();
    node.run("topic list", "");

    // The way out if the file is gone for good.
    sh(&dir, "rm copy.crt");
    restart(node.set("QUIPU_SSL_DYNAMIC_ENABLE", "false"));
    node.wait_until_ready();
    assert!(
        node.fails(&set(&node, &dir, 1, TRUSTSTORE, "ca.crt"))
            .contains("quipu.ssl.dynamic.enable is false")
    );
    node.run(
        &configs(&node, &dir, &format!("--broker 1 --alter --delete-config {TRUSTSTORE}")),
        "",
    );
}

#[test]
#[ignore = "needs openssl; run `cargo test -- --ignored`"]
fn unusable_stores_are_refused_and_change_nothing() {
    let (mut node, dir) = mutual();
    node.start();
    node.wait_until_ready();
    issue(
        &dir,
        "elsewhere",
        "ca",
        "-subj /OU=Tests/CN=broker -addext subjectAltName=DNS:elsewhere",
    );

    for (config, file, why) in [
        (KEYSTORE, "missing.pem", "No such file"),
        (KEYSTORE, ".", "regular file"),
        (KEYSTORE, "ca.crt", "no private key"),
        (KEYSTORE, "expired.pem", "is valid only from"),
        (KEYSTORE, "second.pem", "ssl.allow.dn.changes"),
        (KEYSTORE, "elsewhere.pem", "ssl.allow.san.changes"),
        (TRUSTSTORE, "ca.key", "no authority is trusted"),
        ("ssl.truststore.location", "ca.crt", "needs the prefix"),
        ("listener.name.other.ssl.truststore.location", "ca.crt", "no such listener"),
        ("listener.name.SSL.ssl.truststore.location", "ca.crt", "in lower case"),
    ] {
        let error = node.fails(&set(&node, &dir, 1, config, file));
        assert!(error.contains(why), "{config}={file}: {error}");
    }

    let for_all = format!("--broker-defaults --alter --add-config {TRUSTSTORE}={dir}/ca.crt");
    assert!(node.fails(&configs(&node, &dir, &for_all)).contains("belongs to one broker"));
    assert!(!node.run(&configs(&node, &dir, "--broker 1 --describe"), "").contains("ssl."));
}

#[test]
#[ignore = "needs openssl; run `cargo test -- --ignored`"]
fn client_without_rights_learns_nothing_about_files() {
    let (mut node, dir) = mutual();
    node.set(
        "KAFKA_AUTHORIZER_CLASS_NAME",
        "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    )
    .start();
    node.wait_until_ready();

    let error = node.fails(&set(&node, &dir, 1, TRUSTSTORE, "missing.pem"));
    assert!(
        error.to_lowercase().contains("authorization") && !error.contains("No such file"),
        "{error}"
    );
}

#[test]
#[ignore = "needs openssl; run `cargo test -- --ignored`"]
fn cluster_moves_to_another_authority_and_meets_again_after_a_crash() {
    let mut nodes = cluster::<3>();
    let dir = certify(&mut nodes);
    for node in &mut nodes {
        node.set("KAFKA_LISTENERS", &format!("SSL://{0}:9092,CONTROLLER://{0}:9093", node.host))
            .set("QUIPU_COMMAND_CONFIG", &format!("{dir}/client.properties"));
    }
    let names: String = nodes.iter().map(|node| format!(",IP:{}", node.host)).collect();
    issue(
        &dir,
        "moved",
        "other-ca",
        &format!("-subj /OU=Tests/CN=broker -addext subjectAltName=DNS:broker{names}"),
    );
    sh(&dir, "cat ca.crt other-ca.crt >both.crt");
    client(&dir, "ssl.truststore.location=@/both.crt");
    start_all(&mut nodes);
    nodes[0].run("topic create t --replication-factor 3 --config min.insync.replicas=3", "");

    let too_early = nodes[1].fails(&set(&nodes[1], &dir, 1, KEYSTORE, "moved.pem"));
    assert!(too_early.contains("Add a new authority to all truststores first"), "{too_early}");

    for (config, file) in
        [(TRUSTSTORE, "both.crt"), (KEYSTORE, "moved.pem"), (TRUSTSTORE, "other-ca.crt")]
    {
        for (id, node) in nodes.iter().enumerate() {
            node.run(&set(node, &dir, id, config, file), "");

            let describe = configs(node, &dir, &format!("--broker {id} --describe"));
            node.wait_for(file, || node.run(&describe, ""));
        }
    }

    // Its static stores would not get this node back in.
    client(&dir, "ssl.truststore.location=@/other-ca.crt");
    restart(&mut nodes[2]);
    nodes[2].wait_until_ready();
    nodes[2].run("produce t", "x\n");
}
