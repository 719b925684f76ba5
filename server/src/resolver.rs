//! The name lookups of the static binary: `/etc/hosts`, then the name servers of `/etc/resolv.conf`.
//!
//! A static glibc would load the plug-ins that `nsswitch.conf` names. They belong to the host's
//! glibc, and crash a program that has another one.

mod name_servers;
#[cfg(test)]
mod tests;

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::{fs, io};

use resolv_conf::Config;

use self::name_servers::{LookupError, NameServers};

/// The port of name servers.
const DNS_PORT: u16 = 53;

/// Returns the addresses of a host name. Both files are read each time: a container's runtime
/// changes them.
pub(crate) fn look_up(host: &str) -> io::Result<Vec<IpAddr>> {
    let hosts = fs::read("/etc/hosts").unwrap_or_default();
    let resolv_conf = fs::read("/etc/resolv.conf").unwrap_or_default();

    // Lines with errors are skipped, as by glibc.
    let (mut config, _) = Config::parse_with_errors(&resolv_conf);
    if config.get_last_search_or_domain().next().is_none() {
        config.set_search(own_domain().into_iter().collect());
    }

    resolve(host, &String::from_utf8_lossy(&hosts), &config, DNS_PORT)
        .map_err(|why| io::Error::other(format!("failed to look up {host:?}: {why}")))
}

/// Returns the domain in this machine's host name.
fn own_domain() -> Option<String> {
    let system = rustix::system::uname();
    let (_, domain) = system.nodename().to_str().ok()?.split_once('.')?;

    Some(domain.to_owned())
}

fn resolve(
    host: &str,
    hosts: &str,
    config: &Config,
    port: u16,
) -> Result<Vec<IpAddr>, LookupError> {
    let local = in_hosts(host.strip_suffix('.').unwrap_or(host), hosts);
    if !local.is_empty() {
        return Ok(local);
    }

    let servers = NameServers::new(config, port);
    let mut error = LookupError::Unknown;

    for name in candidates(host, config) {
        match servers.addresses_of(&name) {
            Err(LookupError::Unknown) => {}
            // The servers may fail for one search domain and know the next.
            Err(failed @ LookupError::Failed(_)) => error = failed,
            found_or_silent => return found_or_silent,
        }
    }

    Err(error)
}

/// Returns the addresses of a name in the text of `/etc/hosts`, those of IPv4 first. `localhost`
/// and the names below it need no entry (RFC 6761).
fn in_hosts(name: &str, hosts: &str) -> Vec<IpAddr> {
    let address = |line: &str| {
        let mut words = line.split('#').next()?.split_whitespace();
        let address = words.next()?.parse().ok()?;

        words.any(|word| word.eq_ignore_ascii_case(name)).then_some(address)
    };

    let mut found: Vec<IpAddr> = hosts.lines().filter_map(address).collect();
    found.sort_by_key(IpAddr::is_ipv6);

    let last_label = name.rsplit('.').next().unwrap_or(name);
    if found.is_empty() && last_label.eq_ignore_ascii_case("localhost") {
        return vec![Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()];
    }
    found
}

/// Returns the full names that a name may stand for, in the order of resolv.conf(5).
fn candidates(host: &str, config: &Config) -> Vec<String> {
    if let Some(absolute) = host.strip_suffix('.') {
        return vec![absolute.to_owned()];
    }

    let domains = config.get_last_search_or_domain().map(|domain| domain.trim_matches('.'));
    let mut names: Vec<String> = domains
        .filter(|domain| !domain.is_empty())
        .map(|domain| format!("{host}.{domain}"))
        .collect();

    let is_qualified = host.matches('.').count() >= config.ndots as usize;
    names.insert(if is_qualified { 0 } else { names.len() }, host.to_owned());
    names
}
