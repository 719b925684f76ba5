//! Brokers that a test starts with different flags each time, as operators do, and the `quipu`
//! command line against them.

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use quipu_launcher::addresses;
use quipu_launcher::process::Process;
use tempfile::TempDir;

use crate::directory;
use crate::kafka::until;
use crate::process::quipu;
use crate::view::View;

/// The timeout of everything that a test waits for.
pub const PATIENCE: Duration = Duration::from_secs(120);

/// Brokers 1, 2, 3... of one test. Dropping the cluster kills them and removes their directory,
/// unless the test fails.
#[derive(Debug)]
pub struct ManualCluster {
    /// The binary for the next starts. `None` is the binary under test.
    pub(crate) binary: Option<PathBuf>,
    /// The most memory that a broker of the next starts may allocate.
    pub memory_bytes: Option<u64>,
    directory: TempDir,
    configs: Vec<String>,
    members: Vec<Member>,
}

/// One broker, across all its starts.
#[derive(Debug)]
struct Member {
    /// The address for clients.
    clients: SocketAddr,
    /// The address for other brokers.
    peers: SocketAddr,
    /// The process of the last start. Each start has its own log file.
    process: Process,
    lives: usize,
}

/// The output and the exit code of a command.
#[derive(Clone, Debug)]
pub struct Told {
    /// The exit code; -1 after a signal.
    pub code: i32,
    /// Standard output, then standard error.
    pub text: String,
}

impl Told {
    /// Runs a command to its end.
    pub fn of(command: &mut Command) -> Told {
        let output = command.output().expect("the command line starts");
        let text = [output.stdout, output.stderr].concat();
        let code = output.status.code().unwrap_or(-1);
        Told { code, text: String::from_utf8_lossy(&text).into_owned() }
    }
}

impl ManualCluster {
    /// Reserves addresses for `count` brokers. Each broker starts with these `name=value` configs.
    pub fn new(count: usize, configs: &[&str]) -> ManualCluster {
        let directory = directory::create("quipu-cluster");
        let addresses = addresses::free(2 * count);
        let member = |pair: &[SocketAddr]| Member {
            clients: pair[0],
            peers: pair[1],
            process: Process::new(quipu(), directory.path().join("never-started.log")),
            lives: 0,
        };
        let members = addresses.chunks(2).map(member).collect();
        let configs = configs.iter().map(|config| (*config).to_string()).collect();
        ManualCluster { binary: None, memory_bytes: None, directory, configs, members }
    }

    /// Returns the value of `--voters` for these brokers.
    pub fn voters(&self, ids: &[i32]) -> String {
        let one = |id: &i32| format!("{id}@{}", self.members[place(*id)].peers);
        ids.iter().map(one).collect::<Vec<_>>().join(",")
    }

    /// Returns the address at which clients reach a broker.
    pub fn address(&self, id: i32) -> SocketAddr {
        self.members[place(id)].clients
    }

    /// Returns the address at which other brokers reach one.
    pub fn peer_address(&self, id: i32) -> String {
        self.members[place(id)].peers.to_string()
    }

    /// Gives a stopped broker new addresses, as a move to another machine does.
    pub fn change_addresses(&mut self, id: i32) {
        let addresses = addresses::free(2);
        let member = &mut self.members[place(id)];
        (member.clients, member.peers) = (addresses[0], addresses[1]);
    }

    /// Returns the default data directory of a broker.
    pub fn home(&self, id: i32) -> PathBuf {
        self.directory.path().join(id.to_string())
    }

    /// Starts a broker with these flags and does not wait for it. Adds `--data-dir` if they
    /// name no directory, `--listen` if they have neither that nor `--config`, and `--peer-listen`
    /// with `--voters` or `--join`.
    pub fn start(&mut self, id: i32, flags: &[&str]) {
        self.start_in(id, flags, &[]);
    }

