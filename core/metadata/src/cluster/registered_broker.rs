//! A broker's registration: its current run, its addresses, and whether it is fenced.

use quipu_protocol::ids::{BrokerId, Offset};
use serde::{Deserialize, Serialize};

/// The identity of a data directory. It is drawn when the directory is created, so a wiped disk
/// gets a new one (KIP-858, KIP-853).
pub type DirectoryId = [u8; 16];

/// Returns the id of a run of a broker's process. No two runs have the same id: `number` grows with
/// each run and is durable in the data directory before the run sends anything, and `random`
/// distinguishes copies of one directory.
pub fn incarnation(number: u32, random: u64) -> u64 {
    u64::from(number) << 32 | random & u64::from(u32::MAX)
}

/// The most runs and marks that a data directory stores. It forgets the oldest ones.
pub const MAX_RUNS: usize = 200;

/// The mark of a registration whose run was never stored in its directory. No directory lacks it.
pub const NO_MARK: u64 = 0;

/// Returns whether a directory that stores these runs and marks has never had `mark`. They grow
/// with time, so one that is below a full list may be forgotten: a node that was away for long
/// knows no other.
pub fn lacks_mark(runs: &[u64], mark: u64) -> bool {
    let may_be_forgotten = runs.len() >= MAX_RUNS && mark < runs[0];

    mark != NO_MARK && !may_be_forgotten && !runs.contains(&mark)
}

/// The address of one of a broker's listeners, for clients.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Endpoint {
    /// The listener's name, such as PLAINTEXT.
    pub listener: String,
    /// The advertised host.
    pub host: String,
    /// The advertised port.
    pub port: u16,
}

/// The address at which the other brokers reach a broker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerAddress {
    /// The host.
    pub host: String,
    /// The port.
    pub port: u16,
}

/// A registered broker (Kafka: `BrokerRegistration`).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Registration {
    /// The current run of its process, never used twice. It plays the role of Kafka's broker epoch:
    /// messages from any other run are stale.
    pub incarnation: u64,
    /// The offset of the registration in the metadata log. The broker is unfenced only once it has
    /// read past it.
    pub at: Offset,
    /// Its data directory, or `None` for a node that has always been a single broker.
    pub directory: Option<DirectoryId>,
    /// Its addresses for clients.
    pub endpoints: Vec<Endpoint>,
    /// Its address for other brokers, or `None` for a node that has always been a single broker.
    pub peer: Option<PeerAddress>,
    /// `broker.rack`.
    pub rack: Option<String>,
    /// Whether it is fenced: it leads no partition and is in no ISR.
    pub fenced: bool,
    /// Whether it is in a controlled shutdown.
    pub stopping: bool,
}

impl Registration {
    /// Creates the registration of a single broker, which is never fenced.
    pub fn alone(incarnation: u64) -> Registration {
        Registration {
            incarnation,
            at: Offset(0),
            directory: None,
            endpoints: Vec::new(),
            peer: None,
            rack: None,
            fenced: false,
            stopping: false,
        }
    }

    /// Returns whether a new partition may have a replica on it, even if it is fenced.
    pub fn takes_replicas(&self) -> bool {
        !self.stopping && !self.is_controller_only()
    }

    /// Returns whether this is the registration of a standalone broker.
    pub fn is_alone(&self) -> bool {
        self.peer.is_none()
    }

    /// Returns whether it is a dedicated controller (`process.roles=controller`), which gets no
    /// replicas. Only such a node registers in a cluster without an address for clients.
    pub fn is_controller_only(&self) -> bool {
        self.endpoints.is_empty() && self.peer.is_some()
    }

    /// Returns whether it may lead partitions and be in sync (Kafka:
    /// `ClusterControlManager.isActive`).
    pub fn is_active(&self) -> bool {
        !self.fenced && !self.stopping
    }
}

/// A data directory, as its broker last registered with it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Holder {
    /// The broker.
    pub broker: BrokerId,
    /// The data directory.
    pub directory: DirectoryId,
    /// The newest mark in that directory or, without one, the last run of the broker that used it.
    pub mark: u64,
}
