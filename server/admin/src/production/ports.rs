//! Checks that no port lets strangers read or delete records. It judges the settings, and knows of
//! no firewall.

use std::collections::BTreeMap;
use std::net::IpAddr;

use crate::production::facts::{Broker, Facts};
use crate::production::finding::{Finding, Level, Remedy, named, or_passed};

const AUTHORIZER: &str =
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
const ALLOW_EVERYONE: &str = "allow.everyone.if.no.acl.found";

/// A weakness of one broker: how bad it is, what it is, and the settings that end it.
type Weakness = (Level, String, Vec<String>);

/// A listener of a broker.
struct Listener<'a> {
    name: &'a str,
    protocol: &'a str,
    address: &'a str,
}

pub(super) fn check(facts: &Facts) -> Vec<Finding> {
    let mut found: BTreeMap<Weakness, Vec<i32>> = BTreeMap::new();

    for broker in &facts.brokers {
        let listeners = Vec::from_iter(listeners(broker).filter(|it| !is_loopback(it.address)));
        let of_listeners = listeners.iter().filter_map(|it| of_listener(broker, it));
        let of_services = ["console", "schema.registry"].map(|it| of_service(broker, it));

        let all = of_listeners.chain(of_acls(broker).filter(|_| !listeners.is_empty()));
        for weakness in all.chain(of_peer_port(broker)).chain(of_services.into_iter().flatten()) {
            found.entry(weakness).or_default().push(broker.id);
        }
    }

    let finding = |((level, text, settings), ids): (Weakness, Vec<i32>)| Finding {
        level,
        text: format!("on {}, {text}; see docs/guides/security.md", named(&ids)),
        remedies: vec![Remedy::restart(&ids, &Vec::from_iter(settings.iter().map(String::as_str)))],
    };
    or_passed(found.into_iter().rev().map(finding), "no port is open to strangers")
}

fn of_listener(broker: &Broker, listener: &Listener<'_>) -> Option<Weakness> {
    let Listener { name, protocol, .. } = listener;
    let has_tls = protocol.ends_with("SSL");

    let authenticates =
        protocol.starts_with("SASL") || has_tls && broker.config("ssl.client.auth") == "required";

    let (level, text) = match (authenticates, has_tls) {
        // Brokers do not describe the configs of one listener.
        (false, true) => (Level::Warning, "admits anybody, unless it has its own ssl.client.auth"),
        (false, false) if of_acls(broker).is_some() => {
            (Level::Failed, "lets anybody read and delete all topics")
        }
        (false, false) => (Level::Warning, "gives anybody the rights of User:ANONYMOUS"),
        (true, false) => (Level::Failed, "sends credentials and records without TLS"),
        (true, true) => return None,
    };

    let secured = |it: Listener<'_>| {
        format!("{}:{}", it.name, if it.name == *name { "SASL_SSL" } else { it.protocol })
    };
    let map = Vec::from_iter(listeners(broker).map(secured)).join(",");
    let settings = vec![format!("listener.security.protocol.map={map}")];
    Some((level, format!("the listener {name} {text}"), settings))
}

fn of_acls(broker: &Broker) -> Option<Weakness> {
    if broker.config("authorizer.class.name").is_empty() {
        let settings = vec![AUTHORIZER.into(), "super.users=User:ADMIN".into()];
        return Some((
            Level::Warning,
            "no ACLs apply, so every user can delete all topics".into(),
            settings,
        ));
    }

    broker.is_on(ALLOW_EVERYONE).then(|| {
        let text = "every user can delete the topics that have no ACL";
        (Level::Warning, text.into(), vec![format!("{ALLOW_EVERYONE}=false")])
    })
}

/// Without `quipu.peer.tls`, the port has TLS if the listener between brokers has it.
fn of_peer_port(broker: &Broker) -> Option<Weakness> {
    let has_port = ["quipu.voters", "quipu.join", "quipu.peer.listen"];
    let has_port = has_port.iter().any(|name| !broker.config(name).is_empty());

    let is_secured = match broker.config("quipu.peer.tls") {
        "" => listeners(broker).all(|listener| listener.protocol.ends_with("SSL")),
        mode => mode == "require",
    };

    (has_port && !is_secured && !is_loopback(peer_address(broker))).then(|| {
        let text = "whoever reaches the port for other brokers can act as one";
        (Level::Failed, text.into(), vec!["quipu.peer.tls=require".into()])
    })
}

fn peer_address(broker: &Broker) -> &str {
    let own = format!("{}@", broker.id);
    let listed =
        broker.config("quipu.voters").split(',').find_map(|it| it.trim().strip_prefix(&own));

    Some(broker.config("quipu.peer.listen"))
        .filter(|it| !it.is_empty())
        .or(listed)
        .unwrap_or_default()
}

/// Checks the console or the schema registry in a broker.
fn of_service(broker: &Broker, service: &str) -> Option<Weakness> {
    let config = |name: &str| format!("quipu.{service}.{name}");
    let address = broker.config(&config("listen"));
    let name = service.replace('.', " ");

    if matches!(address, "" | "off") || is_loopback(address) {
        None
    } else if broker.is_on(&config("allow.anonymous")) {
        let text = format!("the {name} is open to anybody");
        Some((Level::Failed, text, vec![config("allow.anonymous=false")]))
    } else {
        let text = format!("the {name} takes passwords without TLS, unless a proxy adds that");
        (!broker.is_on(&config("tls"))).then(|| (Level::Warning, text, vec![config("tls=true")]))
    }
}

fn listeners(broker: &Broker) -> impl Iterator<Item = Listener<'_>> {
    let pairs = |config, separator| {
        broker.config(config).split(',').filter_map(move |it| it.trim().split_once(separator))
    };

    pairs("listeners", "://").map(move |(name, address)| {
        let mut map = pairs("listener.security.protocol.map", ":");
        let mapped = map.find(|(of, _)| of.trim().eq_ignore_ascii_case(name));

        Listener { name, address, protocol: mapped.map_or(name, |(_, protocol)| protocol.trim()) }
    })
}

fn is_loopback(address: &str) -> bool {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host).trim_matches(['[', ']']);

    host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
}
