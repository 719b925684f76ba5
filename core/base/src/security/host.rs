//! The host of an ACL: an address, a network in CIDR notation, or `*`.

use core::net::IpAddr;

/// Returns an address and how many of its last bits may differ.
fn network(host: &str) -> Option<(IpAddr, u32)> {
    let (address, length) =
        host.split_once('/').map_or((host, None), |(address, length)| (address, Some(length)));
    let address: IpAddr = address.parse().ok()?;
    let bits: u32 = if address.is_ipv4() { 32 } else { 128 };
    Some((address.to_canonical(), bits.checked_sub(length.map_or(Ok(bits), str::parse).ok()?)?))
}

/// Returns false for a network that cannot be parsed. Any other text is accepted, as in Kafka, and
/// a name matches no client.
pub(super) fn is_valid(host: &str) -> bool {
    !host.contains('/') || network(host).is_some()
}

/// Returns whether the host of an ACL covers a client's address.
pub(super) fn covers(host: &str, client: &str) -> bool {
    if host == "*" {
        return true;
    }

    let (difference, free) = match (network(host), network(client)) {
        (Some((IpAddr::V4(a), free)), Some((IpAddr::V4(b), _))) => {
            (u128::from(a.to_bits() ^ b.to_bits()), free)
        }
        (Some((IpAddr::V6(a), free)), Some((IpAddr::V6(b), _))) => {
            (a.to_bits() ^ b.to_bits(), free)
        }
        _ => return false,
    };

    difference.unbounded_shr(free) == 0
}

#[test]
fn networks_cover_their_addresses_in_any_spelling() {
    for (host, inside, outside) in [
        ("10.1.2.3", "::ffff:10.1.2.3", "10.1.2.30"),
        ("10.1.2.0/23", "10.1.3.255", "10.1.4.0"),
        ("0.0.0.0/0", "8.8.8.8", "::1"),
        ("0:0:0:0:0:0:0:1", "::1", ""),
        ("fd00::/8", "fdff::1", "fe00::"),
        ("::/0", "ffff::", "10.0.0.1"),
    ] {
        assert!(is_valid(host) && covers(host, inside) && !covers(host, outside), "{host}");
    }

    assert!(["10.0.0.0/33", "10.0.0/8", "::/"].iter().all(|host| !is_valid(host)));
}
