//! Settings that ask for a protection take effect or are refused, wherever they come from.

use quipu_base::config::alter::{AlterOp, alter_broker};
use quipu_base::config::broker_table::broker_configs;
use quipu_base::config::listener_security::split_store_config;
use quipu_base::config::{BrokerConfig, TopicOverrides};

use super::{Draft, Plan};
use crate::cli::ServeArgs;

const SCRAM: (&str, &str) = ("KAFKA_SASL_ENABLED_MECHANISMS", "SCRAM-SHA-512");
const MAP: (&str, &str) =
    ("KAFKA_LISTENER_SECURITY_PROTOCOL_MAP", "IN:SASL_PLAINTEXT,OPEN:PLAINTEXT");
const TLS: (&str, &str) = ("KAFKA_LISTENERS", "SSL://127.0.0.1:1");

fn plan(args: &ServeArgs, variables: &[(&str, &str)]) -> Result<Plan, String> {
    let variables =
        [SCRAM, MAP].iter().chain(variables).map(|(name, value)| (name.into(), value.into()));

    Draft::read(args, variables)
        .and_then(|draft| draft.plan(None))
        .map_err(|wrong| quipu_cli::settings::error::messages(wrong).concat())
}

/// Returns the errors for a setting in a flag, a file and each kind of variable.
fn errors_from_all_sources(name: &str, value: &str) -> Vec<String> {
    let scratch = tempfile::tempdir().unwrap();
    let file = scratch.path().join("server.properties");
    std::fs::write(&file, format!("{name}={value}")).unwrap();

    let listener = if name.contains("ssl.") || name.starts_with("security.") { TLS } else { MAP };
    let mut plans = vec![
        plan(
            &ServeArgs { set: vec![format!("{name}={value}")], ..ServeArgs::default() },
            &[listener],
        ),
        plan(&ServeArgs { config: Some(file), ..ServeArgs::default() }, &[listener]),
    ];
    for prefix in ["QUIPU", "KAFKA", "KAFKA_CFG"] {
        let variable = format!("{prefix}_{}", name.to_uppercase().replace('.', "_"));
        plans.push(plan(&ServeArgs::default(), &[listener, (&variable, value)]));
    }

    plans.into_iter().map(Result::unwrap_err).collect()
}

#[test]
fn missing_protection_is_refused_from_every_source() {
    const OWN: &str = "listener.name.ssl.";

    for (prefixes, name, value) in [
        (&[""][..], "client.quota.callback.class", "a.Quotas"),
        (&["", OWN], "max.connection.creation.rate", "5"),
        (&[OWN, "listener.name.plaintext."], "max.connections", "5"),
        (&["", OWN, "listener.name.plaintext."], "principal.builder.class", "a.Builder"),
        (&["", OWN], "security.providers", "a.Fips"),
        (&["", OWN], "ssl.engine.factory.class", "a.Factory"),
        (&["", OWN], "ssl.provider", "BCJSSE"),
        (&["", OWN], "ssl.trustmanager.algorithm", "Spiffe"),
    ] {
        for error in prefixes
            .iter()
            .flat_map(|prefix| errors_from_all_sources(&format!("{prefix}{name}"), value))
        {
            assert!(error.contains(name), "{name}: {error}");
        }
    }
}

#[test]
fn only_stores_of_listeners_are_stored_dynamically() {
    let names = broker_configs()
        .map(|def| def.name)
        .filter(|name| name.starts_with("ssl.") || name.starts_with("sasl."))
        // It protects nothing.
        .filter(|name| *name != "sasl.kerberos.min.time.before.relogin");

    for name in names {
        for prefix in ["", "listener.name.in.", "listener.name.in.scram-sha-512."] {
            let name = format!("{prefix}{name}");
            let altered = alter_broker(
                &BrokerConfig::default(),
                &mut TopicOverrides::new(),
                &name,
                AlterOp::Set,
                Some("1"),
            );

            let is_refused =
                altered.as_ref().is_err_and(|why| why.to_string().contains("Cannot update"));
            assert_eq!(is_refused, split_store_config(&name).is_none(), "{name}: {altered:?}");
        }
    }
}

