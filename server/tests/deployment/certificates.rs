//! Revocation lists, the names of hosts, and certificates of a node that cannot be used.

use std::process::Command;

use super::node::{cluster, start_all};
use super::security::{broker, certify, client, refused};

const AUTHORITY: &str = "openssl ca -config ca.cnf -cert ca.crt -keyfile ca.key";

pub(crate) fn sh(dir: &str, script: &str) {
    let output = Command::new("sh").args(["-ec", script]).current_dir(dir).output().unwrap();
    assert!(output.status.success(), "{output:?}");
}

/// Writes `NAME.pem`, with a key, its certificate, and the certificate of the issuer.
pub(crate) fn issue(dir: &str, name: &str, by: &str, options: &str) {
    let request = "openssl req -x509 -newkey ed25519 -nodes";

    sh(
        dir,
        &format!(
            "{request} -CA {by}.crt -CAkey {by}.key -keyout {name}.key -out {name}.crt {options}"
        ),
    );
    sh(dir, &format!("cat {name}.key {name}.crt {by}.crt >{name}.pem"));
}

#[test]
#[ignore = "needs openssl; run `cargo test -- --ignored`"]
fn every_revocation_list_counts_also_for_issuers() {
    let (mut nodes, dir) = broker("SSL");
    issue(&dir, "team", "ca", "-subj /CN=team");
    issue(&dir, "member", "team", "-subj /CN=member");
    nodes[0]
        .set("KAFKA_SSL_CLIENT_AUTH", "required")
        .set("QUIPU_SSL_CRL_LOCATION", &format!("{dir}/crl.pem"));
    start_all(&mut nodes);

    let [node] = &nodes;
    client(&dir, "ssl.keystore.location=@/member.pem");
    node.run("topic list", "");

    // Without a number, the second list is of version 1.
    sh(
        &dir,
        &format!(
            "sed -i /crlnumber/d ca.cnf; {AUTHORITY} -revoke team.crt; {AUTHORITY} -gencrl \
             >>crl.pem"
        ),
    );
    node.wait_for("loaded the changed", || node.log());
    refused(node, "CertificateRevoked");

    client(&dir, "ssl.keystore.location=@/alice.pem");
    node.run("topic list", "");
}

#[test]
#[ignore = "needs openssl; run `cargo test -- --ignored`"]
fn expired_certificate_shows_in_the_log_health_and_metrics() {
    let ([mut node], dir) = broker("SSL");
    sh(&dir, "mv expired.pem broker.p12");
    node.start();

    node.wait_for("the certificate of listener SSL expired on", || node.log());
    node.wait_for("the certificate of listener SSL expired on", || node.get("/health/ready"));
    assert!(node.fails("ready").contains("expired on"));
    node.wait_for("quipu_certificate_days_left{listener=\"SSL\"} -", || node.get("/metrics"));

    sh(&dir, "mv second.pem broker.p12");
    node.wait_until_ready();
    node.wait_for("quipu_certificate_days_left{listener=\"SSL\"} 1.9", || node.get("/metrics"));
}

#[test]
#[ignore = "needs openssl; run `cargo test -- --ignored`"]
fn node_does_not_start_with_a_certificate_that_others_would_refuse() {
    let mut nodes = cluster::<2>();
    let dir = certify(&mut nodes);
    issue(&dir, "nameless", "ca", "-subj /");
    issue(&dir, "server", "ca", "-subj /CN=a -addext extendedKeyUsage=serverAuth");
    sh(&dir, "cat alice.key broker.crt >mismatched.pem");

    for (file, why) in [
        ("nameless.pem", "needs a subject"),
        ("server.pem", "clientAuth"),
        ("mismatched.pem", "no certificate that belongs to its key"),
        ("ca.crt", "no private key"),
    ] {
        nodes[0]
            .set("QUIPU_PEER_TLS", "require")
            .set("KAFKA_SSL_KEYSTORE_LOCATION", &format!("{dir}/{file}"));

        let error = nodes[0].fails("serve");
        assert!(error.contains(why), "{error}");
    }
}

