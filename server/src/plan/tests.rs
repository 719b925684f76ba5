//! Tests of settings as users write them, and of the plans that follow.

use quipu_base::config::Settings;
use quipu_base::config::broker_table::broker_configs;

use super::{Draft, Plan};
use crate::addresses::host_name;
use crate::cli::ServeArgs;

fn plan(pairs: &[(&str, &str)]) -> Result<Plan, Vec<String>> {
    let set = pairs.iter().map(|(name, value)| format!("{name}={value}")).collect();
    let draft = Draft::read(&ServeArgs { set, ..ServeArgs::default() }, std::iter::empty());
    draft.and_then(|draft| draft.plan(None)).map_err(quipu_cli::settings::error::messages)
}

fn message(pairs: &[(&str, &str)]) -> String {
    plan(pairs).unwrap_err().join("\n")
}

fn listeners(pairs: &[(&str, &str)]) -> Vec<(String, String)> {
    let listeners = plan(pairs).unwrap().listeners.into_iter();
    listeners
        .map(|listener| (listener.listen.to_string(), listener.advertised.to_string()))
        .collect()
}

#[test]
fn default_listener_is_local() {
    let plan = plan(&[]).unwrap();
    assert_eq!(plan.data_dir.to_str(), Some("./quipu-data"));
    assert_eq!(plan.listeners[0].listen.to_string(), "127.0.0.1:9092");
    assert_eq!(listeners(&[]), [("127.0.0.1:9092".into(), "127.0.0.1:0".into())]);
    assert_eq!(plan.config.node_id.0, 1);
}

#[test]
fn wildcard_listener_needs_an_advertised_address() {
    for listen in ["0.0.0.0:9092", "[::]:9092"] {
        assert!(message(&[("listeners", listen)]).contains("set --advertise"), "{listen}");
    }
    assert!(message(&[("advertised.listeners", "0.0.0.0:9092")]).contains("set --advertise"));
    match host_name() {
        Some(name) => {
            assert_eq!(
                listeners(&[("listeners", ":9092")]),
                [("0.0.0.0:9092".into(), format!("{name}:0"))]
            )
        }
        None => assert!(message(&[("listeners", ":9092")]).contains("set --advertise")),
    }
    let public = [("listeners", "0.0.0.0:9092"), ("advertised.listeners", "kafka.example.com")];
    assert_eq!(listeners(&public), [("0.0.0.0:9092".into(), "kafka.example.com:0".into())]);
}

#[test]
fn kafkas_sample_file_needs_only_an_address() {
    let sample = [
        ("process.roles", "broker,controller"),
        ("controller.quorum.voters", "1@localhost:9093"),
        ("listeners", "PLAINTEXT://:9092,CONTROLLER://:9093"),
        ("advertised.listeners", "PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093"),
        ("controller.listener.names", "CONTROLLER"),
        ("listener.security.protocol.map", "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL"),
        ("num.network.threads", "3"),
        ("log.dirs", "/tmp/kraft-combined-logs"),
    ];
    let plan = plan(&sample).unwrap();
    assert_eq!(plan.data_dir.to_str(), Some("/tmp/kraft-combined-logs"));
    assert_eq!(listeners(&sample), [("0.0.0.0:9092".into(), "localhost:9092".into())]);
}

#[test]
fn file_may_contain_every_kafka_config_with_its_default() {
    let defaults = broker_configs().filter_map(|def| Some((def.name, def.default?)));
    let plan = plan(&defaults.collect::<Vec<_>>()).unwrap();
    assert_eq!(plan.listeners, super::Plan::of(Settings::new()).unwrap().listeners);
}

#[test]
fn listeners_are_advertised_by_name() {
    let pairs = [
        ("listeners", "INTERNAL://10.0.0.1:9092,EXTERNAL://0.0.0.0:9094"),
        ("advertised.listeners", "EXTERNAL://public.example.com:19094"),
        ("listener.security.protocol.map", "INTERNAL:PLAINTEXT,EXTERNAL:PLAINTEXT"),
    ];
    let expected = [("10.0.0.1:9092", "10.0.0.1:0"), ("0.0.0.0:9094", "public.example.com:19094")];
    assert_eq!(listeners(&pairs), expected.map(|(l, a)| (l.to_string(), a.to_string())));
}

