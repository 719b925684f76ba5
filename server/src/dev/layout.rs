//! The ports and directories of the brokers of `quipu dev`.

use std::io;
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};

use super::error::DevError;
use super::flags::DevArgs;
use super::ports::{BrokerRoutes, Port, Route};
use crate::addresses;
use crate::console::names::PREFIX as OF_CONSOLE;
use crate::endpoint::{Endpoint, EndpointError};
use crate::registry::names::PREFIX as OF_REGISTRY;

/// The distance between a broker's port for clients and its port for other brokers.
const PEERS_ABOVE: u16 = 10_000;

/// The config behind `--http-listen`.
const HTTP_LISTEN: &str = "quipu.http.listen";

/// The defaults of a cluster for tests: groups do not wait, and only faults move a partition.
const FOR_TESTS: [&str; 10] = [
    "group.initial.rebalance.delay.ms=0",
    "group.streams.initial.rebalance.delay.ms=0",
    "group.consumer.min.heartbeat.interval.ms=100",
    "group.consumer.heartbeat.interval.ms=500",
    "group.share.min.heartbeat.interval.ms=100",
    "group.share.heartbeat.interval.ms=500",
    "offsets.topic.num.partitions=3",
    "transaction.state.log.num.partitions=3",
    "share.coordinator.state.topic.num.partitions=3",
    "quipu.balancer=off",
];

#[derive(Debug)]
pub(super) struct Layout {
    pub(super) members: Vec<Member>,
    pub(super) data_dir: String,
}

#[derive(Debug)]
pub(super) struct Member {
    /// Its `node.id`.
    pub(super) id: u16,
    /// The address that clients connect to.
    pub(super) clients: String,
    /// The address that other brokers connect to. `None` if there is only one broker.
    peers: Option<String>,
    /// The address of its metrics and health checks.
    pub(super) http: Option<String>,
    /// The arguments with which `quipu` is started.
    pub(super) arguments: Vec<String>,
    /// Whether its first start forms a new cluster.
    pub(super) is_founder: bool,
    /// The process group that it joins. With 0, it has one of its own.
    pub(super) process_group: i32,
}

/// The addresses in the flags of a broker.
struct Addresses<'a> {
    listen: &'a str,
    advertise: &'a str,
    peer_listen: Option<&'a str>,
    voters: Option<&'a str>,
    http: Option<&'a str>,
}

impl Layout {
    /// Assigns ports and directories to the brokers.
    pub(super) fn of(args: &DevArgs) -> Result<Layout, DevError> {
        let first = first_address(args)?;
        let data_dir = args.data_dir.to_str().ok_or(DevError::DataDirNotUtf8)?;
        let at = |id: u16, above: u16| {
            Endpoint { port: first.port + above + (id - 1), ..first.clone() }.bind_address()
        };
        let ids = 1..=args.nodes;
        let is_alone = args.nodes == 1;
        let voters: Vec<String> =
            ids.clone().map(|id| format!("{id}@{}", at(id, PEERS_ABOVE))).collect();
        let voters = (!is_alone).then(|| voters.join(","));
        let first_http = first_http(args)?;

        let member = |id: u16| {
            let http = http_of(first_http.as_ref(), id);
            let clients = at(id, 0);
            let addresses = Addresses {
                listen: &clients,
                advertise: &clients,
                peer_listen: None,
                voters: voters.as_deref(),
                http: http.as_deref(),
            };

            let mut arguments = vec!["serve".to_owned()];
            arguments.extend(flags(args, id, &addresses, data_dir, &[]));
            let peers = (!is_alone).then(|| at(id, PEERS_ABOVE));
            Member { id, clients, peers, http, arguments, is_founder: false, process_group: 0 }
        };

        Ok(Layout { members: ids.map(member).collect(), data_dir: data_dir.to_string() })
    }

