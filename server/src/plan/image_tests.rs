//! Tests of the environments that compose files give Kafka's images.

use super::{Draft, Plan};
use crate::cli::ServeArgs;

fn draft(variables: &str) -> Result<Draft, Vec<super::error::PlanError>> {
    let pairs = variables.split_whitespace().map(|pair| pair.split_once('=').unwrap());
    Draft::read(&ServeArgs::default(), pairs.map(|(name, value)| (name.into(), value.into())))
}

fn plan(variables: &str) -> Plan {
    let draft = draft(variables).unwrap();
    assert_eq!(draft.warnings, [""; 0]);
    draft.plan(None).unwrap()
}

fn refused(variables: &str) -> String {
    draft(variables)
        .and_then(|draft| draft.plan(None))
        .map_err(quipu_cli::settings::error::messages)
        .unwrap_err()
        .join("\n")
}

fn listeners(plan: &Plan) -> Vec<String> {
    plan.listeners
        .iter()
        .map(|listener| format!("{} as {}", listener.listen, listener.advertised))
        .collect()
}

#[test]
fn bitnamis_variables_form_a_cluster() {
    let plan = plan(
        "KAFKA_ENABLE_KRAFT=yes ALLOW_PLAINTEXT_LISTENER=yes KAFKA_KRAFT_CLUSTER_ID=shop
         KAFKA_CFG_NODE_ID=0
         KAFKA_NODE_ID=9 KAFKA_CFG_PROCESS_ROLES=broker,controller
         KAFKA_CFG_CONTROLLER_LISTENER_NAMES=CONTROLLER
         KAFKA_CFG_CONTROLLER_QUORUM_VOTERS=0@a:9093,1@b:9093,2@c:9093 KAFKA_CFG_NUM_PARTITIONS=
         KAFKA_CFG_LISTENERS=PLAINTEXT://:9092,CONTROLLER://0.0.0.0:9093,EXTERNAL://:9094
         KAFKA_CFG_ADVERTISED_LISTENERS=PLAINTEXT://a:9092,EXTERNAL://127.0.0.1:9095
         KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=CONTROLLER:PLAINTEXT,EXTERNAL:PLAINTEXT",
    );
    assert_eq!(listeners(&plan), ["0.0.0.0:9092 as a:9092", "0.0.0.0:9094 as 127.0.0.1:9095"]);
    assert_eq!((plan.config.node_id.0, plan.config.voters.len()), (0, 3));
    assert_eq!(plan.config.cluster.id.as_deref(), Some("shop"));
    assert_eq!(plan.peer_listen.unwrap().to_string(), "0.0.0.0:9093");
}

#[test]
fn broker_without_a_vote_is_reached_at_its_inter_broker_host() {
    let plan = plan(
        "KAFKA_NODE_ID=4 KAFKA_PROCESS_ROLES=broker KAFKA_CONTROLLER_QUORUM_VOTERS=1@a:9093
         KAFKA_ADVERTISED_LISTENERS=OUT://localhost:29092,IN://d:19092
         KAFKA_INTER_BROKER_LISTENER_NAME=IN
         KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=IN:PLAINTEXT,OUT:PLAINTEXT",
    );
    assert_eq!(listeners(&plan), ["0.0.0.0:29092 as localhost:29092", "0.0.0.0:19092 as d:19092"]);
    assert_eq!(plan.config.peer_address.as_deref(), Some("d:19192"));
}

#[test]
fn only_voter_is_open_to_brokers_unless_it_is_at_localhost() {
    assert!(plan("KAFKA_CONTROLLER_QUORUM_VOTERS=1@localhost:9093").config.is_alone());
    assert!(plan("KAFKA_CONTROLLER_QUORUM_VOTERS=1@kafka:9093").config.is_voter());
    for (port, joins) in [(9093, false), (9094, true)] {
        let servers = "KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS=localhost:9093 \
                       KAFKA_CONTROLLER_LISTENER_NAMES=C";
        assert_eq!(
            draft(&format!("{servers} KAFKA_LISTENERS=a:1,C://:{port}")).unwrap().search.is_some(),
            joins
        );
    }
}