    /// Starts a broker as [`ManualCluster::start`] does, with these environment variables.
    pub fn start_in(&mut self, id: i32, flags: &[&str], environment: &[(String, String)]) {
        let member = &self.members[place(id)];
        assert!(!member.process.is_started(), "broker {id} runs already");
        let clients = member.clients;
        let lives = member.lives + 1;
        let mut words = vec!["serve".to_string(), "--log-format".into(), "text".into()];
        words.extend(["--node-id".into(), id.to_string()]);
        if !flags.contains(&"--listen") && !flags.contains(&"--config") {
            words.extend(["--listen".into(), clients.to_string()]);
        }
        if !flags.iter().any(|flag| *flag == "--data-dir" || flag.starts_with("log.dirs=")) {
            words.extend(["--data-dir".into(), self.home(id).to_string_lossy().into_owned()]);
        }
        // A single broker has no peers.
        if flags.contains(&"--voters") || flags.contains(&"--join") {
            words.extend(["--peer-listen".into(), member.peers.to_string()]);
        }
        words.extend(self.configs.iter().flat_map(|config| ["--set".to_string(), config.clone()]));
        words.extend(flags.iter().map(|flag| (*flag).to_string()));
        let log = self.directory.path().join(format!("broker-{id}-life-{lives}.log"));

        let mut command = self.binary.as_ref().map_or_else(quipu, Command::new);
        if let Some(bytes) = self.memory_bytes {
            command = with_memory(&command, bytes);
        }
        command.args(words).envs(environment.iter().cloned()).stdin(Stdio::null());
        let mut process = Process::new(command, log);
        process.spawn();
        let member = &mut self.members[place(id)];
        (member.process, member.lives) = (process, lives);
    }

    /// Starts these brokers as the voters of a cluster, and waits until they are in sync. Returns
    /// their value of `--voters`.
    pub fn start_voters(&mut self, ids: &[i32]) -> String {
        let voters = self.voters(ids);
        ids.iter().for_each(|id| self.start(*id, &["--voters", &voters]));

        self.in_sync(ids);
        voters
    }

    /// Returns the process of a broker.
    pub fn process(&mut self, id: i32) -> &mut Process {
        &mut self.members[place(id)].process
    }

    /// Shuts a broker down cleanly and waits until it has ended.
    pub fn stop(&mut self, id: i32) {
        self.process(id).ask_to_stop();
        self.process(id).wait_for_end();
    }

    /// Returns everything that a broker has printed since its last start.
    pub fn log(&self, id: i32) -> String {
        self.members[place(id)].process.log()
    }

    /// Waits until a broker has ended by itself, and returns its exit status. Returns `None` if it
    /// answers clients instead.
    pub fn refusal(&mut self, id: i32) -> Option<ExitStatus> {
        let started = Instant::now();
        loop {
            if let Some(status) = self.process(id).ended() {
                self.process(id).end();
                return Some(status);
            }
            if self.view(id).is_some() {
                return None;
            }
            let late = started.elapsed() > PATIENCE;
            assert!(!late, "broker {id} neither ended nor answered clients within {PATIENCE:?}");
            std::thread::sleep(Duration::from_millis(50));
        }
    }

    /// Returns the addresses of these brokers for clients, as `HOST:PORT,...`.
    pub fn bootstrap(&self, ids: &[i32]) -> String {
        let one = |id: &i32| self.address(*id).to_string();
        ids.iter().map(one).collect::<Vec<_>>().join(",")
    }

    /// Returns the cluster as one broker describes it, or `None` if the broker does not answer.
    pub fn view(&self, id: i32) -> Option<View> {
        View::ask(self.address(id))
    }

    /// Waits until exactly these brokers are alive, agree, and have every replica in sync.
    pub fn in_sync(&mut self, ids: &[i32]) -> View {
        self.agree("all replicas are in sync", ids, |view| {
            view.brokers == ids
                && view.partitions.values().all(|at| at.leader >= 0 && at.isr == at.replicas)
        })
    }

    /// Waits until these brokers all describe the same cluster and `is_so` is true for it. Returns
    /// that description.
    pub fn agree(&mut self, what: &str, ids: &[i32], is_so: impl Fn(&View) -> bool) -> View {
        self.agree_within(PATIENCE, what, ids, is_so)
    }

