//! Tests of `quipu dev` and of clusters of `quipu serve` as processes: how they form, stop and
//! report errors.

use std::path::PathBuf;
use std::process::{Command, Stdio};

use quipu_launcher::addresses;
use quipu_launcher::process::Process;
use rustix::process::{Pid, Signal, kill_process};

/// A directory and an address for one test.
struct Place {
    path: PathBuf,
    host: String,
    _directory: tempfile::TempDir,
}

impl Place {
    fn new() -> Place {
        let directory = tempfile::tempdir().unwrap();
        let host = addresses::free_host().to_string();
        Place { path: directory.path().into(), host, _directory: directory }
    }

    fn quipu(&self, words: &[&str]) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_quipu"));
        command.args(words).env_clear();
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped());
        command
    }

    fn dev(&self) -> Process {
        self.dev_of("3")
    }

    fn dev_of(&self, nodes: &str) -> Process {
        let listen = format!("{}:9092", self.host);
        let home = self.path.to_str().unwrap();
        Process::start(self.quipu(&[
            "dev",
            "--nodes",
            nodes,
            "--listen",
            &listen,
            "--data-dir",
            home,
        ]))
    }

    /// Returns the pid of a broker, from the lock file in its directory.
    fn pid(&self, id: &str) -> Pid {
        let held = std::fs::read_to_string(self.path.join(id).join(".lock")).unwrap();
        Pid::from_raw(held.lines().next().unwrap().trim().parse().unwrap()).unwrap()
    }
}

/// Parses a line such as `1 | ... epoch 3, led by broker 2`. Returns the broker that logged it, and
/// the leader.
fn leader_in(line: &str) -> Option<(String, String)> {
    let (by, what) = line.split_once(" | ")?;
    let (_, rest) = what.split_once("led by broker ")?;

    // The fields of the event follow its text.
    let (leader, fields) = rest.split_once(' ')?;
    assert!(fields.starts_with(&format!("broker={leader} epoch=")), "{line}");

    Some((by.to_string(), leader.to_string()))
}

/// Waits until the three brokers have formed their cluster. Returns its leader.
fn formed(dev: &mut Process) -> String {
    let mut leader = None;
    let mut members = 0;
    // All three brokers are needed before the cluster has formed.
    dev.read_until(|line| {
        leader = leader_in(line).map(|(_, leads)| leads).or(leader.take());
        members += usize::from(line.contains("this broker belongs to the cluster"));
        leader.clone().filter(|_| members == 3)
    })
}

#[test]
fn dev_cluster_elects_another_leader_and_stops_together() {
    let place = Place::new();
    let mut dev = place.dev();
    let leader = formed(&mut dev);
    kill_process(place.pid(&leader), Signal::KILL).unwrap();
    dev.read_until(|line| {
        line.contains(&format!("broker {leader} has ended (signal: 9")).then_some(())
    });
    let again = dev.read_until(|line| line.contains("quipu serve").then(|| line.to_string()));
    assert!(again.contains(&format!("--node-id {leader} ")), "{again}");
    let (by, next) = dev.read_until(|line| leader_in(line).filter(|(_, next)| *next != leader));
    assert!(by != next && by != leader);
    dev.signal(Signal::INT);
    let (code, rest) = dev.outcome();
    assert_eq!(code, Some(0), "{rest}");
    assert!(rest.contains("SIGINT: stopping all brokers"), "{rest}");
    for id in ["1", "2", "3"].iter().filter(|id| **id != leader) {
        let stopped = |line: &str| {
            line.starts_with(&format!("{id} | ")) && line.ends_with("everything is on disk")
        };
        assert!(rest.lines().any(stopped), "broker {id} stops in order:\n{rest}");
    }
}

#[test]
fn dev_brokers_at_localhost_form_a_cluster() {
    let place = Place::new();
    let port = addresses::free_ports(2).start;
    let listen = format!("localhost:{port}");
    let home = place.path.to_str().unwrap();
    let mut dev = Process::start(place.quipu(&[
        "dev",
        "--nodes",
        "2",
        "--listen",
        &listen,
        "--data-dir",
        home,
    ]));
    let mut members = 0;
    dev.read_until(|line| {
        members += usize::from(line.contains("this broker belongs to the cluster"));
        (members == 2).then_some(())
    });
    let mut ask =
        place.quipu(&["topic", "create", "t", "--replication-factor", "2", "--bootstrap", &listen]);
    let printed = ask.output().unwrap();
    assert!(printed.status.success(), "{}", String::from_utf8_lossy(&printed.stderr));
}

/// A suspended process. Dropping it resumes the process.
struct Held(Pid);

impl Held {
    fn new(pid: Pid) -> Held {
        kill_process(pid, Signal::STOP).unwrap();
        Held(pid)
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        let _ = kill_process(self.0, Signal::CONT);
    }
}

