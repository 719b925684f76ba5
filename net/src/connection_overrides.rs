//! Resolves the hosts in `max.connections.per.ip.overrides`, whenever it is set, as Kafka does.

use std::collections::BTreeMap;
use std::net::IpAddr;

use quipu_transport::names;
use tracing::warn;

/// Returns the limit of each address. An entry for an address takes precedence over one for a name.
/// Blocks while names are looked up.
pub fn by_address(overrides: &[(String, u32)]) -> BTreeMap<IpAddr, usize> {
    let mut limits = without_names(overrides);

    for (host, limit) in overrides.iter().filter(|(host, _)| address(host).is_none()) {
        for ip in look_up(host) {
            limits.entry(ip).or_insert(*limit as usize);
        }
    }

    limits
}

/// Returns the limits of the entries that are addresses.
pub(crate) fn without_names(overrides: &[(String, u32)]) -> BTreeMap<IpAddr, usize> {
    overrides.iter().filter_map(|(host, limit)| Some((address(host)?, *limit as usize))).collect()
}

fn address(host: &str) -> Option<IpAddr> {
    host.trim_matches(['[', ']']).parse::<IpAddr>().ok().map(|ip| ip.to_canonical())
}

/// Returns the addresses of a name. A client's host that is gone must not keep a broker down.
fn look_up(host: &str) -> Vec<IpAddr> {
    match names::all_addresses_of(host, 0) {
        Ok(found) => found.iter().map(|at| at.ip().to_canonical()).collect(),
        Err(error) => {
            warn!(
                %error,
                "max.connections.per.ip.overrides: {host:?} has no address ({error}), so \
                 max.connections.per.ip applies to it; correct the name"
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
