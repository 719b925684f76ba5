//! The ports of a cluster for tests. They stay the same while brokers come and go, and no other
//! process is given one of them.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::{fmt, io};

use tokio::net::TcpSocket;

/// The ways to one broker.
pub(super) struct BrokerRoutes {
    pub(super) id: u16,
    pub(super) clients: Route,
    /// `None` if there is only one broker.
    pub(super) peers: Option<Route>,
}

/// The two ports of a proxy.
pub(super) struct Route {
    /// Where the proxy listens. This is the address that the broker advertises.
    pub(super) outer: Port,
    /// Where the broker listens.
    pub(super) inner: Port,
}

/// An address to listen at.
pub(super) struct Port {
    pub(super) address: SocketAddr,
    /// A socket that is bound and never listens. The system then gives the port to nobody who asks
    /// for a free one, but a listener with `SO_REUSEADDR` may name it.
    _holder: Option<TcpSocket>,
}

impl Port {
    pub(super) fn fixed(address: SocketAddr) -> Port {
        Port { address, _holder: None }
    }

    /// Reserves a free port until it is dropped.
    pub(super) fn reserve(host: IpAddr) -> io::Result<Port> {
        // On macOS, two sockets can share a port only if their addresses differ.
        let (holder, any): (_, IpAddr) = match host {
            IpAddr::V4(_) => (TcpSocket::new_v4()?, Ipv4Addr::UNSPECIFIED.into()),
            IpAddr::V6(_) => (TcpSocket::new_v6()?, Ipv6Addr::UNSPECIFIED.into()),
        };
        holder.set_reuseaddr(true)?;
        holder.bind(SocketAddr::new(any, 0))?;

        let address = SocketAddr::new(host, holder.local_addr()?.port());
        Ok(Port { address, _holder: Some(holder) })
    }

    pub(super) fn reserve_on_loopback() -> io::Result<Port> {
        Port::reserve(Ipv4Addr::LOCALHOST.into())
    }
}

impl fmt::Display for Port {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.address.fmt(f)
    }
}
