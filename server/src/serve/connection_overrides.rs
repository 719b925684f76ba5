//! Resolves the hosts in `max.connections.per.ip.overrides`, once at the start, as Kafka does.

use std::collections::BTreeMap;
use std::net::IpAddr;

use tracing::warn;

use crate::addresses;

/// Returns the limit of each address. An entry for an address takes precedence over one for a name.
pub(super) fn by_address(overrides: &[(String, u32)]) -> BTreeMap<IpAddr, usize> {
    let mut limits = BTreeMap::new();

    for (host, limit) in overrides {
        let host = host.trim_matches(['[', ']']);
        let limit = usize::try_from(*limit).unwrap_or(usize::MAX);

        if let Ok(ip) = host.parse::<IpAddr>() {
            limits.insert(ip.to_canonical(), limit);
            continue;
        }

        for ip in look_up(host) {
            limits.entry(ip).or_insert(limit);
        }
    }

    limits
}

/// Returns the addresses of a name. A client's host that is gone must not keep a broker down.
fn look_up(host: &str) -> Vec<IpAddr> {
    match addresses::of_host(host, 0) {
        Ok(found) => found.iter().map(|at| at.ip().to_canonical()).collect(),
        Err(error) => {
            warn!(
                %error,
                "max.connections.per.ip.overrides: {host:?} has no address ({error}), so \
                 max.connections.per.ip applies to it; correct the name, and restart"
            );
            Vec::new()
        }
    }
}

#[test]
fn names_and_all_spellings_of_addresses_are_resolved() {
    let given = [("127.0.0.1", 1), ("localhost", 2), ("[fd00::1]", 3), ("::ffff:10.0.0.1", 4)];
    let limits = by_address(&given.map(|(host, limit)| (host.to_owned(), limit)));

    for (ip, limit) in [("127.0.0.1", 1), ("::1", 2), ("fd00::1", 3), ("10.0.0.1", 4)] {
        assert_eq!(limits.get(&ip.parse().unwrap()), Some(&limit), "{ip}");
    }
}
