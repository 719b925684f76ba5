//! A cluster of three brokers. Each is a process that a test can kill, pause, stop, or start again
//! with an empty disk.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use quipu_launcher::process::Process;

use crate::manual_cluster::ManualCluster;
use crate::view::View;

/// The ids of the brokers.
pub const BROKERS: [i32; 3] = [1, 2, 3];

/// The timeout until every broker is back and in sync.
const WHOLE: Duration = Duration::from_secs(180);

/// A cluster. Dropping it kills the brokers and removes their directory. If the test fails, it
/// keeps the directory and prints its path.
#[derive(Debug)]
pub struct Cluster {
    brokers: ManualCluster,
}

impl Cluster {
    /// Starts three brokers with these `name=value` configs in addition to the defaults, and waits
    /// until they form a cluster.
    pub fn start(configs: &[&str]) -> Cluster {
        Cluster::start_from(None, configs)
    }

    /// Starts three brokers of this binary. `None` is the binary under test.
    pub fn start_from(binary: Option<&Path>, configs: &[&str]) -> Cluster {
        let mut brokers = ManualCluster::new(BROKERS.len(), configs);
        brokers.binary = binary.map(Path::to_path_buf);

        let mut cluster = Cluster { brokers };
        BROKERS.iter().for_each(|id| cluster.start_voter(*id));
        cluster.whole();
        cluster
    }

    /// Shuts a broker down cleanly, and starts this binary in its place. `None` is the binary under
    /// test.
    pub fn replace(&mut self, id: i32, binary: Option<&Path>) {
        self.brokers.stop(id);
        self.start_with(id, binary);
    }

    /// Starts this binary as a broker that is not running. `None` is the binary under test.
    pub fn start_with(&mut self, id: i32, binary: Option<&Path>) {
        self.brokers.binary = binary.map(Path::to_path_buf);
        self.start_voter(id);
    }

    fn start_voter(&mut self, id: i32) {
        let voters = self.brokers.voters(&BROKERS);
        self.brokers.start(id, &["--voters", &voters]);
    }

    /// Returns the addresses of all brokers for clients, as `HOST:PORT,...`.
    pub fn bootstrap(&self) -> String {
        self.brokers.bootstrap(&BROKERS)
    }

    /// Returns the address at which clients reach a broker.
    pub fn address(&self, id: i32) -> SocketAddr {
        self.brokers.address(id)
    }

    /// Returns the process of a broker.
    pub fn broker(&mut self, id: i32) -> &mut Process {
        self.brokers.process(id)
    }

    /// Removes the data directory of a broker that is not running.
    pub fn empty(&mut self, id: i32) {
        fs::remove_dir_all(self.brokers.home(id)).expect("a data directory can be removed");
    }

    /// Waits until all brokers agree on the active controller and on all leaders, and every replica
    /// is in sync. Returns the state that they agree on. Panics if that takes too long or a broker
    /// has ended by itself.
    pub fn whole(&mut self) -> View {
        let addresses = BROKERS.map(|id| self.address(id));

        // A broker whose disk was emptied has to become a voter again.
        let all_vote = |view: &View| {
            let leader = BROKERS.iter().position(|id| *id == view.controller);
            let voters = leader.and_then(|at| View::voters(addresses[at]));
            voters.is_some_and(|voters| voters == BROKERS)
        };

        self.brokers.agree_within(WHOLE, "the cluster is whole", &BROKERS, |view| {
            view.is_whole(&BROKERS) && all_vote(view)
        })
    }
}
