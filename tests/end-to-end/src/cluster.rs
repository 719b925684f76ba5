//! A cluster of three brokers. Each is a process that a test can kill, pause, stop, or start again
//! with an empty disk.

use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use tempfile::TempDir;

use crate::addresses;
use crate::directory;
use crate::process::Process;
use crate::view::View;

/// The ids of the brokers.
pub const BROKERS: [i32; 3] = [1, 2, 3];

/// The timeout until every broker is back and in sync.
const WHOLE: Duration = Duration::from_secs(180);

/// A cluster. Dropping it kills the brokers and removes their directory. If the test fails, it
/// keeps the directory and prints its path.
#[derive(Debug)]
pub struct Cluster {
    directory: TempDir,
    brokers: Vec<Process>,
}

impl Cluster {
    /// Starts three brokers with these `name=value` configs in addition to the defaults, and waits
    /// until they form a cluster.
    pub fn start(configs: &[&str]) -> Cluster {
        Cluster::start_from(None, configs)
    }

    /// Starts three brokers of this binary. `None` is the binary under test.
    pub fn start_from(binary: Option<&Path>, configs: &[&str]) -> Cluster {
        let directory = directory::create("quipu-cluster");
        let addresses = addresses::free(2 * BROKERS.len());
        let (clients, peers) = addresses.split_at(BROKERS.len());
        let voters: Vec<String> =
            BROKERS.iter().zip(peers).map(|(id, address)| format!("{id}@{address}")).collect();
        let broker = |(place, id): (usize, &i32)| {
            let id = id.to_string();
            let client = clients[place].to_string();
            let peer = peers[place].to_string();
            let home = directory.path().join(&id).to_string_lossy().into_owned();
            let flags = [
                ["--node-id", &id],
                ["--listen", &client],
                ["--peer-listen", &peer],
                ["--voters", &voters.join(",")],
                ["--data-dir", &home],
                ["--log-format", "text"],
            ];
            let sets = configs.iter().map(|config| ["--set", config]);
            let words = std::iter::once("serve").chain(flags.into_iter().chain(sets).flatten());
            let log = directory.path().join(format!("broker-{id}.log"));
            let mut process =
                Process::new(clients[place], words.map(str::to_string).collect(), log);
            process.binary = binary.map(Path::to_path_buf);
            process
        };
        let brokers = BROKERS.iter().enumerate().map(broker).collect();
        let mut cluster = Cluster { directory, brokers };
        BROKERS.iter().for_each(|id| cluster.broker(*id).spawn());
        cluster.whole();
        cluster
    }

    /// Returns the addresses of all brokers for clients, as `HOST:PORT,...`.
    pub fn bootstrap(&self) -> String {
        let all: Vec<String> =
            self.brokers.iter().map(|broker| broker.address().to_string()).collect();
        all.join(",")
    }

    /// Returns the process of a broker.
    pub fn broker(&mut self, id: i32) -> &mut Process {
        let place = BROKERS.iter().position(|known| *known == id);
        &mut self.brokers[place.unwrap_or_else(|| panic!("there is no broker {id}"))]
    }

    /// Removes the data directory of a broker that is not running.
    pub fn empty(&mut self, id: i32) {
        fs::remove_dir_all(self.directory.path().join(id.to_string()))
            .expect("a data directory can be removed");
    }

    /// Waits until all brokers agree on the active controller and on all leaders, and every replica
    /// is in sync. Returns the state that they agree on. Panics if that takes too long or a broker
    /// has ended by itself.
    pub fn whole(&mut self) -> View {
        let started = Instant::now();
        loop {
            for (id, broker) in BROKERS.iter().zip(&mut self.brokers) {
                if let Some(status) = broker.ended() {
                    panic!("broker {id} has ended by itself: {status}:\n{}", broker.last_lines(20));
                }
            }
            let views: Vec<Option<View>> =
                self.brokers.iter().map(|broker| View::ask(broker.address())).collect();
            let is_whole =
                |view: &View| view.is_whole(&BROKERS) && BROKERS.contains(&view.controller);
            match &views[..] {
                [Some(first), others @ ..]
                    if is_whole(first)
                        && others.iter().all(|other| other.as_ref() == Some(first))
                        && self.all_vote(first) =>
                {
                    return first.clone();
                }
                _ => {}
            }
            assert!(started.elapsed() < WHOLE, "not whole after {WHOLE:?}: {views:#?}");
            std::thread::sleep(Duration::from_millis(50));
        }
    }
}

impl Cluster {
    /// Returns whether every broker is a voter, including one whose disk was emptied.
    fn all_vote(&self, view: &View) -> bool {
        let leader = BROKERS.iter().position(|id| *id == view.controller);
        let asked = leader.and_then(|at| View::voters(self.brokers[at].address()));
        asked.is_some_and(|voters| voters == BROKERS)
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        self.brokers.iter_mut().for_each(Process::end);
        if !std::thread::panicking() {
            return;
        }

        self.directory.disable_cleanup(true);
        for (id, broker) in BROKERS.iter().zip(&self.brokers) {
            eprintln!(
                "\nbroker {id}, the last lines of {}:\n{}",
                broker.log().display(),
                broker.last_lines(10)
            );
        }
        eprintln!(
            "\nThe logs and the data of all brokers are kept in {}",
            self.directory.path().display()
        );
    }
}
