//! The names of machines and connections in a simulated network, and the addresses of brokers.

/// The port that every broker listens on.
pub const PORT: u16 = 9092;

/// Returns the address at which other brokers reach the broker with this id.
pub fn peer_address(id: usize) -> String {
    format!("broker-{id}:9192")
}

/// A machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Place {
    /// The machine of a client, by its index.
    User(usize),
    /// The machine of a broker, by its index.
    Server(usize),
}

/// Identifies a connection for the whole run.
pub type LinkId = u64;

/// The direction of a packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Way {
    /// From the side that connected.
    Up,
    /// To the side that connected.
    Down,
}