/// Runs a command until it ends with this exit code. Returns its output.
fn said(place: &Place, bootstrap: &str, code: i32, words: &[&str]) -> serde_json::Value {
    let mut printed = serde_json::Value::Null;
    for _ in 0..300 {
        let mut command = place.quipu(words);
        command.args(["-b", bootstrap, "--format", "json"]).stdout(Stdio::piped());
        let output = command.output().unwrap();
        printed = serde_json::from_slice(&output.stdout).unwrap_or_default();
        if output.status.code() == Some(code) {
            return printed;
        }
    }
    panic!("{words:?} does not end with {code}: {printed}");
}

#[test]
fn health_names_a_stopped_broker_and_its_partitions() {
    let place = Place::new();
    let mut dev = place.dev();
    let leader = formed(&mut dev);
    let silent = ["1", "2", "3"].into_iter().find(|id| *id != leader).unwrap();
    let id: i32 = silent.parse().unwrap();
    // This broker is not the active controller, so it has to ask the controller.
    let asked = (1..=3).find(|other| *other != id && other.to_string() != leader).unwrap();
    let bootstrap = format!("{}:{}", place.host, 9091 + asked);
    // The request is refused until all three brokers are active.
    said(
        &place,
        &bootstrap,
        0,
        &["topic", "create", "t", "-r", "3", "-c", "min.insync.replicas=3"],
    );
    let health = |code| said(&place, &bootstrap, code, &["cluster", "health"]);
    health(0);
    let held = Held::new(place.pid(silent));
    dev.read_until(|line| line.contains(&format!("broker {silent} is fenced")).then_some(()));
    let printed = health(3);
    let kinds = printed["problems"]
        .as_array()
        .unwrap()
        .iter()
        .map(|p| (p["kind"].as_str().unwrap(), &p["nodes"]));
    let kinds: Vec<_> = kinds.collect();
    assert!(kinds.contains(&("broker_missing", &serde_json::json!([id]))), "{printed}");
    drop(held);
    health(0);
}

#[test]
fn single_broker_grows_to_a_cluster_of_three() {
    let place = Place::new();
    let alone = place.dev_of("1");
    let at = |port: u16| format!("{}:{port}", place.host);
    let lines = place.path.join("lines");
    std::fs::write(&lines, "kept\n").unwrap();
    said(&place, &at(9092), 0, &["produce", "t", "--file", lines.to_str().unwrap()]);
    alone.signal(Signal::INT);
    assert_eq!(alone.outcome().0, Some(0));
    let _three = place.dev();
    let voters = || {
        let printed = said(&place, &at(9094), 0, &["cluster", "info"]);
        let replicas = printed["quorum"]["replicas"].as_array().unwrap();
        replicas.iter().filter(|replica| replica["role"] != "observer").count()
    };
    assert!((0..300).any(|_| voters() == 3));
    assert_eq!(said(&place, &at(9093), 0, &["consume", "t", "-e"])["payload"], "kept");
}

#[test]
fn dev_stops_all_brokers_if_one_cannot_start() {
    let place = Place::new();
    let second = place.path.join("2");
    let listen = format!("{}:1234", place.host);
    let words =
        ["serve", "--node-id", "2", "--listen", &listen, "--data-dir", second.to_str().unwrap()];
    let mut holder = Process::start(place.quipu(&words));
    holder.read_until(|line| line.contains("opened the data directory").then_some(()));
    let (code, printed) = place.dev().outcome();
    assert_eq!(code, Some(1), "{printed}");
    assert!(
        printed.contains("2 | error: the data directory") && printed.contains("in use by process"),
        "{printed}"
    );
    assert!(printed.ends_with("error: broker 2 failed (exit status: 1), see above\n"), "{printed}");
}

#[test]
fn broker_stops_when_its_parent_exits() {
    let place = Place::new();
    let listen = format!("{}:9092", place.host);
    let home = place.path.to_str().unwrap();
    let mut command =
        place.quipu(&["serve", "--listen", &listen, "--data-dir", home, "--stop-at-eof"]);
    let (input, parent) = std::io::pipe().unwrap();
    command.stdin(input);
    let mut broker = Process::start(command);
    broker.read_until(|line| line.contains("opened the data directory").then_some(()));
    assert!(broker.ended().is_none());
    drop(parent);
    let (code, rest) = broker.outcome();
    assert_eq!(code, Some(0), "{rest}");
    assert!(
        rest.contains("end of standard input: stopping") && rest.contains("everything is on disk"),
        "{rest}"
    );
}

#[test]
fn peer_port_in_use_is_reported_with_its_flag() {
    let place = Place::new();
    let clients = format!("{}:9092", place.host);
    let peers = format!("{}:19092", place.host);
    let _taken = std::net::TcpListener::bind(&peers).unwrap();
    let voters = format!("1@{peers},2@{}:19093", place.host);
    let home = place.path.to_str().unwrap();
    let command =
        place.quipu(&["serve", "--listen", &clients, "--voters", &voters, "--data-dir", home]);
    let (code, printed) = Process::start(command).outcome();
    assert_eq!(code, Some(1));
    let expected = format!(
        "another process listens at {peers} already; stop it, or choose another port with \
         --peer-listen"
    );
    assert!(printed.contains(&expected), "{printed}");
}
