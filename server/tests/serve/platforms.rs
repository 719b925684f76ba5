//! A broker on IPv6, and in the conditions of a container.

use std::fs::File;
use std::io::{Read, Write};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, TcpListener, TcpStream};
use std::process::Command;
use std::time::Duration;

use quipu_launcher::addresses;
use quipu_launcher::process::Process;
use rustix::process::Signal;

use super::Place;

/// How long a broker may take to answer, even on a slow machine.
const PATIENCE: Duration = Duration::from_secs(60);

/// An ApiVersions request of version 0.
const API_VERSIONS: &[u8] = b"\0\0\0\x0a\0\x12\0\0\0\0\0\x01\xff\xff";

fn has_ipv6() -> bool {
    TcpListener::bind((Ipv6Addr::LOCALHOST, 0)).is_ok()
}

pub(super) fn port_in(address: &str) -> u16 {
    let after_host = address.rsplit_once(':').expect("an address has a port").1;

    after_host.split('/').next().unwrap().parse().unwrap()
}

/// Opens a connection and sends a request. Returns the connection if the request is answered.
fn served(ip: IpAddr, port: u16, request: &[u8]) -> Option<TcpStream> {
    let mut stream = TcpStream::connect((ip, port)).ok()?;
    stream.set_read_timeout(Some(PATIENCE)).unwrap();

    stream.write_all(request).ok()?;
    stream.read_exact(&mut [0; 4]).ok()?;
    Some(stream)
}

#[test]
fn empty_host_listens_on_ipv4_and_ipv6() {
    let place = Place::new();
    let flags = ["--advertise", "localhost", "--http-listen", ":0"];
    let broker = Process::ready(place.serve_at(":0", &flags));
    let clients = port_in(&broker.banner_value("listening"));
    let http = port_in(&broker.banner_value("http"));

    let ipv6 = has_ipv6().then_some(Ipv6Addr::LOCALHOST.into());
    for ip in [IpAddr::from(Ipv4Addr::LOCALHOST)].into_iter().chain(ipv6) {
        assert!(served(ip, clients, API_VERSIONS).is_some(), "{ip}");
        assert!(served(ip, http, b"GET /health/live HTTP/1.0\r\n\r\n").is_some(), "{ip}");
    }
}

#[test]
fn connection_override_matches_by_name_and_by_ipv4_address() {
    for host in ["localhost", "127.0.0.1"] {
        let place = Place::new();
        let overrides = format!("--set=max.connections.per.ip.overrides=bad..name:9,{host}:3");
        let flags = ["--advertise=localhost", "--set=max.connections.per.ip=1", &overrides];
        let broker = Process::ready(place.serve_at(":0", &flags));
        let port = port_in(&broker.banner_value("listening"));

        let open = (0..5).filter_map(|_| served(Ipv4Addr::LOCALHOST.into(), port, API_VERSIONS));
        assert_eq!(open.collect::<Vec<_>>().len(), 3, "{host}");

        let (_, logged) = broker.stop(Signal::TERM);
        assert!(logged.contains("bad..name") && logged.contains("has no address"), "{logged}");
    }
}

#[test]
fn connection_override_takes_effect_without_a_restart() {
    let place = Place::new();
    let flags = ["--advertise=localhost", "--set=max.connections.per.ip=4"];
    let broker = Process::ready(place.serve_at(":0", &flags));
    let port = port_in(&broker.banner_value("listening"));

    let mut alter = Command::new(env!("CARGO_BIN_EXE_quipu"));
    alter.args([
        "kafka",
        "kafka-configs",
        "--bootstrap-server",
        &format!("127.0.0.1:{port}"),
        "--alter",
    ]);
    alter.args(["--entity-type", "brokers", "--entity-default", "--add-config"]);
    let altered = alter.arg("max.connections.per.ip.overrides=127.0.0.1:100").output().unwrap();
    assert!(altered.status.success(), "{altered:?}");

    let open = (0..10).filter_map(|_| served(Ipv4Addr::LOCALHOST.into(), port, API_VERSIONS));
    assert_eq!(open.collect::<Vec<_>>().len(), 10);
}

#[test]
fn cluster_runs_on_ipv6_alone() {
    if !has_ipv6() {
        return eprintln!("skipped: this machine has no IPv6");
    }

    let peers: Vec<String> = addresses::free_ports(3).map(|port| format!("[::1]:{port}")).collect();

    // The third broker is no voter, so the others find it by its registration.
    let voters = format!("--voters=1@{},2@{}", peers[0], peers[1]);
    let places = [Place::new(), Place::new(), Place::new()];
    let brokers = std::thread::scope(|scope| {
        let starts = [0, 1, 2].map(|at| {
            let id = format!("--node-id={}", at + 1);
            let command =
                places[at].serve_at("[::1]:0", &[&id, &voters, "--peer-listen", &peers[at]]);
            scope.spawn(|| Process::ready(command))
        });
        starts.map(|start| start.join().unwrap())
    });

    let said = |words: &str| {
        let mut quipu = Command::new(env!("CARGO_BIN_EXE_quipu"));
        quipu.env_clear().env("QUIPU_BOOTSTRAP", brokers[2].banner_value("listening"));

        let record = places[0].path.with_extension("record");
        std::fs::write(&record, "over IPv6\n").unwrap();
        let output =
            quipu.args(words.split(' ')).stdin(File::open(record).unwrap()).output().unwrap();

        assert!(output.status.success(), "{words}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    };

    said("topic create t --partitions 1 --replication-factor 3 --config min.insync.replicas=3");
    said("produce t");
    assert_eq!(said("consume t --exit-at-end"), "over IPv6\n");
}

#[test]
fn sigterm_is_handled_while_the_start_is_blocked() {
    let place = Place::new();
    let config = place.path.with_extension("properties");
    assert!(Command::new("mkfifo").arg(&config).status().unwrap().success());
    let broker = Process::start(place.serve(&["--config", config.to_str().unwrap()]));

    // This returns once the broker reads the pipe, which then never ends.
    let _blocking = File::create(&config).unwrap();

    // Without a handler there would be no exit code, and process 1 would not end at all.
    let (code, logged) = broker.stop(Signal::TERM);
    assert_eq!(code, Some(0), "{logged}");
    assert!(logged.contains("stopped during the start"), "{logged}");
}
