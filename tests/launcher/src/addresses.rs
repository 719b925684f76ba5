//! Loopback addresses that belong to one test process until it ends, also while its brokers are
//! down.
//!
//! A process reserves a block of TCP ports by binding the first one for UDP. `launcher.py` follows
//! the same rule with the same numbers, so suites in both languages can run at the same time.

use std::io::ErrorKind;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::ops::Range;
use std::sync::Mutex;

use socket2::{Domain, Socket, Type};

/// These ports are below those that systems assign to outgoing connections. So no connection gets
/// the port of a broker that is down.
const PORTS: Range<u16> = 10_000..19_000;
const BLOCK: u16 = 50;

/// The distance from a port for clients to the port for brokers in `quipu dev`.
const PEER_DISTANCE: u16 = 10_000;

static RESERVED: Mutex<Reserved> = Mutex::new(Reserved::new());

/// Returns `count` addresses at 127.0.0.1.
pub fn free(count: usize) -> Vec<SocketAddr> {
    (0..count).map(|_| (Ipv4Addr::LOCALHOST, free_ports(1).start).into()).collect()
}

/// Returns consecutive ports. They and the ports 10,000 above them are free at 127.0.0.1 and ::1.
pub fn free_ports(count: u16) -> Range<u16> {
    RESERVED.lock().expect("an earlier test has found its ports").take(count)
}

/// Returns a host at which a test can use fixed ports. Linux gives a process all of 127.0.0.0/8.
pub fn free_host() -> Ipv4Addr {
    let [high, low] = free_ports(1).start.to_be_bytes();

    Ipv4Addr::new(127, high, low, 1)
}

/// The blocks of one process.
struct Reserved {
    locks: Vec<UdpSocket>,
    unused: Range<u16>,
}

impl Reserved {
    const fn new() -> Reserved {
        Reserved { locks: Vec::new(), unused: 0..0 }
    }

    fn take(&mut self, count: u16) -> Range<u16> {
        assert!(count <= BLOCK, "a block has only {BLOCK} ports");

        loop {
            if self.unused.len() < count.into() {
                self.reserve_block();
            }

            let ports = self.unused.start..self.unused.start + count;
            self.unused.start = ports.end;
            if ports.clone().all(|port| is_free(port) && is_free(port + PEER_DISTANCE)) {
                return ports;
            }
        }
    }

    fn reserve_block(&mut self) {
        // Processes begin at different blocks, to avoid clients that an earlier run has left.
        let mut blocks: Vec<u16> = PORTS.step_by(BLOCK.into()).collect();
        let start = std::process::id() as usize % blocks.len();
        blocks.rotate_left(start);

        for first in blocks {
            if let Ok(lock) = UdpSocket::bind((Ipv4Addr::LOCALHOST, first)) {
                self.locks.push(lock);
                self.unused = first..first + BLOCK;
                return;
            }
        }
        panic!("all ports in {PORTS:?} are reserved");
    }
}

/// Returns whether no program listens at a port. The probe itself does not listen: a child process
/// that another thread is starting holds a copy of it for a moment.
fn is_free(port: u16) -> bool {
    let probe = |host: IpAddr| {
        let address = SocketAddr::new(host, port);
        let socket = Socket::new(Domain::for_address(address), Type::STREAM, None)?;

        socket.set_reuse_address(true)?;
        socket.bind(&address.into())
    };

    let hosts = [Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()];
    !hosts.into_iter().any(|host| probe(host).is_err_and(|e| e.kind() == ErrorKind::AddrInUse))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn free_addresses_are_unique() {
        let found = BTreeSet::from_iter([free(6), free(6)].concat());

        found.iter().for_each(|address| drop(TcpListener::bind(address).expect("it is free")));
        assert_eq!(found.len(), 12);
    }

    #[test]
    fn two_owners_share_no_port() {
        let mut owners = [Reserved::new(), Reserved::new()];
        let ports: BTreeSet<u16> = (0..100).flat_map(|turn| owners[turn % 2].take(3)).collect();

        assert_eq!(ports.len(), 300);
    }

    #[test]
    fn port_with_a_listener_is_left_out() {
        let ports = free_ports(2);
        let _listener = TcpListener::bind((Ipv4Addr::LOCALHOST, ports.start)).unwrap();
        let mut reserved = Reserved { locks: Vec::new(), unused: ports.clone() };

        assert_eq!(reserved.take(1).start, ports.start + 1);
    }
}
