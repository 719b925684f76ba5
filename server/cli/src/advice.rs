//! The advice of `quipu doctor`: what is wrong, how a client notices it, and which setting to
//! change.

use std::fmt;

use quipu_client::Address;

use crate::check_status::Status;

/// The setting for the address that clients connect to.
const SETTING: &str = "advertised.listeners (quipu serve --advertise)";

/// What to do about a broker that is down.
pub(crate) const DOES_NOT_START: &str = "if a broker ends at its start, run `quipu doctor \
                                         --local` with its settings and its volume: it finds \
                                         swapped volumes and wrong permissions";

fn whose(addr: &Address, broker: Option<i32>) -> String {
    match broker {
        Some(id) => format!("broker {id} sends clients to {addr}, but"),
        None => format!("{addr}:"),
    }
}

/// Describes a host name that this machine cannot resolve.
pub(crate) fn unresolved(addr: &Address, broker: Option<i32>, why: impl fmt::Display) -> String {
    let head = format!("{} {} cannot be resolved here ({why}).", whose(addr, broker), addr.host);
    match broker {
        Some(_) => format!(
            "{head} Set its {SETTING} to a name that clients can resolve, or add the name to \
             their DNS"
        ),
        None => format!("{head} Is --bootstrap right?"),
    }
}

/// Describes an address that does not accept connections.
pub(crate) fn unreachable(addr: &Address, broker: Option<i32>, why: impl fmt::Display) -> String {
    let head = format!("{} {why}.", whose(addr, broker));
    match broker {
        Some(_) => format!(
            "{head} Clients connect to --bootstrap first and to this address next, so they fail \
             here too. Set its {SETTING} to where clients reach it: behind Docker or NAT that is \
             the published host and port"
        ),
        None => format!(
            "{head} Is the broker running, and does it listen there (listeners, quipu serve \
             --listen)?"
        ),
    }
}

/// Describes an address that accepts connections but does not speak Kafka's protocol.
pub(crate) fn mute(addr: &Address, broker: Option<i32>, why: impl fmt::Display) -> String {
    let head = format!(
        "{} it accepts connections and does not answer as Kafka ({why}).",
        whose(addr, broker)
    );
    format!(
        "{head} Another service may listen there, or the listener wants TLS or SASL: see \
         listener.security.protocol.map"
    )
}

/// Describes two addresses that belong to different clusters.
pub(crate) fn another_cluster(addr: &Address, first: &str, other: &str) -> String {
    format!(
        "{addr} belongs to another cluster ({other}) than the first address ({first}): clients \
         would write to either. Two brokers share an address, or one is advertised under the \
         other's"
    )
}

/// Describes two brokers that advertise the same address.
pub(crate) fn shared_address(addr: &Address, broker: i32, other: i32) -> String {
    format!(
        "brokers {broker} and {other} both advertise {addr}, so clients reach only one of them. \
         Give each its own host or published port in {SETTING}"
    )
}

/// Describes an advertised address that leads to another broker.
pub(crate) fn another_broker(addr: &Address, broker: i32) -> String {
    format!(
        "{} another broker answers there, so clients get NOT_LEADER_OR_FOLLOWER. Compare the \
         published port of each broker with its {SETTING}",
        whose(addr, Some(broker))
    )
}

/// Returns whether only the machine itself can connect to this host.
fn is_loopback(host: &str) -> bool {
    match host.parse::<std::net::IpAddr>() {
        Ok(ip) => ip.is_loopback(),
        Err(_) => host == "localhost" || host.ends_with(".localhost"),
    }
}

/// Describes an advertised address that is wrong, or that works on this machine only.
pub(crate) fn suspicious(from: &Address, addr: &Address, broker: i32) -> Option<(Status, String)> {
    if addr.host.is_empty()
        || addr.host.parse::<std::net::IpAddr>().is_ok_and(|ip| ip.is_unspecified())
    {
        let text = format!(
            "broker {broker} advertises '{}', which means every address and leads nowhere: set \
             its {SETTING} to one that clients can reach",
            addr.host
        );
        return Some((Status::Bad, text));
    }

    if !is_loopback(&addr.host) {
        return None;
    }

    let advice = format!("Set its {SETTING} to the name or address that other machines know it by");
    if is_loopback(&from.host) {
        let text = format!(
            "only clients on this machine reach {addr}: others would connect to themselves. \
             {advice}"
        );
        return Some((Status::Warning, text));
    }

    let text = format!(
        "you reached the cluster at {from}, and broker {broker} sends you to {addr}: that is your \
         own machine. {advice}"
    );
    Some((Status::Bad, text))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn addr(text: &str) -> Address {
        text.parse().unwrap()
    }

    #[test]
    fn advertised_localhost_is_an_error_only_for_remote_clients() {
        let remote = suspicious(&addr("kafka.example:9092"), &addr("localhost:9092"), 1).unwrap();
        assert!(
            remote.0 == Status::Bad && remote.1.contains("advertised.listeners"),
            "{}",
            remote.1
        );
        let local = suspicious(&addr("127.0.0.1:9092"), &addr("localhost:9092"), 1).unwrap();
        assert_eq!(local.0, Status::Warning);
        assert_eq!(suspicious(&addr("kafka.example:9092"), &addr("b1.example:9092"), 1), None);
    }

    #[test]
    fn advertised_wildcard_address_is_an_error() {
        for host in ["0.0.0.0:9092", "[::]:9092"] {
            assert_eq!(suspicious(&addr("127.0.0.1:9092"), &addr(host), 1).unwrap().0, Status::Bad);
        }
    }

    #[test]
    fn advice_on_advertised_addresses_names_the_setting() {
        let at = addr("b1.example:9092");
        for text in [
            unresolved(&at, Some(1), "no such name"),
            unreachable(&at, Some(1), "connection refused"),
        ] {
            assert!(text.contains("broker 1") && text.contains("advertised.listeners"), "{text}");
        }
        assert!(unreachable(&at, None, "connection refused").contains("listeners"));
    }
}
