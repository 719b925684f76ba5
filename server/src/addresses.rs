//! Resolves the hosts in the settings: those of listeners to addresses of this machine.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};

use quipu_transport::names;
use rustix::system::uname;

use crate::endpoint::Endpoint;

/// Returns the addresses to bind for an endpoint: all addresses of its host that belong to this
/// machine. All get the same port, even if the system chooses it.
pub(crate) fn of(endpoint: &Endpoint) -> Result<Vec<SocketAddr>, ResolveError> {
    if matches!(endpoint.host.as_str(), "" | "*") {
        return Ok(vec![SocketAddr::new(any_address(), endpoint.port)]);
    }

    let address = endpoint.bind_address();
    let found = names::all_addresses_of(&endpoint.host, endpoint.port)
        .map_err(|cause| ResolveError::Lookup { address: address.clone(), cause })?;

    let mut addresses: Vec<SocketAddr> = Vec::new();
    for at in found {
        if !addresses.contains(&at) {
            addresses.push(at);
        }
    }

    let first =
        *addresses.first().ok_or_else(|| ResolveError::NoAddress { address: address.clone() })?;
    if addresses.len() > 1 {
        addresses.retain(|at| TcpListener::bind((at.ip(), 0)).is_ok());
    }

    if addresses.is_empty() {
        // The attempt to bind this address will report the reason.
        return Ok(vec![first]);
    }

    if endpoint.port == 0 && addresses.len() > 1 {
        let port = free_port(&addresses).ok_or(ResolveError::NoFreePort { address })?;
        addresses.iter_mut().for_each(|at| at.set_port(port));
    }
    Ok(addresses)
}

/// Returns the address that stands for all others: `::`, which includes those of IPv4, unless this
/// machine has no IPv6.
fn any_address() -> IpAddr {
    match TcpListener::bind((Ipv6Addr::UNSPECIFIED, 0)) {
        Ok(_) => Ipv6Addr::UNSPECIFIED.into(),
        Err(_) => Ipv4Addr::UNSPECIFIED.into(),
    }
}

/// Returns the host name of this machine, if it resolves to an address.
pub(crate) fn host_name() -> Option<String> {
    let name = uname().nodename().to_str().ok()?.to_string();
    let is_known = names::addresses_of(&name, 0).is_ok_and(|found| !found.is_empty());

    is_known.then_some(name)
}

/// The most attempts to find a port that is free at all addresses.
const TRIES: usize = 100;

/// Returns a port that is free at all of these addresses.
fn free_port(addresses: &[SocketAddr]) -> Option<u16> {
    let (first, others) = addresses.split_first()?;
    (0..TRIES).find_map(|_| {
        let chosen = TcpListener::bind(first).ok()?;
        let port = chosen.local_addr().ok()?.port();
        others.iter().all(|at| TcpListener::bind((at.ip(), port)).is_ok()).then_some(port)
    })
}

/// The reason why an endpoint has no address to bind.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ResolveError {
    #[error("cannot listen at {address}: {cause}")]
    Lookup { address: String, cause: io::Error },
    #[error("cannot listen at {address}: the name has no address")]
    NoAddress { address: String },
    #[error("cannot listen at {address}: no port is free at all its addresses")]
    NoFreePort { address: String },
}

#[cfg(test)]
mod tests {
    use super::*;

    fn addresses(text: &str) -> Vec<SocketAddr> {
        of(&Endpoint::parse(text).unwrap()).unwrap()
    }

    #[test]
    fn address_resolves_to_itself() {
        assert_eq!(addresses("127.0.0.1:7"), ["127.0.0.1:7".parse().unwrap()]);
        assert_eq!(addresses("0.0.0.0:7"), ["0.0.0.0:7".parse().unwrap()]);
        assert_eq!(addresses("127.0.0.1:0"), ["127.0.0.1:0".parse().unwrap()]);
    }

    #[test]
    fn localhost_resolves_to_all_loopback_addresses_with_one_port() {
        let loopbacks = [IpAddr::V4(Ipv4Addr::LOCALHOST), IpAddr::V6(Ipv6Addr::LOCALHOST)];
        let there = loopbacks.into_iter().filter(|ip| TcpListener::bind((*ip, 0)).is_ok());
        let mut expected: Vec<IpAddr> = there.collect();
        for text in ["localhost:7", "LocalHost:0"] {
            let found = addresses(text);
            let mut ips: Vec<IpAddr> = found.iter().map(SocketAddr::ip).collect();
            ips.sort();
            expected.sort();
            assert_eq!(ips, expected);
            assert!(found.iter().all(|at| at.port() == found[0].port()), "{found:?}");
        }
    }

    #[test]
    fn unresolvable_name_is_reported() {
        let message =
            of(&Endpoint::parse("no-such-host.invalid:7").unwrap()).unwrap_err().to_string();
        assert!(message.contains("cannot listen at no-such-host.invalid:7"), "{message}");
    }
}