    /// Does the same for a cluster for tests, whose brokers are reached through these routes.
    pub(super) fn for_tests(
        args: &DevArgs,
        data_dir: &Path,
        routes: &[BrokerRoutes],
        process_group: i32,
    ) -> Result<Layout, DevError> {
        let dir = data_dir.to_str().ok_or(DevError::DataDirNotUtf8)?;
        let voter = |of: &BrokerRoutes| Some(format!("{}@{}", of.id, of.peers.as_ref()?.outer));
        let voters = routes.iter().map(voter).collect::<Option<Vec<_>>>().map(|all| all.join(","));
        let is_new = routes.iter().all(|of| !data_dir.join(of.id.to_string()).exists());
        let first_http = first_http(args)?;

        let member = |of: &BrokerRoutes| {
            let id = of.id;
            let http = http_of(first_http.as_ref(), id);
            let clients = of.clients.outer.to_string();
            let peer_listen = of.peers.as_ref().map(|route| route.inner.to_string());
            let addresses = Addresses {
                listen: &of.clients.inner.to_string(),
                advertise: &clients,
                peer_listen: peer_listen.as_deref(),
                voters: voters.as_deref(),
                http: http.as_deref(),
            };

            let marker = full_disk_marker(data_dir, id);
            let mut arguments =
                vec!["dev-broker".into(), format!("--full-while={}", marker.display())];
            arguments.extend(args.ephemeral.then(|| "--no-syncs".into()));
            arguments.extend(flags(args, id, &addresses, dir, &FOR_TESTS));

            let peers = of.peers.as_ref().map(|route| route.outer.to_string());
            let is_founder = is_new && voters.is_some();
            Member { id, clients, peers, http, arguments, is_founder, process_group }
        };

        Ok(Layout { members: routes.iter().map(member).collect(), data_dir: dir.to_owned() })
    }

    /// Checks that every port is free before any broker is started. They are held until the
    /// result is dropped. Another process may still take one between that and the start.
    pub(super) fn check_ports(&self) -> Result<Vec<TcpListener>, DevError> {
        let mut held = Vec::new();
        for member in &self.members {
            let ports =
                [("clients", Some(&member.clients)), ("other brokers", member.peers.as_ref())];
            for (who, address) in ports {
                let Some(address) = address else { continue };
                match TcpListener::bind(address) {
                    Ok(listener) => held.push(listener),
                    Err(e) if e.kind() == io::ErrorKind::AddrInUse => {
                        return Err(DevError::PortInUse {
                            address: address.to_string(),
                            who,
                            broker: member.id,
                            brokers: self.members.len(),
                            distance: PEERS_ABOVE,
                        });
                    }
                    Err(e) => {
                        return Err(DevError::Listen { address: address.to_string(), cause: e });
                    }
                }
            }
        }

        Ok(held)
    }

    /// Returns the addresses that clients connect to.
    pub(super) fn client_addresses(&self) -> Result<Vec<Endpoint>, EndpointError> {
        self.members.iter().map(|member| Endpoint::parse(&member.clients)).collect()
    }

    /// Describes the cluster for the user.
    pub(super) fn summary(&self) -> String {
        let clients: Vec<&str> =
            self.members.iter().map(|member| member.clients.as_str()).collect();
        let mut summary = format!(
            "brokers     {} (bootstrap.servers)\ndata        {}",
            clients.join(","),
            self.data_dir
        );

        let http: Vec<&str> = self.members.iter().filter_map(|m| m.http.as_deref()).collect();
        if !http.is_empty() {
            summary += &format!("\nmetrics     {} (/metrics)", http.join(","));
        }
        summary
    }
}

impl Member {
    /// Returns the command that starts this broker alone.
    pub(super) fn command(&self) -> String {
        let plain = |word: &String| {
            let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_./:,@=[]".contains(c);
            if word.chars().all(is_plain) {
                word.clone()
            } else {
                format!("'{}'", word.replace('\'', r"'\''"))
            }
        };

        let words: Vec<String> = self.arguments.iter().map(plain).collect();
        format!("quipu {}", words.join(" "))
    }
}