#[test]
fn security_that_would_not_be_enforced_is_refused() {
    let sasl = ("listeners", "SASL_PLAINTEXT://127.0.0.1:9093");
    let plain = ("sasl.enabled.mechanisms", "PLAIN");
    let users = (
        "listener.name.sasl_plaintext.plain.sasl.jaas.config",
        "PlainLoginModule required user_a=b;",
    );
    let controllers =
        [VOTERS, ("controller.listener.names", "C"), ("listener.security.protocol.map", "C:SSL")];
    for (pairs, why) in [
        (&[("listeners", "SSL://127.0.0.1:9093")][..], "set ssl.keystore.location"),
        (&[("listeners", "SSL://127.0.0.1:9093"), ("ssl.client.auth", "yes")], "write required"),
        (
            &[("listeners", "SSL://127.0.0.1:9093"), ("ssl.enabled.protocols", "TLSv1.1")],
            "no safe suite",
        ),
        (&[("listeners", "OUT://127.0.0.1:9093")], "OUT is no security protocol"),
        (&[sasl], "GSSAPI (Kerberos)"),
        (&[sasl, plain], "PLAIN has no users"),
        (&[sasl, plain, users, ("principal.builder.class", "a.B")], "names a Java class"),
        (&[sasl, plain, users, VOTERS], "quipu.peer.tls=require"),
        (&[VOTERS, ("security.inter.broker.protocol", "SASL_SSL")], "quipu.peer.tls=require"),
        (&[VOTERS, ("controller.listener.names", "SSL")], "TLS between nodes"),
        (
            &[VOTERS, ("process.roles", "controller"), ("inter.broker.listener.name", "SSL")],
            "TLS between nodes",
        ),
        (&controllers, "TLS between nodes"),
    ] {
        assert!(message(pairs).contains(why), "{}", message(pairs));
    }
    assert!(plan(&controllers[1..]).is_ok(), "a broker alone");
    let warnings = |pairs| plan(pairs).unwrap().protection.warnings.join("\n");
    assert_eq!(warnings(&[]), "");
    assert!(warnings(&[("listeners", "10.0.0.1:9092")]).contains("can read, write and delete"));
    assert!(
        warnings(&[sasl, plain, users, VOTERS, ("quipu.peer.tls", "off")])
            .contains("can act as one")
    );
}

#[test]
fn wrong_roles_and_directories_are_refused() {
    assert!(message(&[("process.roles", "brokers")]).contains("write broker, controller"));
    let controller =
        message(&[("process.roles", "controller"), ("listeners", "CONTROLLER://:9093")]);
    assert!(
        controller.contains("needs a cluster") && controller.lines().count() == 1,
        "{controller}"
    );
    assert!(message(&[("log.dirs", "/a,/b,/a/c")]).contains("names /a and /a/c"));
}

const VOTERS: (&str, &str) = ("quipu.voters", "1@10.0.0.1:9192,2@10.0.0.2:9192");

fn peer_listen(pairs: &[(&str, &str)]) -> Option<String> {
    plan(pairs).unwrap().peer_listen.map(|endpoint| endpoint.to_string())
}

#[test]
fn peer_listener_defaults_to_the_address_in_voters() {
    assert_eq!(peer_listen(&[VOTERS]).as_deref(), Some("10.0.0.1:9192"));
    assert_eq!(peer_listen(&[VOTERS, ("node.id", "2")]).as_deref(), Some("10.0.0.2:9192"));
    let everywhere = [VOTERS, ("quipu.peer.listen", ":9192")];
    assert_eq!(peer_listen(&everywhere).as_deref(), Some("0.0.0.0:9192"));
    let only = [("quipu.voters", "1@127.0.0.1:9192")];
    assert_eq!(peer_listen(&only).as_deref(), Some("127.0.0.1:9192"), "others may join it");
    assert_eq!(peer_listen(&[]), None);
    let observer = [VOTERS, ("node.id", "3"), ("quipu.peer.listen", "10.0.0.3:9192")];
    assert_eq!(peer_listen(&observer).as_deref(), Some("10.0.0.3:9192"));
    let behind = [
        VOTERS,
        ("node.id", "3"),
        ("quipu.peer.listen", ":9192"),
        ("quipu.peer.advertised", "c:9192"),
    ];
    assert_eq!(peer_listen(&behind).as_deref(), Some("0.0.0.0:9192"));
}

#[test]
fn address_without_a_port_gets_the_default_port() {
    assert_eq!(
        listeners(&[("listeners", "localhost")]),
        [("localhost:9092".into(), "localhost:0".into())]
    );
    assert_eq!(
        listeners(&[
            ("listeners", "PLAINTEXT://a,OUT://b:1"),
            ("listener.security.protocol.map", "OUT:PLAINTEXT")
        ])[0]
            .0,
        "a:9092"
    );
    assert_eq!(
        peer_listen(&[VOTERS, ("quipu.peer.listen", "0.0.0.0")]).as_deref(),
        Some("0.0.0.0:9192")
    );
    let observer = [
        VOTERS,
        ("node.id", "3"),
        ("quipu.peer.listen", "0.0.0.0:7"),
        ("quipu.peer.advertised", "c"),
    ];
    assert_eq!(plan(&observer).unwrap().config.peer_address.as_deref(), Some("c:7"));
}