#[test]
fn javas_revocation_check_is_refused_only_with_tls() {
    let options = ("KAFKA_OPTS", "-Xmx1g -Dcom.sun.net.ssl.checkRevocation=true");

    assert!(
        plan(&ServeArgs::default(), &[options, TLS])
            .unwrap_err()
            .contains("checkRevocation in KAFKA_OPTS")
    );
    assert!(plan(&ServeArgs::default(), &[options]).is_ok());
}

#[test]
fn listener_stays_secured_at_another_address() {
    let listen = |address: &str| ServeArgs { listen: Some(address.into()), ..ServeArgs::default() };
    let is_open = |args: &ServeArgs, variables: &[(&str, &str)]| {
        plan(args, variables)
            .map(|plan| plan.protection.listeners.values().any(|security| security.is_open()))
    };

    for variable in ["KAFKA_LISTENERS", "KAFKA_ADVERTISED_LISTENERS", "QUIPU_LISTEN"] {
        assert_eq!(is_open(&listen("a:2"), &[(variable, "IN://a:1")]), Ok(false), "{variable}");
        assert_eq!(is_open(&listen("a:2"), &[(variable, "OPEN://a:1")]), Ok(true));
        assert_eq!(is_open(&listen("PLAINTEXT://a:2"), &[(variable, "IN://a:1")]), Ok(true));

        let error = is_open(&listen("a:2"), &[(variable, "OPEN://a:3,IN://a:1")]).unwrap_err();
        assert!(error.starts_with("--listen replaces"), "{error}");
    }

    let indirect = [("KAFKA_LISTENERS", "${env:ADDRESS}"), ("ADDRESS", "IN://a:1")];
    assert_eq!(is_open(&listen("a:2"), &indirect), Ok(false));

    let advertise = ServeArgs { advertise: Some("a:2".into()), ..ServeArgs::default() };
    assert_eq!(is_open(&advertise, &[("KAFKA_ADVERTISED_LISTENERS", "IN://a:1")]), Ok(false));
}

#[test]
fn settings_of_https_are_refused_without_it() {
    for setting in [("KAFKA_LISTENER_NAME_HTTP_SSL_CLIENT_AUTH", "required"), (MAP.0, "HTTP:SSL")] {
        let args = ServeArgs { http_listen: Some("127.0.0.1:9404".into()), ..ServeArgs::default() };

        assert!(
            plan(&args, &[setting]).unwrap_err().contains("set quipu.http.tls=true"),
            "{setting:?}"
        );
        assert!(plan(&ServeArgs::default(), &[setting]).is_ok());
    }
}

#[test]
fn settings_of_https_are_refused_for_a_console_without_it() {
    let console = ("QUIPU_CONSOLE", "127.0.0.1:8080");

    for setting in
        [("KAFKA_LISTENER_NAME_CONSOLE_SSL_CLIENT_AUTH", "required"), (MAP.0, "CONSOLE:SSL")]
    {
        let error = plan(&ServeArgs::default(), &[console, setting]).unwrap_err();
        assert!(error.contains("set quipu.console.tls=true"), "{error}");
    }
}

#[test]
fn settings_of_https_are_refused_at_the_images_default_endpoint() {
    let scratch = tempfile::tempdir().unwrap();
    let args = ServeArgs { data_dir: Some(scratch.path().into()), ..ServeArgs::default() };
    let image = (super::CONTAINER, "1");

    for setting in [("KAFKA_LISTENER_NAME_HTTP_SSL_CLIENT_AUTH", "required"), (MAP.0, "HTTP:SSL")] {
        let error = plan(&args, &[image, setting]).unwrap_err();
        assert!(error.contains("set quipu.http.tls=true"), "{error}");

        let without_endpoint = ("QUIPU_HTTP_LISTEN", "");
        assert!(plan(&args, &[image, setting, without_endpoint]).is_ok(), "{setting:?}");
    }
}
