//! The commands of transcripts with several brokers.
//!
//! | line | what it does |
//! |---|---|
//! | `cluster 3 NAME=VALUE..` | starts three brokers with these configs on empty disks; `cluster 1` starts a single broker |
//! | `cluster 3 greets` | the same, but brokers greet one another before they send any other message |
//! | `cluster 3 down` | the same, but starts none of the brokers |
//! | `start 1`, `start 1 NAME=VALUE..` | starts a broker; adds configs to its file, which it keeps |
//! | `start 1 recover-quorum`, `start 1 new-cluster` | starts a broker with that flag |
//! | `stop 1`, `kill 1` | shuts a broker down in order, or kills it |
//! | `lose-power 1` | kills a broker, and loses everything that was not synced |
//! | `wipe 1` | empties the disk of a broker that is down |
//! | `kill-in-write 1 after=2` | lets a disk write or sync twice and write once more, and kills the broker |
//! | `damage 1` | flips a bit in the leader epoch of the last batch of the metadata log; the broker must be down |
//! | `damage 1 t [epoch]` | flips a bit in the checksum, or the leader epoch, of the last batch of partition 0 of a topic |
//! | `damage-snapshot 1` | flips a bit in the newest metadata snapshot of a broker that is down, or flips it back |
//! | `copy-disk 1` | copies what is durable on a disk |
//! | `older-disk 1` | replaces the disk of a broker that is down by that copy |
//! | `let-go t` | tells the claims that the faults which follow may cost committed records of `t` |
//! | `fill 1 room=200`, `make-room 1` | leaves a disk room for so many more bytes, or for everything |
//! | `pass 500`, `pass 500 at=2,3` | lets so many ms pass, on all clocks or on these |
//! | `absent 1 at=2,3` | tells brokers that nobody listens at the address of broker 1 |
//! | `hold KINDS 1>2` | from now on, such messages wait on the shelf |
//! | `drop KINDS 1>2` | from now on, such messages are lost |
//! | `copy KINDS 1>2` | from now on, such messages arrive, and a copy waits on the shelf |
//! | `cut 1`, `open` | drops all messages to and from a broker; removes all rules |
//! | `deliver #4`, `deliver vote 1>2` | delivers messages from the shelf; `batches=1` shortens them to so many batches |
//! | `again ..`, `lose ..` | delivers messages and leaves them on the shelf; loses messages that are on the shelf |
//! | `stall 1`, `go-on 1` | makes a disk wait; lets it continue |
//! | `sync 1` | makes a disk that waits do everything it was ordered to; `first=1`: only so many operations |
//! | `create t replicas=1,2 at=1`, `alter topic t NAME=VALUE` | sends a request to a broker: to the first that runs, if none is named |
//! | `produce`, `fetch`, `reassign`, `elect` | the same |
//! | `acl Allow guest Read Prefixed t`, `delete-acls t` | creates an ACL for topics; deletes all with that name |
//! | `log-in guest`, `log-in` | sends further requests as that user; without a user |
//! | `show`, `show t` | prints the quorum and the metadata log, or a partition, as each broker has it |
//! | `files 1`, `shelf` | prints the log files on a disk, or the messages on the shelf |
//!
//! `quietly` before a line prints nothing of what happens, for example because another scenario
//! already shows it.

use quipu_membership::StartOptions;
use quipu_protocol::ids::BrokerId;
use quipu_protocol::wire::{self, ApiKey};
use quipu_step::interface::{Input, Request};

use super::greetings::Met;
use super::network::{self, Which, shortened, told};
use super::node::Node;
use super::{Cluster, status_table};
use crate::batch;
use crate::disk::SimDisk;
use crate::scenarios::arguments::Arguments;
use crate::scenarios::requests;
use crate::workload::guest::delete_acls;
use crate::world::log_directory::log_of;

/// The offset of the leader epoch within a batch. Its highest byte comes first.
const EPOCH_AT: u64 = 12;
/// The offset of the last byte of the checksum within a batch.
const CHECKSUM_AT: u64 = 20;