/// Reserves the ports of a cluster for tests.
pub(super) fn routes(args: &DevArgs) -> Result<Vec<BrokerRoutes>, DevError> {
    let first = first_address(args)?;
    let host = addresses::of(&Endpoint { port: 0, ..first.clone() })?[0].ip();
    let refused = |cause| DevError::Listen { address: args.listen.clone(), cause };

    let route = |id: u16, above: Option<u16>| {
        let outer = match above.filter(|_| first.port != 0) {
            Some(above) => Port::fixed(SocketAddr::new(host, first.port + above + (id - 1))),
            None => Port::reserve(host).map_err(refused)?,
        };
        Ok::<_, DevError>(Route { outer, inner: Port::reserve_on_loopback().map_err(refused)? })
    };

    // Nobody has to know where the brokers of an ephemeral cluster meet.
    let peers_above = (!args.ephemeral).then_some(PEERS_ABOVE);
    let routes_of = |id: u16| {
        let peers = (args.nodes > 1).then(|| route(id, peers_above)).transpose()?;
        Ok(BrokerRoutes { id, clients: route(id, Some(0))?, peers })
    };
    (1..=args.nodes).map(routes_of).collect()
}

/// Returns the file that makes a broker's disk look full while it exists.
pub(super) fn full_disk_marker(data_dir: &Path, broker: u16) -> PathBuf {
    data_dir.join(format!("disk-{broker}-is-full"))
}

/// Returns the address for clients of the first broker.
fn first_address(args: &DevArgs) -> Result<Endpoint, DevError> {
    let first = Endpoint::parse(&args.listen).map_err(|cause| DevError::InvalidListen { cause })?;
    if first.is_wildcard() {
        return Err(DevError::UnspecificListen { listen: args.listen.to_string() });
    }

    let distance = if args.ephemeral { 0 } else { PEERS_ABOVE };
    let max_port = u16::MAX - distance - (args.nodes - 1);
    if first.port > max_port {
        return Err(DevError::PortTooHigh { listen: args.listen.to_string(), max_port, distance });
    }
    Ok(first)
}

fn http_of(first: Option<&Endpoint>, id: u16) -> Option<String> {
    first.map(|first| Endpoint { port: first.port + (id - 1), ..first.clone() }.bind_address())
}

/// Returns the first broker's HTTP address, from the flag or from `--set`.
fn first_http(args: &DevArgs) -> Result<Option<Endpoint>, DevError> {
    let set = args.set.iter().rev().find_map(|set| http_address(set));
    let Some(listen) = set.or(args.http_listen.as_deref()).filter(|text| !text.is_empty()) else {
        return Ok(None);
    };

    let first = Endpoint::parse(listen).map_err(|cause| DevError::InvalidHttpListen { cause })?;
    let max_port = u16::MAX - (args.nodes - 1);
    if !(1..=max_port).contains(&first.port) {
        return Err(DevError::HttpPortOutOfRange { listen: listen.into(), max_port });
    }
    Ok(Some(first))
}

/// Returns the value of a `--set` if it is the HTTP address.
fn http_address(set: &str) -> Option<&str> {
    let (name, value) = set.split_once('=')?;
    (name.trim() == HTTP_LISTEN).then(|| value.trim())
}

