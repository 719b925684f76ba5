//! Free loopback addresses for the servers of a test. They stay reserved while those servers are
//! down.

use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::ops::Range;
use std::sync::atomic::{AtomicU32, Ordering};

/// The range of ports to search. It is below the ephemeral ports, which systems assign to outgoing
/// connections. So no connection gets the port of a broker that is down, and a client that
/// reconnects to this broker cannot connect to itself.
const PORTS: Range<u16> = 12_000..32_000;

/// Returns `count` addresses that no process listens on, which it finds by listening on them. It
/// returns each address at most once in a process.
pub fn free(count: usize) -> Vec<SocketAddr> {
    static TRIED: AtomicU32 = AtomicU32::new(0);
    let range = u32::from(PORTS.end - PORTS.start);
    // Test processes that run at the same time begin at different ports.
    let start = std::process::id().wrapping_mul(97);
    let tried = std::iter::repeat_with(|| {
        start.wrapping_add(TRIED.fetch_add(1, Ordering::Relaxed)) % range
    });
    let ports = tried.take(range as usize).map(|step| PORTS.start + step as u16);
    let free = ports.filter(|port| TcpListener::bind((Ipv4Addr::LOCALHOST, *port)).is_ok());
    let found: Vec<SocketAddr> =
        free.take(count).map(|port| SocketAddr::from((Ipv4Addr::LOCALHOST, port))).collect();
    assert_eq!(found.len(), count, "the loopback has no free ports in {PORTS:?}");
    found
}

#[test]
fn free_addresses_are_unique() {
    let mut found = [free(6), free(6)].concat();
    found.iter().for_each(|address| drop(TcpListener::bind(address).expect("it is free")));
    found.sort_unstable();
    found.dedup();
    assert_eq!(found.len(), 12);
}