#[test]
#[ignore = "needs openssl; run `cargo test -- --ignored`"]
fn common_name_is_the_host_only_without_dns_names_and_constraints() {
    let ([mut node], dir) = broker("SSL");
    issue(
        &dir,
        "limited",
        "ca",
        "-subj /CN=limited -addext 'nameConstraints=permitted;DNS:shop.test'",
    );
    client(&dir, "");
    node.set("KAFKA_LISTENERS", "SSL://localhost:0")
        .set("KAFKA_SSL_KEYSTORE_LOCATION", &format!("{dir}/own.pem"));

    for (by, options, is_accepted) in [
        ("ca", "-subj /CN=localhost", true),
        ("ca", "-subj /CN=other", false),
        ("ca", "-subj /CN=localhost -addext subjectAltName=DNS:other", false),
        ("limited", "-subj /CN=localhost", false),
    ] {
        issue(&dir, "own", by, options);
        node.start();

        let banner = node.wait_for("localhost:", || node.banner());
        let port: String = banner
            .split("localhost:")
            .nth(1)
            .unwrap()
            .chars()
            .take_while(char::is_ascii_digit)
            .collect();
        node.set("QUIPU_BOOTSTRAP", &format!("localhost:{port}"));

        if is_accepted {
            node.run("topic list", "");
        } else {
            refused(&node, "not valid for name");
        }
        node.kill();
    }
}

#[test]
#[ignore = "needs openssl; run `cargo test -- --ignored`"]
fn unusable_replacement_is_a_warning_in_health() {
    let (mut nodes, dir) = broker("SSL");
    start_all(&mut nodes);
    let [node] = &nodes;

    sh(&dir, "mv ca.key broker.p12");
    let health =
        node.wait_for("no certificate that belongs to its key", || node.get("/health/ready"));
    assert!(
        health.contains("200 OK") && health.contains("\"warnings\":[\"the old certificates"),
        "{health}"
    );

    sh(&dir, "mv expired.pem broker.p12");
    assert!(node.wait_for("is valid only from", || node.get("/health/ready")).contains("200 OK"));
    client(&dir, "");
    node.run("topic list", "");

    sh(&dir, "mv second.pem broker.p12");
    node.wait_for("\"reasons\":[]}", || node.get("/health/ready"));
}

#[test]
#[ignore = "needs openssl; run `cargo test -- --ignored`"]
fn http_endpoint_has_tls_and_asks_for_a_certificate() {
    let ([mut node], dir) = broker("SSL");
    node.set("QUIPU_HTTP_TLS", "true")
        .set("KAFKA_LISTENER_NAME_HTTP_SSL_CLIENT_AUTH", "required")
        .start();

    let get = |path: &str, options: &str| {
        let client =
            format!("openssl s_client -quiet -verify_return_error -CAfile ca.crt {options}");
        let script =
            format!("printf 'GET {path} HTTP/1.0\\r\\n\\r\\n' | {client} {}:9404", node.host);
        let output = Command::new("sh").args(["-c", &script]).current_dir(&dir).output().unwrap();

        String::from_utf8(output.stdout).unwrap()
    };

    node.wait_for("200 OK", || get("/health/ready", "-cert alice.pem"));
    node.wait_for("quipu_certificate_days_left{listener=\"http\"}", || {
        get("/metrics", "-cert alice.pem")
    });
    for refused in [get("/metrics", ""), get("/metrics", "-cert foreign.pem"), node.get("/metrics")]
    {
        assert_eq!(refused, "");
    }
    assert!(node.run("ready", "").contains("\"reasons\":[]"));
}

#[test]
#[ignore = "needs openssl; run `cargo test -- --ignored`"]
fn health_check_finds_out_whether_the_endpoint_has_tls() {
    for has_tls in ["true", "false"] {
        let ([mut node], _dir) = broker("SSL");
        assert!(node.fails("ready").contains("does not answer"));
        node.set("QUIPU_HTTP_TLS", has_tls).start();

        for guess in ["true", "false"] {
            node.set("QUIPU_HTTP_TLS", guess);
            node.wait_for("true", || node.output("ready", "").status.success().to_string());
        }
    }
}