/// Returns the flags of a broker. Everything that differs between brokers is a flag, because flags
/// override the environment.
fn flags(
    args: &DevArgs,
    id: u16,
    addresses: &Addresses<'_>,
    data_dir: &str,
    defaults: &[&str],
) -> Vec<String> {
    let id = id.to_string();
    let own_dir = Path::new(data_dir).join(&id).to_string_lossy().into_owned();
    let own = [
        ("--node-id", Some(id.as_str())),
        ("--listen", Some(addresses.listen)),
        ("--advertise", Some(addresses.advertise)),
        ("--data-dir", Some(own_dir.as_str())),
        ("--peer-listen", addresses.peer_listen),
        ("--voters", addresses.voters),
        ("--http-listen", addresses.http),
        ("--log-level", Some(args.log_level.as_str())),
    ];

    let own = own.iter().filter_map(|(flag, value)| Some([*flag, (*value)?]));

    // If a config is set twice, the last value counts.
    let is_of_parent = |set: &str| set.starts_with(OF_CONSOLE) || set.starts_with(OF_REGISTRY);
    let is_shared = |set: &&String| http_address(set).is_none() && !is_of_parent(set.trim());
    let shared = args.set.iter().filter(is_shared).map(String::as_str);
    let sets = defaults.iter().copied().chain(shared).map(|set| ["--set", set]);
    own.chain(sets).flatten().map(str::to_string).collect()
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::Layout;
    use crate::cli::{Cli, Command, LocalCommand};

    fn layout(flags: &[&str]) -> Result<Layout, String> {
        let Command::Local(LocalCommand::Dev(args)) =
            Cli::parse_from([&["quipu", "dev"], flags].concat()).command
        else {
            panic!("dev was asked for")
        };
        Layout::of(&args).map_err(|error| error.to_string())
    }

    #[test]
    fn dev_brokers_get_consecutive_ports_and_own_directories() {
        let layout = layout(&["--data-dir", "/d", "--set", "num.partitions=3"]).unwrap();
        let commands: Vec<String> = layout.members.iter().map(super::Member::command).collect();
        assert_eq!(commands.len(), 3);
        assert_eq!(
            commands[1],
            "quipu serve --node-id 2 --listen 127.0.0.1:9093 --advertise 127.0.0.1:9093 \
             --data-dir /d/2 --voters 1@127.0.0.1:19092,2@127.0.0.1:19093,3@127.0.0.1:19094 \
             --log-level info --set num.partitions=3"
        );
        assert!(layout.summary().contains("127.0.0.1:9092,127.0.0.1:9093,127.0.0.1:9094"));
    }

    #[test]
    fn dev_brokers_get_consecutive_http_ports() {
        for flags in
            [["--http-listen", "127.0.0.1:9404"], ["--set", "quipu.http.listen=127.0.0.1:9404"]]
        {
            let command = layout(&flags).unwrap().members[2].command();
            assert!(command.contains("--http-listen 127.0.0.1:9406"), "{command}");
            assert!(!command.contains(":9404"), "{command}");
        }

        assert!(layout(&["--http-listen", ":65534"]).unwrap_err().contains("from 1 to 65533"));
    }

    #[test]
    fn printed_command_starts_the_same_broker() {
        for flags in [
            &["--nodes", "1", "--data-dir", "/a b"][..],
            &["--nodes", "9", "--listen", "[::1]:7000"],
        ] {
            for member in layout(flags).unwrap().members {
                let words =
                    std::iter::once("quipu").chain(member.arguments.iter().map(String::as_str));
                let Command::Serve(args) = Cli::parse_from(words).command else {
                    panic!("it serves")
                };
                crate::plan::Draft::read(&args, std::iter::empty()).unwrap().plan(None).unwrap();
                assert_eq!(args.voters.is_none(), member.peers.is_none());
            }
        }
        let alone = layout(&["--nodes", "1", "--data-dir", "/a b"]).unwrap();
        assert!(alone.members[0].command().contains("--data-dir '/a b/1'"));
    }

    #[test]
    fn listen_address_without_enough_ports_is_refused() {
        let message = |listen: &str| layout(&["--listen", listen]).unwrap_err();
        assert!(message("127.0.0.1:60000").contains("a port up to 55533"));
        assert!(layout(&["--listen", "127.0.0.1:55533"]).is_ok());
        assert!(message(":9092").contains("an address of this machine and a port"));
        assert!(message("9092").contains("write :9092 or HOST:9092"));
    }

    #[test]
    fn port_in_use_is_reported_with_its_purpose() {
        // No other process uses this address: Linux gives a process all of 127.0.0.0/8.
        let [.., a, b] = std::process::id().to_be_bytes();
        let host = format!("127.{}.{b}.77", a.max(1));
        let layout = layout(&["--listen", &format!("{host}:9092")]).unwrap();
        drop(layout.check_ports().unwrap());
        for (port, words) in
            [(9093, "clients must reach broker 2"), (19094, "other brokers must reach broker 3")]
        {
            let _taken = std::net::TcpListener::bind((host.as_str(), port)).unwrap();
            let message = layout.check_ports().unwrap_err().to_string();
            assert!(message.contains(words) && message.contains("--listen"), "{message}");
        }
    }
}