#[test]
fn sole_controller_opens_its_port_unless_that_is_useless_or_unsafe() {
    let used = tempfile::tempdir().unwrap();
    std::fs::write(used.path().join("meta.properties"), "").unwrap();
    let has_run_alone = format!("KAFKA_LOG_DIRS={}", used.path().display());
    let port = |more: &str| {
        let combined = "KAFKA_PROCESS_ROLES=broker,controller KAFKA_CONTROLLER_LISTENER_NAMES=C
            KAFKA_CONTROLLER_QUORUM_VOTERS=1@localhost:9093 KAFKA_LISTENERS=PLAINTEXT://a:1,C://a:9093";
        let plan = draft(&format!("{combined} {more}")).unwrap().plan(None).unwrap();
        plan.peer_listen.map(|at| at.port)
    };

    assert_eq!(port(""), Some(9093));
    for exception in [
        "QUIPU_CONTAINER=1",
        "KAFKA_AUTHORIZER_CLASS_NAME=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=C:SASL_PLAINTEXT,PLAINTEXT:PLAINTEXT",
        &has_run_alone,
    ] {
        assert_eq!(port(exception), None, "{exception}");
        assert_eq!(port(&format!("{exception} QUIPU_PEER_TLS=off")), Some(9093), "{exception}");
    }
}

#[test]
fn variables_of_the_jvm_and_kubernetes_are_no_settings() {
    let plan = plan(
        "KAFKA_OPTS=-Da KAFKA_HEAP_OPTS=-Xmx1g KAFKA_JMX_PORT=9101 KAFKA_LOG4J_ROOT_LOGLEVEL=WARN
         CLUSTER_ID=of-the-cloud
         KAFKA_PORT=tcp://10.0.0.7:9092 KAFKA_PORT_9092_TCP_PORT=9092 KAFKA_SERVICE_HOST=10.0.0.7
         KAFKA_LOG_DIR=/var/log/kafka KAFKA_UI_SERVICE_PORT=80 KAFKA_UI_PORT=tcp://10.0.0.8:80",
    );
    assert_eq!(plan.config, self::plan("").config);
}

#[test]
fn variables_of_a_client_do_not_stop_a_start() {
    let warnings =
        draft("KAFKA_BOOTSTRAP_SERVERS=a:1 KAFKA_COMPRESSION_TYPE=none").unwrap().warnings;
    assert_eq!(warnings.len(), 2, "{warnings:?}");
    let warnings = draft("KAFKA_NODE_ID=1 KAFKA_LOG_RETENSION_MS=1").unwrap().warnings;
    assert!(warnings[0].contains("did you mean 'log.retention.ms'"), "{warnings:?}");
}

#[test]
fn wrong_variables_of_a_broker_are_refused_by_name() {
    assert!(refused("KAFKA_NODE_ID=one").starts_with("environment variable KAFKA_NODE_ID"));
    assert!(
        refused("KAFKA_NODE_ID=1 ALLOW_PLAINTEXT_LISTENER=no").contains("forbids the listener")
    );
    assert!(refused("KAFKA_NODE_ID=1 CLUSTER_ID=\u{e4}").contains("cannot be used"));
    assert!(refused("KAFKA_AUTHORIZER_CLASS_NAME=a.B").contains("everybody could read"));
}

#[test]
fn quipus_variables_win_under_any_name_of_a_config() {
    let plan = plan(
        "KAFKA_NODE_ID=one QUIPU_BROKER_ID=5 KAFKA_LOG_DIRS=/k QUIPU_LOG_DIR=/q
         KAFKA_LOG_RETENTION_MS=1
         QUIPU_LOG_RETENTION_HOURS=2",
    );
    assert_eq!((plan.config.node_id.0, plan.data_dir.to_str()), (5, Some("/q")));
    assert_eq!(plan.config.settings().get("log.retention.ms"), None);
}

#[test]
fn broker_for_zookeeper_warns_that_it_is_alone() {
    assert!(
        draft("KAFKA_ZOOKEEPER_CONNECT=z:2181").unwrap().warnings[0]
            .contains("a cluster of its own")
    );
    plan("KAFKA_ZOOKEEPER_CONNECT=z:2181 KAFKA_CONTROLLER_QUORUM_VOTERS=1@a:9093,2@b:9093");
}

#[test]
fn bitnamis_client_authentication_is_kept() {
    let auth = |more: &str| {
        plan(&format!("KAFKA_CFG_SSL_KEYSTORE_LOCATION=k {more}"))
            .config
            .settings()
            .get("ssl.client.auth")
            .map(str::to_string)
    };
    assert_eq!(
        [auth(""), auth("KAFKA_TLS_CLIENT_AUTH=none")].map(Option::unwrap),
        ["required", "none"]
    );
    assert!(
        refused("KAFKA_LISTENERS=SSL://a:1 KAFKA_TLS_SSL_CLIENT_AUTH=x")
            .contains("ssl.client.auth=x")
    );
}
