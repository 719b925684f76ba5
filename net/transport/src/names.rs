//! Looks up host names, with the system's resolver or with one that the program supplies.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs};
use std::sync::OnceLock;

/// A function that returns the addresses of a host name. It may block.
pub type Resolver = fn(&str) -> io::Result<Vec<IpAddr>>;

static RESOLVER: OnceLock<Resolver> = OnceLock::new();

/// Replaces the system's resolver in this process. Only the first call has an effect.
pub fn set_resolver(resolver: Resolver) {
    RESOLVER.get_or_init(|| resolver);
}

/// Returns the addresses of a host name or an address, in the order in which to try them. Blocks
/// for as long as the name servers take.
///
/// # Errors
/// Fails if the name is unknown, or if no name server answers.
pub fn addresses_of(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    match RESOLVER.get() {
        // An IPv6 address may name its interface, which only the system can translate.
        Some(resolver) if !is_address(host) => {
            Ok(resolver(host)?.into_iter().map(|ip| SocketAddr::new(ip, port)).collect())
        }
        _ => Ok((host, port).to_socket_addrs()?.collect()),
    }
}

/// Returns all addresses of a host. `localhost` stands for both loopback addresses, whatever
/// `/etc/hosts` says: some clients try one first, some the other.
///
/// # Errors
/// Fails as [`addresses_of`] does.
pub fn all_addresses_of(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    let mut found = addresses_of(host, port)?;

    if host.eq_ignore_ascii_case("localhost") {
        found.push((Ipv4Addr::LOCALHOST, port).into());
        found.push((Ipv6Addr::LOCALHOST, port).into());
    }
    Ok(found)
}

/// Returns whether a host is an address, such as `10.0.0.1` or `fe80::1%eth0`.
fn is_address(host: &str) -> bool {
    let address = host.split_once('%').map_or(host, |(address, _)| address);

    address.parse::<IpAddr>().is_ok()
}