/// Something that is done to the disk of one machine.
type Deed<'a> = Box<dyn FnMut(&mut Cluster, usize) + 'a>;

impl Cluster {
    /// Runs the command of a line, and returns what happened.
    pub(in crate::scenarios) fn perform(&mut self, line: &str) -> Vec<String> {
        let loud = line.strip_prefix("quietly ");
        let arguments = Arguments::read(loud.unwrap_or(line));
        let known = self.of_machines(&arguments)
            || self.of_disks(&arguments)
            || self.of_network(&arguments)
            || self.of_clients(&arguments)
            || self.of_security(&arguments)
            || self.of_operators(&arguments);
        if !known {
            panic!("no command is called `{}`", arguments.words[0]);
        }
        self.settle();
        let told = std::mem::take(&mut self.told);
        if loud.is_some() { Vec::new() } else { told }
    }

    fn of_machines(&mut self, arguments: &Arguments<'_>) -> bool {
        match arguments.words[0] {
            "cluster" => {
                *self =
                    Cluster::new(arguments.words[1].parse().expect("how many"), configs(arguments));
                self.met = arguments.words.contains(&"greets").then(Met::new);
                if !arguments.words.contains(&"down") {
                    (0..self.nodes.len()).for_each(|at| self.start(at, StartOptions::default()));
                }
            }
            "start" => named(arguments).into_iter().for_each(|at| {
                self.nodes[at].own.extend(configs(arguments));
                let asks = |flag| arguments.words.contains(&flag);
                let (new_cluster, recover_quorum) = (asks("new-cluster"), asks("recover-quorum"));
                self.start(at, StartOptions { new_cluster, recover_quorum, ..Default::default() });
            }),
            "kill" => named(arguments).into_iter().for_each(|at| self.kill(at)),
            "kill-in-write" => {
                let after = arguments.number("after", 0);
                named(arguments).into_iter().for_each(|at| self.kill_in_write(at, after));
            }
            "lose-power" => named(arguments).into_iter().for_each(|at| self.lose_power(at)),
            "stop" => named(arguments).into_iter().for_each(|at| self.step(at, Input::Stop)),
            "pass" => {
                let ms = arguments.words[1].parse().expect("milliseconds");
                let on = self.at(arguments).unwrap_or_else(|| (0..self.nodes.len()).collect());
                self.pass(ms, &on);
            }
            _ => return false,
        }
        true
    }