#[test]
fn wrong_cluster_settings_are_refused_with_advice() {
    let stranger = message(&[VOTERS, ("node.id", "3")]);
    assert!(stranger.contains("broker 3 (node.id) is not among the voters (1, 2)"), "{stranger}");
    assert!(stranger.contains("set --peer-listen") && stranger.lines().count() == 1, "{stranger}");
    let everywhere = message(&[VOTERS, ("node.id", "3"), ("quipu.peer.listen", ":9192")]);
    assert!(everywhere.contains("set --peer-advertise"), "{everywhere}");
    assert!(
        message(&[("quipu.peer.listen", "127.0.0.1:9192")])
            .contains("name the brokers that elect the controller there")
    );
    assert!(
        message(&[VOTERS, ("quipu.peer.listen", "10.0.0.1:0")])
            .contains("other brokers connect to 10.0.0.1:9192")
    );
    let portless = [VOTERS, ("node.id", "3"), ("quipu.peer.listen", "10.0.0.3")];
    assert!(message(&portless).contains("must be HOST:PORT"), "{}", message(&portless));
    for clients in ["10.0.0.1:9192", "PLAINTEXT://127.0.0.1:9092,PLAINTEXT://10.0.0.1:9192"] {
        assert!(
            message(&[VOTERS, ("listeners", clients)]).contains("these must be different ports"),
            "{clients}"
        );
    }
    let both = [VOTERS, ("quipu.peer.listen", ":9092"), ("listeners", "127.0.0.1:9092")];
    assert!(message(&both).contains("these must be different ports"));
    assert!(
        plan(&[VOTERS, ("listeners", "10.0.0.3:9192")]).is_ok(),
        "another address of the machine"
    );
}

#[test]
fn kafkas_voters_form_a_cluster_unless_they_describe_one_broker() {
    let kafkas = ("controller.quorum.voters", "1@10.0.0.1:9093,2@10.0.0.2:9093");
    assert_eq!(peer_listen(&[kafkas]).as_deref(), Some("10.0.0.1:9093"));
    assert_eq!(
        peer_listen(&[kafkas, VOTERS]).as_deref(),
        Some("10.0.0.1:9192"),
        "a file may have both"
    );
    assert!(message(&[kafkas, ("quipu.voters", "1@a:1")]).contains("names brokers (2)"));
    assert!(message(&[kafkas, ("process.roles", "broker")]).contains("add the role controller"));
    assert!(message(&[("controller.quorum.voters", "1@a:1,1@b:1")]).contains("each node.id once"));
    assert_eq!(peer_listen(&[("controller.quorum.voters", "1@kafka:9093")]), None);
    let beside = [("node.id", "2"), ("controller.quorum.voters", "1@localhost:9093")];
    assert_eq!(
        peer_listen(&beside),
        None,
        "a broker with its own controller beside it, as in Kafka's sample"
    );
    let joins = [("node.id", "2"), ("controller.quorum.voters", "1@10.0.0.1:9093")];
    assert_eq!(peer_listen(&joins).as_deref(), Some("127.0.0.1:9192"));
    assert!(plan(&[("controller.quorum.bootstrap.servers", "a:9093,b:9093"), VOTERS]).is_ok());
}

#[test]
fn all_wrong_settings_are_reported_together() {
    let wrong = plan(&[("log.dirs", "/a,/a/b"), ("listeners", "nowhere:x")]).unwrap_err();
    assert_eq!(wrong.len(), 2, "{wrong:?}");
}

#[test]
fn several_directories_are_spelled_as_kafka_reports_them() {
    let dirs = plan(&[("log.dirs", "/a/,/b//c/.,d")]).unwrap().config.settings().log_dirs();
    let relative = std::env::current_dir().unwrap().join("d");

    assert_eq!(dirs, ["/a", "/b/c", relative.to_str().unwrap()]);
}

#[test]
fn data_dir_that_overrides_several_directories_gets_a_warning() {
    let args = ServeArgs { data_dir: Some("/a".into()), ..ServeArgs::default() };
    let environment = [("QUIPU_LOG_DIRS".into(), "/a,/b".into())];
    let warnings = Draft::read(&args, environment.into_iter()).unwrap().warnings;

    assert!(warnings.concat().contains("overrides log.dirs=/a,/b"), "{warnings:?}");
}

#[test]
fn flags_override_the_environment_and_that_the_file() {
    let scratch = tempfile::tempdir().unwrap();
    let file = scratch.path().join("server.properties");
    std::fs::write(&file, "num.partitions=2\nlog.dirs=/file\nlisteners=PLAINTEXT://127.0.0.1:1\n")
        .unwrap();
    let mut args = ServeArgs { config: Some(file), ..ServeArgs::default() };
    let environment = || {
        let variables =
            [("QUIPU_NUM_PARTITIONS", "3"), ("QUIPU_LISTEN", "127.0.0.1:2"), ("HOME", "/")];
        variables.into_iter().map(|(name, value)| (name.into(), value.into()))
    };
    let plan = Draft::read(&args, environment()).unwrap().plan(None).unwrap();
    assert_eq!((plan.config.num_partitions, plan.data_dir.to_str()), (3, Some("/file")));
    assert_eq!(plan.listeners[0].listen.port, 2);
    args.set = vec!["num.partitions=4".into()];
    args.listen = Some("127.0.0.1:3".into());
    args.data_dir = Some("/flag".into());
    args.node_id = Some(9);
    let plan = Draft::read(&args, environment()).unwrap().plan(None).unwrap();
    assert_eq!((plan.config.num_partitions, plan.data_dir.to_str()), (4, Some("/flag")));
    assert_eq!((plan.listeners[0].listen.port, plan.config.node_id.0), (3, 9));
}
