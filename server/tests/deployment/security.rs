//! TLS and SASL: who gets in, rotation of certificates, and securing a running cluster.

use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::Command;

use super::node::{Node, cluster, start_all};

const SASL: &str =
    "sasl.mechanism=PLAIN\nsasl.jaas.config=PlainLoginModule required username=bob password=";

/// Makes certificates for these nodes, and gives each the one named `broker`. Returns their
/// directory.
pub(crate) fn certify(nodes: &mut [Node]) -> String {
    let dir = nodes[0].dir.join("tls").display().to_string();
    let mut script =
        Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/clients/make-certificates"));
    let made = script.arg(&dir).args(nodes.iter().map(|node| &node.host)).output().unwrap();
    assert!(made.status.success(), "{made:?}");
    for node in nodes {
        node.set("KAFKA_SSL_KEYSTORE_LOCATION", &format!("{dir}/broker.p12"))
            .set("KAFKA_SSL_KEYSTORE_PASSWORD", "store-secret")
            .set("KAFKA_SSL_TRUSTSTORE_LOCATION", &format!("{dir}/ca.crt"));
    }
    dir
}

/// Returns a single broker with this protocol that does not run yet, and the directory of the
/// certificates.
pub(crate) fn broker(protocol: &str) -> ([Node; 1], String) {
    let mut nodes = [Node::new(1)];
    let dir = certify(&mut nodes);
    let [node] = &mut nodes;
    node.set("KAFKA_LISTENERS", &format!("{protocol}://{}:9092", node.host))
        .set("KAFKA_SASL_ENABLED_MECHANISMS", "PLAIN")
        .set(
            &format!("KAFKA_LISTENER_NAME_{protocol}_PLAIN_SASL_JAAS_CONFIG"),
            "PlainLoginModule required user_bob=bobs-secret;",
        )
        .set("QUIPU_COMMAND_CONFIG", &format!("{dir}/client.properties"));
    (nodes, dir)
}

/// Writes the settings of the commands. `@` stands for the directory of the certificates.
pub(crate) fn client(dir: &str, more: &str) {
    let text = format!("security.protocol=SSL\nssl.truststore.location=@/ca.crt\n{more}");
    fs::write(format!("{dir}/client.properties"), text.replace('@', dir)).unwrap();
}

/// Checks that a command fails, until it has had the time to learn this reason.
pub(crate) fn refused(node: &Node, why: &str) {
    node.wait_for(why, || node.fails("topic list --timeout 0.5"));
}

#[test]
#[ignore = "needs openssl; run `cargo test -- --ignored`"]
fn only_valid_certificates_get_in() {
    let (mut nodes, dir) = broker("SSL");
    nodes[0]
        .set("KAFKA_SSL_CLIENT_AUTH", "required")
        .set("QUIPU_SSL_CRL_LOCATION", &format!("{dir}/crl.pem"));
    nodes[0].set("KAFKA_SSL_PRINCIPAL_MAPPING_RULES", "RULE:^CN=(a.*),OU=Tests$/$1/U");
    nodes[0].set("KAFKA_LISTENER_NAME_SLL_SSL_CLIENT_AUTH", "none");
    start_all(&mut nodes);
    let [node] = &nodes;
    for (version, key) in [("TLSv1.2", "alice.pem"), ("TLSv1.3", "alice.p12")] {
        client(
            &dir,
            &format!(
                "ssl.enabled.protocols={version}\nssl.keystore.location=@/{key}\n\
                 ssl.keystore.password=store-secret"
            ),
        );
        let records = format!("{}\n", "x".repeat(900_000)).repeat(3);
        node.run(&format!("produce {version}"), &records);
        assert!(node.run(&format!("consume {version} --exit-at-end"), "") == records);
    }
    let log = node.wait_for("as user 'ALICE'", || node.log());
    let unused = "listener.name.sll.ssl.client.auth, listener.name.ssl.plain.sasl.jaas.config, \
                  sasl.enabled.mechanisms\"";
    assert!(log.lines().any(|line| line.contains("WARN") && line.contains(unused)), "{log}");
    for (settings, why) in [
        ("", "CertificateRequired"),
        ("ssl.keystore.location=@/expired.pem", "CertificateExpired"),
        ("ssl.keystore.location=@/revoked.pem", "CertificateRevoked"),
        ("ssl.keystore.location=@/foreign.pem", "UnknownCA"),
        ("ssl.keystore.location=@/second.pem", "the broker closed the connection"),
        ("security.protocol=PLAINTEXT", "closed the connection (does this listener want TLS"),
    ] {
        client(&dir, settings);
        refused(node, why);
    }
}

#[test]
#[ignore = "needs openssl; run `cargo test -- --ignored`"]
fn certificate_is_replaced_without_a_restart() {
    let (mut nodes, dir) = broker("SSL");
    start_all(&mut nodes);
    let [node] = &nodes;
    let keystore = format!("{dir}/broker.p12");
    client(&dir, "");
    fs::write(&keystore, [0xfe, 0xed, 0xfe, 0xed]).unwrap();
    node.wait_for("this JKS file is damaged", || node.log());
    node.run("topic list", "");
    let rotate = |name: &str, times: usize| {
        fs::rename(format!("{dir}/{name}"), &keystore).unwrap();
        node.wait_for(&times.to_string(), || {
            node.log().matches("loaded the changed").count().to_string()
        });
    };
    rotate("alice.pem", 1);
    refused(node, "not valid for name");
    client(&dir, "ssl.endpoint.identification.algorithm=");
    node.run("topic list", "");
    rotate("foreign.pem", 2);
    refused(node, "UnknownIssuer");
    rotate("moved.pem", 3);
    client(&dir, "ssl.truststore.location=@/other-ca.crt");
    node.run("topic list", "");
}

