//! Super users and ACLs match a subject in Kafka's spelling, and in that of earlier releases.

use super::certificates::issue;
use super::node::{cluster, start_all};
use super::security::{certify, client};

const FORMER: &str = "EMAIL=a@b,CN=ann";
const KAFKAS: &str = "1.2.840.113549.1.9.1=#1603614062,CN=ann";

#[test]
#[ignore = "needs openssl; run `cargo test -- --ignored`"]
fn both_spellings_allow_and_deny_at_every_broker() {
    let mut nodes = cluster::<2>();
    let dir = certify(&mut nodes);
    issue(&dir, "ann", "ca", "-subj /CN=ann/emailAddress=a@b");
    issue(&dir, "root", "ca", "-subj /CN=root#1");

    for node in &mut nodes {
        node.set("KAFKA_LISTENERS", &format!("SSL://{0}:9092,CONTROLLER://{0}:9093", node.host))
            .set("KAFKA_SSL_CLIENT_AUTH", "required")
            .set(
                "KAFKA_AUTHORIZER_CLASS_NAME",
                "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            )
            .set("KAFKA_SUPER_USERS", "User:CN=root#1")
            .set("QUIPU_COMMAND_CONFIG", &format!("{dir}/client.properties"));
    }
    start_all(&mut nodes);

    client(&dir, "ssl.keystore.location=@/root.pem");
    for (prefix, allowed, denied) in [("a", FORMER, KAFKAS), ("b", KAFKAS, FORMER)] {
        for (permission, user, name) in
            [("allow", allowed, prefix), ("deny", denied, &format!("{prefix}-no"))]
        {
            nodes[0].run(
                &format!(
                    "acl add --{permission} {user} --operation all --topic {name} --pattern \
                     prefixed"
                ),
                "",
            );
        }
    }
    for node in &nodes {
        node.wait_for("b-no", || node.run("acl list", ""));
    }

    client(&dir, "ssl.keystore.location=@/ann.pem");
    for (id, node) in nodes.iter().enumerate() {
        for prefix in ["a", "b"] {
            node.run(&format!("topic create {prefix}-{id}"), "");
            assert!(
                node.fails(&format!("topic create {prefix}-no-{id}"))
                    .to_lowercase()
                    .contains("authoriz")
            );
        }
    }
    assert!(nodes.iter().any(|node| node.log().contains(&format!("as user '{KAFKAS}'"))));
}
