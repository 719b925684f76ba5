//! Brokers with logins and an authorizer, for the super user `admin` and the user `operator`.

use std::fs;

use quipu_end_to_end::kafka::until;
use quipu_end_to_end::manual_cluster::{ManualCluster, PATIENCE, Told};

const SECURITY: [&str; 5] = [
    "--set=authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "--set=super.users=User:admin",
    "--set=quipu.peer.tls=off",
    "--set=sasl.enabled.mechanisms=PLAIN",
    "--set=sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \
     user_admin=\"secret\" user_operator=\"secret\";",
];

/// Starts a secured broker, and waits until broker 1 answers.
pub(crate) fn start(cluster: &mut ManualCluster, id: i32, flags: &[&str]) {
    let listener = format!("SASL_PLAINTEXT://{}", cluster.address(id));
    cluster.start(id, &[&["--listen", &listener], flags, &SECURITY].concat());

    until("a login works", PATIENCE, || as_user(cluster, "admin", &["topic", "list"]).code == 0);
}

/// Returns the configs with which a client logs in.
pub(crate) fn login(user: &str) -> [(&str, &str); 4] {
    [
        ("security.protocol", "SASL_PLAINTEXT"),
        ("sasl.mechanism", "PLAIN"),
        ("sasl.username", user),
        ("sasl.password", "secret"),
    ]
}

/// Runs `quipu` against broker 1 with the login of a user.
pub(crate) fn as_user(cluster: &ManualCluster, user: &str, words: &[&str]) -> Told {
    let file = cluster.home(1).with_file_name(format!("{user}.properties"));
    let lines = login(user).map(|(name, value)| format!("{name}={value}\n"));
    fs::write(&file, lines.concat()).expect("a file can be written");

    cluster.quipu(&[1], &[words, &["--command-config", &file.to_string_lossy()]].concat())
}