    /// Waits as [`ManualCluster::agree`] does, with another timeout.
    pub(crate) fn agree_within(
        &mut self,
        timeout: Duration,
        what: &str,
        ids: &[i32],
        is_so: impl Fn(&View) -> bool,
    ) -> View {
        let started = Instant::now();
        loop {
            for id in ids {
                if let Some(status) = self.process(*id).ended() {
                    panic!("broker {id} has ended by itself: {status}");
                }
            }
            let views: Vec<Option<View>> = ids.iter().map(|id| self.view(*id)).collect();
            if let [Some(first), others @ ..] = &views[..]
                && is_so(first)
                && others.iter().all(|other| other.as_ref() == Some(first))
            {
                return first.clone();
            }
            assert!(started.elapsed() < timeout, "{what}: not within {timeout:?}: {views:#?}");
            std::thread::sleep(Duration::from_millis(50));
        }
    }

    /// Returns the voters of the metadata quorum, alive or not, as these brokers describe it.
    pub fn electorate(&self, ids: &[i32]) -> Vec<i32> {
        let ask = |id: &i32| View::electorate(self.address(*id));
        // Only the leader of the quorum names voters.
        let told = ids.iter().filter_map(ask).find(|voters| !voters.is_empty());
        told.unwrap_or_default().into_iter().map(|(id, _)| id).collect()
    }

    /// Waits until exactly these brokers (`ids`) are voters of the metadata quorum.
    pub fn elected_by(&self, ids: &[i32], asked: &[i32]) {
        until(&format!("the voters are {ids:?}"), PATIENCE, || self.electorate(asked) == ids);
    }

    /// Runs `quipu` with these arguments, and these brokers as `--bootstrap`.
    pub fn quipu(&self, ids: &[i32], words: &[&str]) -> Told {
        Told::of(quipu().args(words).args(["--bootstrap", &self.bootstrap(ids)]))
    }

    /// Waits until a broker reports a loss, and acknowledges the losses of all brokers.
    pub fn acknowledge_losses(&self, ids: &[i32]) {
        until("a loss is acknowledged", PATIENCE, || {
            self.quipu(ids, &["cluster", "acknowledge-losses"]).text.contains("acknowledged: ")
        });
    }

    /// Waits until `quipu cluster health` reports no problem.
    pub fn healthy(&self, ids: &[i32]) {
        let started = Instant::now();
        loop {
            let told = self.quipu(ids, &["cluster", "health"]);
            if told.code == 0 {
                return;
            }
            assert!(started.elapsed() < PATIENCE, "not healthy after {PATIENCE:?}: {told:#?}");
            std::thread::sleep(Duration::from_millis(500));
        }
    }
}

impl Drop for ManualCluster {
    fn drop(&mut self) {
        self.members.iter_mut().for_each(|member| member.process.end());
        if !std::thread::panicking() {
            return;
        }

        self.directory.disable_cleanup(true);
        for (member, id) in self.members.iter().zip(1..) {
            eprintln!("\nbroker {id}, the end of its last log:\n{}", member.process.last_lines(10));
        }
        eprintln!(
            "\nThe logs and the data of all brokers are kept in {}",
            self.directory.path().display()
        );
    }
}

/// Copies `from` over `to` as `cp -a from/. to/` does: files that exist only in `to` are kept.
pub fn copy_over(from: &Path, to: &Path) {
    fs::create_dir_all(to).expect("a directory can be made");
    let status =
        Command::new("cp").arg("-a").arg(from.join(".")).arg(to).status().expect("cp starts");
    assert!(status.success(), "{} cannot be copied to {}", from.display(), to.display());
}

fn place(id: i32) -> usize {
    id as usize - 1
}

/// Returns a command that runs the program of another one with a limit on its data.
fn with_memory(command: &Command, bytes: u64) -> Command {
    let script = format!(r#"ulimit -d {} && exec "$0" "$@""#, bytes / 1024);

    let mut limited = Command::new("sh");
    limited.args(["-c", &script]).arg(command.get_program());
    limited
}