    fn of_disks(&mut self, arguments: &Arguments<'_>) -> bool {
        let mut deed: Deed<'_> = match arguments.words[0] {
            "damage" => Box::new(|it, at| {
                it.damage(at, arguments.words.get(2).copied(), arguments.words.contains(&"epoch"))
            }),
            "damage-snapshot" => Box::new(Self::damage_snapshot),
            "copy-disk" => Box::new(|it, at| it.nodes[at].disk.keep_image()),
            "older-disk" => Box::new(Self::older_disk),
            "wipe" => Box::new(Self::wipe),
            "fill" => Box::new(|it, at| {
                let disk = &it.nodes[at].disk;
                disk.set_room(Some(disk.used() + arguments.number("room", 0)));
            }),
            "make-room" => Box::new(|it, at| it.nodes[at].disk.set_room(None)),
            "stall" => Box::new(|it, at| it.nodes[at].is_stalled = true),
            "go-on" => Box::new(|it, at| it.nodes[at].is_stalled = false),
            "sync" => Box::new(|it, at| it.round(at, arguments.number("first", usize::MAX))),
            _ => return false,
        };
        named(arguments).into_iter().for_each(|at| deed(self, at));
        true
    }

    fn of_network(&mut self, arguments: &Arguments<'_>) -> bool {
        let words = &arguments.words[1..];
        match arguments.words[0] {
            "hold" => self.network.rule(network::Deed::Hold, Which::read(words)),
            "drop" => self.network.rule(network::Deed::Drop, Which::read(words)),
            "copy" => self.network.rule(network::Deed::Copy, Which::read(words)),
            "cut" => self
                .network
                .rule(network::Deed::Drop, Which::read(&["all", &format!("{}<>*", words[0])])),
            "open" => self.network.open(),
            "deliver" | "again" => {
                for mut letter in
                    self.network.take(&Which::read(words), arguments.words[0] == "again")
                {
                    shortened(&mut letter, arguments.number("batches", usize::MAX));
                    self.told.push(format!("  arrives {}", told(&letter)));
                    self.deliver(&letter);
                }
            }
            "lose" => drop(self.network.take(&Which::read(words), false)),
            "absent" => {
                let broker = BrokerId(words[0].parse().expect("a broker"));
                for at in self.at(arguments).expect("who finds out, as at=2") {
                    self.step(at, Input::Absent { broker });
                }
            }
            _ => return false,
        }
        true
    }

    fn of_clients(&mut self, arguments: &Arguments<'_>) -> bool {
        match arguments.words[0] {
            "create" => self.call(arguments, requests::create(arguments)),
            "alter" => self.call(arguments, requests::alter(arguments)),
            "elect" => {
                if arguments.words.contains(&"unclean") {
                    self.let_go(arguments);
                }
                self.call(arguments, requests::elect(arguments));
            }
            "let-go" => self.let_go(arguments),
            "reassign" => self.call(arguments, requests::reassign(arguments)),
            "txn" => self.call(arguments, requests::transaction(arguments)),
            "produce" => {
                let at = self.asked_of(arguments);
                let produce = requests::produce(arguments, (self.nodes[at].us / 1000) as i64);
                self.ask(at, produce, (ApiKey::Produce, 9));
            }
            "fetch" => {
                let at = self.asked_of(arguments);
                self.ask(at, requests::fetch(arguments), (ApiKey::Fetch, 12));
            }
            "show" => {
                let rows = match arguments.words.get(1) {
                    None => status_table::quorum(&self.nodes),
                    Some(topic) => status_table::partition(
                        &self.nodes,
                        topic,
                        arguments.number("partition", 0),
                    ),
                };
                self.told.extend(rows);
            }
            "files" => named(arguments)
                .into_iter()
                .for_each(|at| self.told.extend(status_table::files(&self.nodes[at]))),
            "shelf" => self.told.extend(self.network.shelf()),
            _ => return false,
        }
        true
    }

    fn of_security(&mut self, arguments: &Arguments<'_>) -> bool {
        match arguments.words[0] {
            "log-in" => self.user = arguments.words.get(1).map(ToString::to_string),
            "acl" => self.call(arguments, requests::acl(arguments)),
            "delete-acls" => self.call(arguments, delete_acls(arguments.words[1].into())),
            _ => return false,
        }
        true
    }

    pub(super) fn call(&mut self, arguments: &Arguments<'_>, request: impl Into<wire::Request>) {
        let request = request.into();
        let key = request.key();
        self.ask(self.asked_of(arguments), Request::Api(request), (key, *key.advertised().end()));
    }

    /// Tells the claims that a partition may lose committed records, because any replica may become
    /// its leader.
    fn let_go(&mut self, arguments: &Arguments<'_>) {
        let (topic, partition) = (arguments.words[1], arguments.number("partition", 0));
        let mut brokers = self.nodes.iter().filter_map(Node::broker);
        let found = brokers.find_map(|broker| status_table::id(broker, topic, partition));
        self.watch.let_go(found.unwrap_or_else(|| panic!("no broker knows a topic {topic}")));
    }

    fn at(&self, arguments: &Arguments<'_>) -> Option<Vec<usize>> {
        arguments.list("at").map(|list| list.into_iter().map(|id| id as usize - 1).collect())
    }

    /// Returns the broker that a client asks: the first that runs, if no other is named.
    fn asked_of(&self, arguments: &Arguments<'_>) -> usize {
        let named = self.at(arguments).map(|list| list[0]);
        let runs = || self.nodes.iter().position(|node| node.process.is_some());
        named.or_else(runs).expect("a broker that runs")
    }

    fn kill(&mut self, at: usize) {
        self.nodes[at].disk.restart();
        self.end(at, "its process is killed");
    }

    /// Kills a broker while its disk works through its orders: after so many writes and syncs it
    /// writes once more, and does not sync that.
    fn kill_in_write(&mut self, at: usize, after: u64) {
        let node = &mut self.nodes[at];
        let mut how = "its process is killed before its disk has synced";
        if let Some(process) = &mut node.process {
            node.disk.crash_after(after);
            if process.store.run(&mut process.queue).is_ok() {
                how = "its process is killed, and its disk had less to do";
            }
        }
        node.disk.calm();
        node.disk.restart();
        self.end(at, how);
    }

    /// Flips a bit in the newest snapshot of the metadata.
    fn damage_snapshot(&mut self, at: usize) {
        let disk = &self.nodes[at].disk;
        let path = newest_file(disk, "__cluster_metadata", ".checkpoint");
        let middle = disk.contents(&path).expect("it is there").len() as u64 / 2;
        disk.flip(&path, middle, 1);
        self.watch.damage(at);
        self.told.push(format!("{} | a bit flips in {path}", at + 1));
    }

    /// Replaces a disk by an earlier copy of it. The broker does not know.
    fn older_disk(&mut self, at: usize) {
        let node = &self.nodes[at];
        assert!(node.process.is_none(), "only the disk of a broker that is down is replaced");
        node.disk.roll_back();
        self.watch.damage(at);
        self.told.push(format!("{} | its disk is an older copy", at + 1));
    }

    /// Flips a bit in the last batch of a log. In the metadata log, and on request, the bit is in
    /// the leader epoch, which no checksum covers.
    fn damage(&mut self, at: usize, topic: Option<&str>, is_in_epoch: bool) {
        let disk = &self.nodes[at].disk;
        let (name, byte, what) = match topic {
            Some(topic) if is_in_epoch => (format!("{topic}-0-"), EPOCH_AT, "epoch"),
            Some(topic) => (format!("{topic}-0-"), CHECKSUM_AT, "checksum"),
            None => ("__cluster_metadata".to_string(), EPOCH_AT, "epoch"),
        };
        let path = newest_file(disk, &name, ".log");
        let bytes = disk.contents(&path).expect("it is there");
        let batches = batch::read_all(&bytes);
        let last = batches.last().expect("a batch");
        let before: u64 = batches.iter().map(|b| b.size).sum::<u64>() - last.size;
        disk.flip(&path, before + byte, 1);
        self.watch.damage(at);
        if let Some(log) = path.split_once('/').and_then(|(dir, _)| log_of(dir)) {
            self.watch.damage_log(at, log);
        }

        let base = last.base;
        let whose = topic.map_or("the metadata".to_string(), |topic| format!("{topic}-0"));
        self.told
            .push(format!("{} | a bit flips in the {what} of {whose}'s batch at {base}", at + 1));
    }

    /// Loses everything that was not synced. Of all possible results of a power loss, this is the
    /// most predictable one.
    pub(super) fn lose_power(&mut self, at: usize) {
        self.nodes[at].disk.keep_image();
        self.nodes[at].disk.roll_back();
        self.end(at, "its machine lost power");
    }

    fn wipe(&mut self, at: usize) {
        let node = &mut self.nodes[at];
        assert!(node.process.is_none(), "only the disk of a broker that is down is emptied");
        node.disk.wipe();
        node.wipes += 1;
        self.watch.wiped(at);
        self.told
            .push(format!("{} | its disk is empty, and will be another data directory", at + 1));
    }
}

/// Returns the newest file with that ending in a log's directory. File names begin with offsets.
fn newest_file(disk: &SimDisk, log: &str, ending: &str) -> String {
    let is_it = |path: &String| path.starts_with(log) && path.ends_with(ending);
    disk.paths().into_keys().rfind(is_it).expect("a file of that log")
}

fn configs(arguments: &Arguments<'_>) -> Vec<(String, String)> {
    arguments.named.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect()
}

/// Returns the brokers that a line names first: `1` or `1,2`.
pub(super) fn named(arguments: &Arguments<'_>) -> Vec<usize> {
    arguments.words[1].split(',').map(|id| id.parse::<usize>().expect("a broker") - 1).collect()
}
