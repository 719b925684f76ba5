//! The ports and directories of the brokers of `quipu dev`.

use std::io;
use std::net::TcpListener;
use std::path::Path;

use super::DevArgs;
use super::error::DevError;
use crate::console::names::PREFIX as OF_CONSOLE;
use crate::endpoint::{Endpoint, EndpointError};

/// The distance between a broker's port for clients and its port for other brokers.
const PEERS_ABOVE: u16 = 10_000;

/// The replication factor of topics that are created without one, if there are as many brokers.
/// With Kafka's default of one, the partitions of a broker that is stopped as an experiment would
/// be unavailable.
const REPLICAS: u16 = 3;

/// The config behind `--http-listen`.
const HTTP_LISTEN: &str = "quipu.http.listen";

#[derive(Debug)]
pub(super) struct Layout {
    pub(super) members: Vec<Member>,
    data_dir: String,
}

#[derive(Debug)]
pub(super) struct Member {
    /// Its `node.id`.
    pub(super) id: u16,
    /// The address that clients connect to.
    clients: String,
    /// The address that other brokers connect to. `None` if there is only one broker.
    peers: Option<String>,
    /// The address of its metrics and health checks.
    http: Option<String>,
    /// The arguments with which `quipu` is started.
    pub(super) arguments: Vec<String>,
}

impl Layout {
    /// Assigns ports and directories to the brokers.
    pub(super) fn of(args: &DevArgs) -> Result<Layout, DevError> {
        let first =
            Endpoint::parse(&args.listen).map_err(|cause| DevError::InvalidListen { cause })?;
        if first.is_wildcard() || first.port == 0 {
            return Err(DevError::UnspecificListen { listen: args.listen.to_string() });
        }

        let most = u16::MAX - PEERS_ABOVE - (args.nodes - 1);
        if first.port > most {
            return Err(DevError::PortTooHigh {
                listen: args.listen.to_string(),
                max_port: most,
                distance: PEERS_ABOVE,
            });
        }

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
            let http = first_http.as_ref().map(|first| {
                Endpoint { port: first.port + (id - 1), ..first.clone() }.bind_address()
            });
            let clients = at(id, 0);
            let peers = (!is_alone).then(|| at(id, PEERS_ABOVE));
            let own_dir = Path::new(data_dir).join(id.to_string()).to_string_lossy().into_owned();
            let arguments =
                arguments(args, id, &clients, voters.as_deref(), http.as_deref(), own_dir);
            Member { id, clients, peers, http, arguments }
        };

        Ok(Layout { members: ids.map(member).collect(), data_dir: data_dir.to_string() })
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

/// Returns the arguments of a broker. Everything that differs between brokers is a flag, because
/// flags override the environment.
fn arguments(
    args: &DevArgs,
    id: u16,
    clients: &str,
    voters: Option<&str>,
    http: Option<&str>,
    data_dir: String,
) -> Vec<String> {
    let id = id.to_string();
    let own = [
        ("--node-id", Some(id.as_str())),
        ("--listen", Some(clients)),
        ("--advertise", Some(clients)),
        ("--data-dir", Some(data_dir.as_str())),
        ("--voters", voters),
        ("--http-listen", http),
        ("--log-level", Some(args.log_level.as_str())),
    ];

    let own = own.iter().filter_map(|(flag, value)| Some([*flag, (*value)?]));
    let replicas = format!("default.replication.factor={}", args.nodes.min(REPLICAS));

    // If a config is set twice, the last value counts.
    let is_shared =
        |set: &&String| http_address(set).is_none() && !set.trim().starts_with(OF_CONSOLE);
    let shared = args.set.iter().filter(is_shared);
    let sets = std::iter::once(&replicas).chain(shared).map(|set| ["--set", set.as_str()]);
    std::iter::once("serve").chain(own.chain(sets).flatten()).map(str::to_string).collect()
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::Layout;
    use crate::cli::{Cli, Command};

    fn layout(flags: &[&str]) -> Result<Layout, String> {
        let Command::Dev(args) = Cli::parse_from([&["quipu", "dev"], flags].concat()).command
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
             --log-level info --set default.replication.factor=3 --set num.partitions=3"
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
        assert!(message("127.0.0.1:0").contains("an address of this machine and a port"));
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