#[test]
#[ignore = "needs openssl; run `cargo test -- --ignored`"]
fn password_is_needed_and_no_secret_is_shown() {
    let (mut nodes, dir) = broker("SASL_SSL");
    let inline =
        |name: &str| fs::read_to_string(format!("{dir}/{name}")).unwrap().replace('\n', " ");
    nodes[0]
        .set("KAFKA_SSL_KEYSTORE_LOCATION", "")
        .set("KAFKA_SSL_KEYSTORE_KEY", &inline("encrypted.key"));
    nodes[0].set("KAFKA_SSL_KEYSTORE_CERTIFICATE_CHAIN", &inline("broker.crt"));
    assert!(nodes[0].fails("serve").contains("cannot be read with ssl.key.password"));
    nodes[0].set("KAFKA_SSL_KEY_PASSWORD", "store-secret").set("QUIPU_LOG_LEVEL", "trace");
    start_all(&mut nodes);
    let [node] = &nodes;
    client(&dir, &format!("security.protocol=SASL_SSL\n{SASL}wrong-secret;"));
    refused(node, "Invalid username or password");
    refused(node, "check the user and the password");
    client(&dir, "");
    refused(node, "the broker closed the connection");
    client(&dir, &format!("security.protocol=SASL_SSL\n{SASL}bobs-secret;"));
    node.run("topic create t", "");
    node.run("doctor", "");
    let describe = format!(
        "kafka kafka-configs -b {} -c {dir}/client.properties --describe --all --broker 1",
        node.host
    );
    let shown = [
        node.run(&describe, ""),
        node.wait_for("as user 'bob'", || node.log()),
        node.get("/metrics"),
    ]
    .concat();
    assert!(
        shown.contains("ssl.key.password=null") && !shown.contains("logins_failed_total 0"),
        "{shown}"
    );
    assert!(!shown.contains("-secret") && !shown.contains("PRIVATE KEY"), "{shown}");
}

#[test]
#[ignore = "needs openssl; run `cargo test -- --ignored`"]
fn requests_behind_a_login_are_answered_only_if_it_succeeds() {
    let (mut nodes, _) = broker("SASL_PLAINTEXT");
    start_all(&mut nodes);
    let frame = |bytes: &[u8]| [&(bytes.len() as u32).to_be_bytes(), bytes].concat();
    let handshake = frame(b"\0\x11\0\0\0\0\0\x01\0\0\0\x05PLAIN");
    let metadata = frame(b"\0\x03\0\0MARK\0\0\0\0\0\0");
    for (login, is_answered) in [
        ([&handshake[..], &frame(b"\0bob\0bobs-secret")].concat(), true),
        ([&handshake[..], &frame(b"\0bob\0bobs-secre")].concat(), false),
        ([&handshake[..], &frame(b"\0eve\0")].concat(), false),
        (Vec::new(), false),
        (vec![1, 0, 0, 0], false),
    ] {
        let mut stream = TcpStream::connect((nodes[0].host.as_str(), 9092)).unwrap();
        // The empty frame at the end makes the broker close the connection in any case.
        stream.write_all(&[&login[..], &metadata, &frame(b"")].concat()).unwrap();
        let mut answers = Vec::new();
        let _ = stream.read_to_end(&mut answers);
        assert_eq!(answers.windows(4).any(|bytes| bytes == b"MARK"), is_answered, "{login:?}");
    }
}

#[test]
#[ignore = "needs openssl; run `cargo test -- --ignored`"]
fn cluster_is_secured_by_rolling_restarts_and_then_refuses_strangers() {
    let mut nodes = cluster::<3>();
    let dir = certify(&mut nodes);
    nodes[2].set("KAFKA_SSL_KEYSTORE_LOCATION", &format!("{dir}/second.p12"));
    start_all(&mut nodes);
    nodes[0].run("topic create t --replication-factor 3 --config min.insync.replicas=3", "");
    for mode in ["allow", "prefer", "require"] {
        for node in &mut nodes {
            node.kill();
            node.set("QUIPU_PEER_TLS", mode)
                .set("KAFKA_SUPER_USERS", "User:CN=broker,OU=Tests;User:CN=second,OU=Tests");
            // At other levels, the log names only one refusal a minute.
            node.set("QUIPU_LOG_LEVEL", "debug").start();
            node.wait_until_ready();
            node.run("produce t", "x\n");
        }
    }
    assert_eq!(nodes[0].run("consume t --exit-at-end", ""), "x\n".repeat(9));
    for (node, mode, why) in [
        (&nodes[0], "require", "add User:CN=alice,OU=Tests to super.users"),
        (&nodes[2], "off", "it does not use TLS"),
    ] {
        let mut stranger = Node::new(7);
        stranger
            .set("KAFKA_CONTROLLER_QUORUM_VOTERS", &format!("0@{}:9093", node.host))
            .set("QUIPU_PEER_TLS", mode);
        stranger.set("KAFKA_SSL_KEYSTORE_LOCATION", &format!("{dir}/alice.pem"));
        stranger.set("KAFKA_SSL_TRUSTSTORE_LOCATION", &format!("{dir}/ca.crt")).start();
        node.wait_for(why, || node.log());
        assert!(!stranger.get("/health/ready").contains("200 OK"));
    }
}
