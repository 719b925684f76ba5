//! Tests of `quipu serve` as a process: its output, its errors, and how it stops.

mod platforms;

use std::io::Write;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, TcpListener, TcpStream};
use std::path::PathBuf;
use std::process::{Command, Output, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use quipu_launcher::addresses;
use quipu_launcher::process::Process;
use rustix::process::Signal;

use self::platforms::port_in;
use crate::broker::quipu;

/// A data directory for one test. Dropping it deletes the directory.
struct Place {
    path: PathBuf,
    /// The parent of `path`, which also holds the config file.
    _parent: tempfile::TempDir,
}

impl Place {
    fn new() -> Place {
        let parent = tempfile::tempdir().unwrap();
        let path = parent.path().join("data");
        std::fs::create_dir(&path).unwrap();
        Place { path, _parent: parent }
    }

    /// Returns the command for a broker with this directory, on a port that the system chooses.
    fn serve(&self, more: &[&str]) -> Command {
        self.serve_at("127.0.0.1:0", more)
    }

    fn serve_at(&self, address: &str, more: &[&str]) -> Command {
        let mut command = quipu();
        command.args(["serve", "--listen", address, "--data-dir"]).arg(&self.path).args(more);
        command.stdin(Stdio::null());
        command
    }

    /// Returns the command for a broker with this directory and a config file of Kafka.
    fn serve_by(&self, properties: &str) -> Command {
        let file = self.path.with_extension("properties");
        std::fs::write(&file, properties).unwrap();
        let mut command = quipu();
        command.arg("serve").arg("--config").arg(file).arg("--data-dir").arg(&self.path);
        command.stdin(Stdio::null());
        command
    }

    fn lock_file(&self) -> PathBuf {
        self.path.join(".lock")
    }
}

fn refused(output: Output) -> String {
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    String::from_utf8(output.stderr).unwrap()
}

#[test]
fn broker_prints_its_banner_and_stops_cleanly() {
    let place = Place::new();
    let broker = Process::ready(place.serve(&["--node-id", "7"]));
    assert_eq!(broker.banner_value("quipu"), env!("CARGO_PKG_VERSION"));
    assert_eq!(broker.banner_value("broker"), "7");
    assert_eq!(broker.banner_value("cluster").len(), 22);
    assert_eq!(broker.banner_value("listening"), broker.banner_value("advertised"));
    assert!(broker.banner_value("durability").starts_with("synced"));
    TcpStream::connect(broker.banner_value("listening")).unwrap();
    let cluster = broker.banner_value("cluster");
    let (code, logged) = broker.stop(Signal::TERM);
    assert_eq!(code, Some(0), "{logged}");
    assert!(
        logged.lines().all(|line| line.starts_with('{')),
        "logs are JSON when nobody looks:\n{logged}"
    );
    assert!(logged.contains("everything is on disk"), "{logged}");

    let again = Process::ready(place.serve(&["--node-id", "7"]));
    assert_eq!(again.banner_value("cluster"), cluster);
    let (code, logged) = again.stop(Signal::INT);
    assert_eq!(code, Some(0));
    assert!(logged.contains("\"clean\":true"), "{logged}");
}

#[test]
fn config_files_of_every_kafka_generation_start_a_broker() {
    let with_zookeeper = "broker.id=7\nlisteners=PLAINTEXT://127.0.0.1:0\n\
                          zookeeper.connect=z:2181\nzookeeper.set.acl=true";
    let controller = quipu_launcher::addresses::free(1)[0];
    let combined = format!(
        "process.roles=broker,controller\nnode.id=7\ncontroller.quorum.voters=7@{controller}\n\
         listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://{controller}\n\
         controller.listener.names=CONTROLLER\n\
         listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL\n\
         num.network.threads=9"
    );

    let plugins = "node.id=7\nlisteners=IN://127.0.0.1:0\n\
                   listener.security.protocol.map=IN:PLAINTEXT\n\
                   listener.name.in.ssl.keystore.location=/k\nconfluent.license=x";
    let oldest = "broker.id=7\nhost.name=127.0.0.1\nport=0\nlog.cleanup.interval.mins=1\n\
                  enable.zookeeper=true";
    for (file, in_vain) in [
        (oldest, "enable.zookeeper, log.cleanup.interval.mins"),
        (with_zookeeper, "zookeeper.connect, zookeeper.set.acl"),
        (&combined, "num.network.threads"),
        (plugins, "confluent.license, listener.name.in.ssl.keystore.location"),
    ] {
        let place = Place::new();
        let broker = Process::ready(place.serve_by(file));
        assert_eq!(broker.banner_value("broker"), "7", "{file}");
        let (code, logged) = broker.stop(Signal::TERM);
        let listed = format!("settings without effect in this version: {in_vain}\"");
        assert!(code == Some(0) && logged.contains(&listed), "{file}: {logged}");
    }
}

#[test]
fn missing_config_provider_variable_prevents_the_start() {
    let place = Place::new();
    let file =
        "listeners=PLAINTEXT://${env:POD_IP}:0\nadvertised.listeners=PLAINTEXT://${env:NAME}:9";
    let mut command = place.serve_by(file);
    let printed = refused(command.env("POD_IP", "127.0.0.1").output().unwrap());
    assert!(
        printed.contains("properties:2")
            && printed.contains("the environment variable NAME is not set"),
        "{printed}"
    );
    let broker =
        Process::ready(std::mem::replace(command.env("NAME", "broker.example"), Command::new("")));
    assert_eq!(broker.banner_value("advertised"), "broker.example:9");
}

#[test]
fn localhost_listener_serves_every_loopback_address() {
    let place = Place::new();
    let broker = Process::ready(place.serve_at("localhost:0", &[]));
    let port = broker
        .banner_value("advertised")
        .strip_prefix("localhost:")
        .unwrap()
        .parse::<u16>()
        .unwrap();
    for ip in [IpAddr::V4(Ipv4Addr::LOCALHOST), IpAddr::V6(Ipv6Addr::LOCALHOST)] {
        if TcpListener::bind((ip, 0)).is_ok() {
            TcpStream::connect((ip, port)).unwrap_or_else(|e| panic!("{ip}: {e}"));
        }
    }
}

#[test]
fn data_directory_of_kafka_is_left_unchanged() {
    let place = Place::new();
    for log in ["__cluster_metadata-0", "orders-0"] {
        std::fs::create_dir(place.path.join(log)).unwrap();
        std::fs::write(place.path.join(log).join("00000000000000000000.log"), "records").unwrap();
    }
    std::fs::write(place.path.join("meta.properties"), "#\nversion=1\ncluster.id=x\nnode.id=1\n")
        .unwrap();
    let printed = refused(place.serve(&[]).output().unwrap());
    assert!(
        printed.contains("belongs to Apache Kafka") && printed.contains("MirrorMaker 2"),
        "{printed}"
    );
    let left: Vec<_> =
        std::fs::read_dir(&place.path).unwrap().map(|entry| entry.unwrap().file_name()).collect();
    assert_eq!(left.len(), 3, "{left:?}");
    assert_eq!(std::fs::read_dir(place.path.join("orders-0")).unwrap().count(), 1);
}

#[test]
fn data_directory_is_used_by_one_process() {
    let place = Place::new();
    let broker = Process::ready(place.serve(&[]));
    let printed = refused(place.serve(&[]).output().unwrap());
    let pid = broker.id();
    assert!(printed.contains(&format!("in use by process {pid}")), "{printed}");
}

#[test]
fn second_start_with_the_same_http_port_names_the_first_process() {
    let place = Place::new();
    let broker = Process::ready(place.serve(&["--http-listen", "127.0.0.1:0"]));
    let taken = format!("127.0.0.1:{}", port_in(&broker.banner_value("http")));

    let printed = refused(place.serve(&["--http-listen", &taken]).output().unwrap());
    assert!(printed.contains(&format!("in use by process {}", broker.id())), "{printed}");
}

#[test]
fn broker_restarts_after_a_kill() {
    let place = Place::new();
    let broker = Process::ready(place.serve(&[]));
    let cluster = broker.banner_value("cluster");
    broker.stop(Signal::KILL);
    let again = Process::ready(place.serve(&[]));
    assert_eq!(again.banner_value("cluster"), cluster);
    let (code, logged) = again.stop(Signal::TERM);
    assert_eq!(code, Some(0));
    assert!(logged.contains("\"clean\":false"), "{logged}");
}

#[test]
fn directory_of_another_broker_is_refused() {
    let place = Place::new();
    Process::ready(place.serve(&["--node-id", "1"])).stop(Signal::TERM);
    let printed = refused(place.serve(&["--node-id", "2"]).output().unwrap());
    assert!(printed.contains("node.id 1"), "{printed}");
}

#[test]
fn address_in_use_is_reported_with_a_remedy() {
    let place = Place::new();
    let broker = Process::ready(place.serve(&[]));
    let other = Place::new();
    let mut command = quipu();
    command
        .args(["serve", "--listen", &broker.banner_value("listening"), "--data-dir"])
        .arg(&other.path);
    let printed = refused(command.output().unwrap());
    assert!(
        printed.contains("another process listens at") && printed.contains("--listen"),
        "{printed}"
    );
}

#[test]
fn wrong_settings_prevent_the_start() {
    let place = Place::new();
    let printed = refused(
        place
            .serve(&["--set", "log.retension.ms=1", "--set", "num.partitions=0"])
            .output()
            .unwrap(),
    );
    assert!(printed.contains(
        "error: --set: Unknown broker config 'log.retension.ms'; did you mean 'log.retention.ms'?"
    ));
    assert!(printed.contains("num.partitions: Value must be at least 1"), "{printed}");
    let printed = refused(place.serve(&["--advertise", "0.0.0.0:9092"]).output().unwrap());
    assert!(printed.contains("no address of a machine; set --advertise"), "{printed}");
    let printed = refused(place.serve(&["--log-level", "loud=="]).output().unwrap());
    assert!(printed.contains("--log-level loud=="), "{printed}");
    assert_eq!(std::fs::read_dir(&place.path).unwrap().count(), 0);
}

/// Writes numbered lines to a command until `is_over` is set, and 200 more after that. Returns the
/// number of lines.
fn write_lines(mut to: impl Write, is_over: &AtomicBool) -> usize {
    let mut lines = 0;
    let mut more = 200;
    while more > 0 {
        more -= usize::from(is_over.load(Ordering::Relaxed));
        writeln!(to, "{lines}").unwrap();
        lines += 1;
        // Small batches make the broker write all the time.
        std::thread::sleep(Duration::from_millis(1));
    }
    lines
}

#[test]
fn second_broker_without_the_lock_file_harms_no_records() {
    let place = Place::new();
    let address = addresses::free(1)[0].to_string();
    let broker = Process::ready(place.serve_at(&address, &[]));
    let tool = |words: &[&str]| {
        let mut command = quipu();
        command.args(words).args(["--bootstrap", &address]);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
        command.spawn().unwrap()
    };
    let mut load = tool(&["produce", "t"]);
    let input = load.stdin.take().unwrap();
    let is_over = AtomicBool::new(false);
    let (lines, starts) = std::thread::scope(|scope| {
        let writer = scope.spawn(|| write_lines(input, &is_over));
        while tool(&["consume", "t", "-e"]).wait_with_output().unwrap().stdout.is_empty() {}
        let starts = [(); 3].map(|()| {
            let _ = std::fs::remove_file(place.lock_file());
            place.serve_at(&address, &[]).output().unwrap()
        });
        is_over.store(true, Ordering::Relaxed);
        (writer.join().unwrap(), starts)
    });
    assert!(load.wait().unwrap().success(), "every record is acknowledged");
    let read = tool(&["consume", "t", "-e"]).wait_with_output().unwrap().stdout;
    let expected: String = (0..lines).map(|line| format!("{line}\n")).collect();
    assert!(String::from_utf8(read).unwrap() == expected, "all {lines} records are there");
    for printed in starts.map(refused) {
        assert!(
            printed.contains("another process listens at") && printed.contains("in use by"),
            "{printed}"
        );
        assert!(!printed.contains("opened the data directory"), "{printed}");
    }
    assert_eq!(broker.stop(Signal::TERM).0, Some(0));
}

#[test]
fn deleted_lock_file_keeps_the_lock_and_is_restored() {
    let place = Place::new();
    let broker = Process::ready(place.serve(&[]));
    let owner = std::fs::read(place.lock_file()).unwrap();
    std::fs::remove_file(place.lock_file()).unwrap();
    // If this broker did start, it would stop at once.
    let printed = refused(place.serve(&["--stop-at-eof"]).output().unwrap());
    assert!(printed.contains("in use by"), "{printed}");
    while std::fs::read(place.lock_file()).unwrap_or_default() != owner {
        std::thread::sleep(Duration::from_millis(20));
    }
    assert_eq!(broker.stop(Signal::TERM).0, Some(0));
}

#[test]
fn broker_stops_when_another_owner_takes_its_lock_file() {
    let place = Place::new();
    let broker = Process::ready(place.serve(&[]));
    // An older build, which has no owner tokens, writes this.
    std::fs::write(place.lock_file(), "4242\n").unwrap();
    let (code, logged) = broker.outcome();
    assert_eq!(code, Some(1), "{logged}");
    let errors: Vec<&str> = logged.lines().filter(|line| line.starts_with("error: ")).collect();
    assert!(errors.len() == 1 && errors[0].contains("process 4242"), "{logged}");
    assert!(!logged.contains("everything is on disk"), "{logged}");
    assert_eq!(std::fs::read(place.lock_file()).unwrap(), b"4242\n");
}

#[test]
fn broker_stops_when_its_directory_is_replaced() {
    let place = Place::new();
    let moved = Place::new();
    let broker = Process::ready(place.serve(&[]));
    std::fs::rename(&place.path, &moved.path).unwrap();
    std::fs::create_dir(&place.path).unwrap();
    let (code, logged) = broker.outcome();
    assert_eq!(code, Some(1), "{logged}");
    assert_eq!(
        std::fs::read_dir(&place.path).unwrap().count(),
        0,
        "nothing is written into the new directory"
    );
}

#[test]
fn port_in_use_is_found_before_the_directory_is_created() {
    let place = Place::new();
    let other = Place::new();
    let broker = Process::ready(place.serve(&[]));
    let missing = Place { path: other.path.join("data"), ..Place::new() };
    refused(missing.serve_at(&broker.banner_value("listening"), &[]).output().unwrap());
    assert!(!missing.path.exists());
}

#[test]
fn repeated_stop_signals_do_not_interrupt_the_shutdown() {
    let place = Place::new();
    let mut broker = Process::ready(place.serve(&[]));
    while broker.ended().is_none() {
        broker.ask_to_stop();
    }
    let (code, logged) = broker.outcome();
    assert_eq!(code, Some(0), "{logged}");
    assert!(logged.contains("everything is on disk"), "{logged}");
}

#[test]
fn recipe_for_mirror_maker_copies_only_committed_records() {
    let manual = include_str!("../../../docs/guides/migrating.md");
    let (_, recipe) = manual.split_once("clusters = kafka, quipu").unwrap();
    let (recipe, _) = recipe.split_once("```").unwrap();

    let setting = "kafka.consumer.isolation.level = read_committed";
    assert!(recipe.lines().any(|line| line.trim() == setting), "{recipe}");
}
